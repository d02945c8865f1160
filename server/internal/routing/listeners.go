package routing

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/network"
)

// Plaintext is the name and the protocol of the one listener of a broker that publishes none.
const Plaintext = "PLAINTEXT"

// Listener is one of this broker's listeners for clients.
type Listener struct {
	Name, Protocol string
	// Address returns this broker's host:port for a client whose connection arrived at local.
	Address func(local string) string
}

// listenerOf returns the index of a session's listener. A session that came through none of them
// counts as one of the main listener.
func (r *Router) listenerOf(s *network.Session) int {
	return max(0, r.listenerNamed(s.Listener))
}

func (r *Router) listenerNamed(name string) int {
	return slices.IndexFunc(r.listeners, func(l Listener) bool { return l.Name == name })
}

// counterpart returns the listener of another broker that serves the clients of this broker's
// listener i: the one of the same name.
//
// One exception keeps clients going while listeners are added or renamed in a rolling restart. If one
// of two brokers has a single listener, their main listeners correspond, provided that they have the
// same protocol, and neither broker uses the other's name otherwise.
func (r *Router) counterpart(view *metadata.View, b *metadata.Broker, i int) (metadata.Listener, bool) {
	own, theirs := r.listeners[i], view.Listeners(b.Node)
	if len(theirs) == 0 {
		theirs = []metadata.Listener{{Name: Plaintext, Protocol: Plaintext, Address: b.KafkaAddress}}
	}
	for _, l := range theirs {
		if l.Name == own.Name {
			return l, true
		}
	}
	main, single := theirs[0], len(theirs) == 1 || len(r.listeners) == 1
	return main, i == 0 && single && main.Protocol == own.Protocol && r.listenerNamed(main.Name) < 0
}

// Unreachable returns the brokers that lack the listener of a session; nil if there are none.
func (r *Router) Unreachable(view *metadata.View, s *network.Session) (nodes []int32) {
	i := r.listenerOf(s)
	for b := range view.Brokers() {
		if _, found := r.counterpart(view, b, i); !found && b.Node != r.Node() {
			nodes = append(nodes, int32(b.Node))
		}
	}
	return nodes
}

// HideUnreachable takes the leaders that lack the listener of a session out of the topics of a
// Metadata response, as Kafka does.
func (r *Router) HideUnreachable(view *metadata.View, s *network.Session, version int16, topics []kmsg.MetadataResponseTopic) {
	nodes := r.Unreachable(view, s)
	if nodes == nil {
		return
	}
	code := kerr.ListenerNotFound.Code
	if version < 6 { // older clients would not retry it
		code = kerr.LeaderNotAvailable.Code
	}
	for i := range topics {
		for j := range topics[i].Partitions {
			if p := &topics[i].Partitions[j]; slices.Contains(nodes, p.Leader) {
				p.Leader, p.ErrorCode = -1, code
			}
		}
	}
	const message = "a client cannot reach all brokers, since they lack its listener; see: millrace cluster health"
	if args, ok := r.warnings.Allow(time.Now(), message, s.Listener, []any{"listener", s.Listener, "brokers", nodes, "client", s.RemoteAddr}); ok {
		r.logger.Warn(message, args...)
	}
}

// Gap is a listener of this broker whose clients cannot use another broker.
type Gap struct {
	Listener Listener
	// Missing are the brokers that lack the listener, and Different those that give its name another
	// protocol.
	Missing, Different []int32
}

// Gaps compares this broker's listeners with those of the others. So that each gap is told once,
// it leaves out a listener that a live broker with a lower id has too.
func (r *Router) Gaps(view *metadata.View) (gaps []Gap) {
	for i, own := range r.listeners {
		gap, told := Gap{Listener: own}, false
		for b := range view.Brokers() {
			switch theirs, found := r.counterpart(view, b, i); {
			case b.Node == r.Node():
			case !found:
				gap.Missing = append(gap.Missing, int32(b.Node))
			case theirs.Protocol != own.Protocol:
				gap.Different = append(gap.Different, int32(b.Node))
			case b.Node < r.Node() && theirs.Name == own.Name && r.Alive(b.Node):
				told = true
			}
		}
		if !told && len(gap.Missing)+len(gap.Different) > 0 {
			gaps = append(gaps, gap)
		}
	}
	return gaps
}
