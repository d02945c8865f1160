package archiver

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/relay"
)

// peerTimeout bounds one question to the brokers.
const peerTimeout = 2 * time.Second

// peerState is what one broker says about itself.
type peerState struct {
	// URL is empty without --archive.
	URL string
	// Applied is the index of its view of the metadata.
	Applied uint64
	// Deleting has the topics that it is deleting for a client.
	Deleting []segment.TopicID
}

// peers asks all brokers, this one included, about themselves.
type peers struct {
	*broker
	state relay.Service[uint64, peerState]

	mu       sync.Mutex
	deleting map[segment.TopicID]int // how many requests delete each topic
}

func newPeers(b *broker) *peers {
	p := &peers{broker: b, deleting: map[segment.TopicID]int{}}
	p.state = relay.Register(b.Relay, "archive-peer", p.serve)
	return p
}

// serve returns this broker's state, after an attempt to catch up with a metadata index.
func (p *peers) serve(ctx context.Context, index uint64) (state peerState) {
	if p.view().Index() < index {
		_, _ = p.latestView(ctx) // Applied shows a failure
	}
	state.Applied = p.view().Index()
	if p.store != nil {
		state.URL = store.URL(p.store)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	state.Deleting = slices.Collect(maps.Keys(p.deleting))
	return state
}

// ask returns the states of the brokers that respond in time.
func (p *peers) ask(ctx context.Context, index uint64) map[metadata.NodeID]peerState {
	return p.state.AskAll(ctx, peerTimeout, index)
}

// announce tells those who ask that this broker is deleting some topics, until done is called.
func (p *peers) announce(topics []*metadata.Topic) (done func()) {
	add := func(requests int) {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, t := range topics {
			p.deleting[t.ID] += requests
			if p.deleting[t.ID] == 0 {
				delete(p.deleting, t.ID)
			}
		}
	}

	add(1)
	return func() { add(-1) }
}

// isDeleting reports whether this broker is deleting a topic for a client.
func (p *peers) isDeleting(id segment.TopicID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.deleting[id] > 0
}

// isUp reports whether a broker is connected, and has not gone silent.
func (p *peers) isUp(node metadata.NodeID) bool {
	return node == p.Host.Node() || p.Host.Reachable(node) && !p.Host.Missed(node)
}

// askApplied returns the brokers that confirm that they have applied a metadata index.
func (p *peers) askApplied(ctx context.Context, index uint64) nodeSet {
	applied := nodeSet{}
	for node, state := range p.ask(ctx, index) {
		applied[node] = state.Applied >= index
	}
	return applied
}

// findLagging returns a broker that is up, has a replica of a topic, and is not among the fenced, if
// there is one.
func (p *peers) findLagging(t *metadata.Topic, fenced nodeSet) (_ metadata.NodeID, found bool) {
	for _, partition := range t.Partitions {
		for _, node := range brokersWithout(fenced, partition) {
			if p.isUp(node) {
				return node, true
			}
		}
	}
	return 0, false
}

// findURL returns the archive of any broker that has --archive, or "".
func (p *peers) findURL(ctx context.Context) string {
	states := p.ask(ctx, 0)
	for _, node := range slices.Sorted(maps.Keys(states)) {
		if url := states[node].URL; url != "" {
			return url
		}
	}
	return ""
}
