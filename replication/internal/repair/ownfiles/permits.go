package ownfiles

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/election/leaders"
	"github.com/millrace/millrace/replication/internal/health/events"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// waitsFor is how long after its last request a broker counts as waiting.
const waitsFor = 15 * time.Second

// Leaders is what this node knows of the partitions' leaders.
type Leaders interface {
	Leader(segment.TopicID, int32) (leaders.Info, bool)
	// Up reports whether a broker is connected; this one always is.
	Up(metadata.NodeID) bool
}

// Permits decides which broker may reset itself, while this node leads the metadata. All exported
// fields are required, and all methods may be called concurrently.
type Permits struct {
	Metadata events.Metadata
	Leaders  Leaders
	Peers    transport.Network
	Now      func() time.Time

	deciding sync.Mutex // held from a check until its permit is in the metadata

	mu      sync.Mutex
	waiting map[metadata.NodeID]waiter
}

// waiter is a broker that was told to wait.
type waiter struct {
	reason string
	remedy tags.Remedy
	asked  time.Time
}

// Handle serves transport.MethodMayReset.
func (p *Permits) Handle(r *transport.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), timing.MajorityCall)
	defer cancel()

	var asked request
	if err := json.Unmarshal(r.Body, &asked); err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}

	d, err := p.decide(ctx, r.Peer, asked)
	if err != nil {
		r.ReplyError(err)
		return
	}
	p.note(r.Peer.Node, d, asked)

	body, _ := json.Marshal(d) // Strings cannot fail.
	r.Reply(body)
}

// decide answers a broker. After an error the broker asks again.
func (p *Permits) decide(ctx context.Context, peer transport.Peer, asked request) (decision, error) {
	if !p.Metadata.Leads() {
		return decision{}, errors.New("it does not lead the metadata")
	}
	if !p.deciding.TryLock() {
		return decision{}, errors.New("it is deciding about another broker")
	}
	defer p.deciding.Unlock()

	view := p.Metadata.View()
	if _, registered := view.Broker(peer.Node); !registered || peer.Cluster != view.ClusterID() {
		return decision{refused, fmt.Sprintf("cluster %s does not know this broker", view.ClusterID())}, nil
	}
	if p.Leaders.Up(peer.Node) {
		// The connection may be what is left of the broker's last process. Only an answer tells.
		_, err := p.Peers.Call(ctx, peer.Node, transport.Control, transport.MethodLinkProbe)
		if err != nil {
			return decision{}, err
		}
		return runsAlready(peer.Node), nil
	}

	now := p.Now()
	known := situation{view: view, now: now, leader: p.leader}
	if reason := cmp.Or(known.obstacle(peer.Node), asked.Obstacle); reason != "" {
		return decision{wait, reason}, nil
	}

	// The commit proves that the metadata has a majority without this broker, and tells the next leader
	// of the permit.
	_, _, err := p.Metadata.Change(ctx, &metadata.RecordEvent{Event: metadata.Event{
		Time: now.UnixMilli(), Node: peer.Node, Kind: tags.ResetEvent,
		Message: "its own files are corrupt; it moves them and its replicas to quarantine/, and copies the replicas again",
	}})
	if err != nil {
		return decision{}, err
	}
	return decision{Outcome: granted}, nil
}

// leader implements situation.leader.
func (p *Permits) leader(topic segment.TopicID, partition int32) leaders.Info {
	info, led := p.Leaders.Leader(topic, partition)
	if !led {
		return leaders.Info{}
	}

	info.InSync = slices.DeleteFunc(slices.Clone(info.InSync), func(node metadata.NodeID) bool { return !p.Leaders.Up(node) })
	return info
}

// note remembers whether a broker waits.
func (p *Permits) note(node metadata.NodeID, d decision, asked request) {
	var remedy tags.Remedy
	if d.Outcome == wait {
		remedy = p.remedyFor(node, d.Reason == asked.Obstacle)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if d.Outcome != wait {
		delete(p.waiting, node)
		return
	}

	if p.waiting == nil {
		p.waiting = map[metadata.NodeID]waiter{}
	}
	p.waiting[node] = waiter{d.Reason, remedy, time.Now()}
}

// remedyFor returns what ends the wait of a broker. lacksRoom says that it waits only for its own volume.
func (p *Permits) remedyFor(node metadata.NodeID, lacksRoom bool) tags.Remedy {
	if lacksRoom {
		return tags.Fix(tags.CauseDiskSpace, "enlarge its volume").Or("", tags.StartOnEmptyDisks(int32(node)))
	}

	reset := tags.Run("set its files aside now", tags.ResetBroker(int32(node), tags.DataDir))
	down, hopeless := p.missingWithout(node)
	switch {
	case hopeless:
		return reset.WithNote("a partition has too few replicas to do without this broker")
	case len(down) > 0:
		return tags.StartBrokers(down...).Or(tags.IfDiskLost, reset)
	}
	return tags.Wait("that has changed").WithNote("it goes on by itself then")
}

// missingWithout returns the brokers that are down, and that a node's partitions need for a majority
// without it. hopeless says that one of the partitions cannot have such a majority.
func (p *Permits) missingWithout(node metadata.NodeID) (down []int32, hopeless bool) {
	for topic := range p.Metadata.View().Topics() {
		for i, partition := range topic.Partitions {
			_, holds := partition.On(node)
			if !holds || hasMajorityWithout(node, partition, p.leader(topic.ID, int32(i))) {
				continue
			}

			for _, replica := range partition.Members() {
				if replica.Node != node && !p.Leaders.Up(replica.Node) {
					down = append(down, int32(replica.Node))
				}
			}

			// Replicas that are still being copied count here, since waiting for them helps.
			others := len(partition.Members()) - 1
			hopeless = hopeless || others <= partition.Needed()/2
		}
	}

	slices.Sort(down)
	return slices.Compact(down), hopeless
}

// Warnings names the brokers that wait for a permit.
func (p *Permits) Warnings() (all []tags.Warning) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(p.waiting)) {
		w := p.waiting[node]
		if time.Since(w.asked) > waitsFor || p.Leaders.Up(node) {
			continue
		}

		all = append(all, tags.Warning{
			Name: tags.OwnFilesWarning, About: new(int32(node)), Failure: true,
			Message: "its own files are corrupt, and it waits before it sets them aside: " + w.reason,
		}.WithRemedy(w.remedy))
	}
	return all
}
