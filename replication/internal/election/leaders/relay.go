package leaders

import (
	"context"
	"encoding/binary"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// Clients may reach a broker that this one cannot. So across a broken link, this broker asks a third
// one what the other end leads:
//
//	MethodRelayLeaders request:  the node id of the other end (4), big-endian
//	MethodRelayLeaders response: that node's reports, as in a gossip message

// Links says which links are broken. *monitor.Monitor implements it.
type Links interface {
	// Relay returns the broker through which this one hears of another, if their own link is broken.
	Relay(node metadata.NodeID) (relay metadata.NodeID, found bool)
	// Watch signals about once a second while a link is broken.
	Watch(ch chan<- struct{}) (cancel func())
}

// Directory tells clients about brokers and leaders, also across a broken link. It keeps what it
// hears at second hand apart from the Tracker, on which repairs and recoveries rely. All methods may
// be called concurrently.
type Directory struct {
	tracker *Tracker
	links   Links
	relayed *table
}

// NewDirectory returns a Directory, and registers its RPC handler.
func NewDirectory(tracker *Tracker, links Links) *Directory {
	d := &Directory{tracker: tracker, links: links, relayed: newTable()}
	tracker.config.Peers.Handle(transport.MethodRelayLeaders, d.handle)
	return d
}

// Relayed reports whether a broker runs at the other end of a broken link.
func (d *Directory) Relayed(node metadata.NodeID) bool {
	_, found := d.links.Relay(node)
	return found
}

// Leader is [Tracker.Leader], but also knows the leaders at the other end of a broken link.
func (d *Directory) Leader(id segment.TopicID, p int32) (Info, bool) {
	direct, known := d.tracker.Leader(id, p)
	heard, found := d.relayed.get(transport.GroupID{Topic: id, Partition: p})
	if found && heard.Term >= direct.Term && d.Relayed(heard.Node) {
		return heard, true
	}
	return direct, known
}

// Run works until ctx ends.
func (d *Directory) Run(ctx context.Context) {
	broken := make(chan struct{}, 1)
	defer d.links.Watch(broken)()
	for {
		select {
		case <-ctx.Done():
			return
		case <-broken:
			d.refresh(ctx)
		}
	}
}

// refresh replaces all that was relayed.
func (d *Directory) refresh(ctx context.Context) {
	next := newTable()
	for _, link := range d.tracker.allLinks() {
		relay, found := d.links.Relay(link.peer)
		if !found {
			continue
		}

		reports, err := d.ask(ctx, relay, link.peer)
		if err != nil {
			d.tracker.config.Logger.Debug("a broker did not relay leaders", "peer", relay, "err", err)
			return
		}
		for _, r := range reports {
			next.learn(link.peer, r)
		}
	}

	if changed := d.relayed.replace(next); changed {
		d.tracker.watchers.Notify()
	}
}

// ask returns the reports that a relay has from an author.
func (d *Directory) ask(ctx context.Context, relay, author metadata.NodeID) ([]report, error) {
	ctx, cancel := context.WithTimeout(ctx, timing.PeerCall)
	defer cancel()

	request := binary.BigEndian.AppendUint32(nil, uint32(author))
	response, err := d.tracker.config.Peers.Call(ctx, relay, transport.Bulk, transport.MethodRelayLeaders, request)
	if err != nil {
		return nil, err
	}
	return decodeReports(response)
}

// handle serves transport.MethodRelayLeaders.
func (d *Directory) handle(r *transport.Request) {
	if len(r.Body) != 4 {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: "no node id"})
		return
	}
	author := metadata.NodeID(binary.BigEndian.Uint32(r.Body))
	r.Reply(encodeReports(d.tracker.table.claimsOf(author)))
}
