package monitor

import (
	"slices"
	"time"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/health/verdict"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/policies"
)

// outcome is the result of one round. It is immutable.
type outcome struct {
	verdict  verdict.Verdict
	settings policies.Responses
	// avoided says since when each broker has been avoided.
	avoided map[metadata.NodeID]time.Time
}

// publish replaces the outcome, and logs what has changed.
func (m *Monitor) publish(v verdict.Verdict, settings policies.Responses) {
	before := m.outcome.Load()
	if planted.RandomVerdicts {
		v = randomize(v, before.verdict)
	}

	next := &outcome{verdict: v, settings: settings, avoided: map[metadata.NodeID]time.Time{}}
	for node, standing := range v.Brokers {
		m.logChange(node, before.verdict.Brokers[node], standing)
		if !settings.AvoidImpaired || !v.Impaired(node) || standing.Needed || planted.SickBrokerLeads {
			continue
		}

		since, already := before.avoided[node]
		if !already {
			since = time.Now()
		}
		next.avoided[node] = since
	}

	m.outcome.Store(next)
	if len(next.avoided) > 0 || len(v.Broken) > 0 {
		m.watchers.Notify()
	}
}

// logChange logs that a broker has become degraded, impaired, or fit again.
func (m *Monitor) logChange(node metadata.NodeID, before, now verdict.Standing) {
	if now.Degraded != "" && before.Degraded == "" {
		m.config.Logger.Warn("a broker is degraded", "peer", node, "reason", string(now.Degraded), "detail", now.Detail)
	}

	switch now.Reason {
	case before.Reason:
	case "":
		m.config.Logger.Info("a broker is no longer impaired", "peer", node)
	default:
		m.config.Logger.Warn("a broker is impaired", "peer", node, "reason", string(now.Reason), "detail", now.Detail)
	}
}

// Watch makes a non-blocking send on ch after each round in which a broker is avoided or a link is broken.
func (m *Monitor) Watch(ch chan<- struct{}) (cancel func()) { return m.watchers.Watch(ch) }

// Verdict returns the last verdict, whether or not the cluster responds to it.
func (m *Monitor) Verdict() verdict.Verdict { return m.outcome.Load().verdict }

// SyncTime returns how long a sync takes on the disks that groups have to wait for, or 0 if they are quick.
func (m *Monitor) SyncTime() time.Duration { return m.outcome.Load().verdict.SyncTime }

// Gone reports whether a broker is to be replaced.
func (m *Monitor) Gone(broker *metadata.Broker) bool {
	o := m.outcome.Load()
	return o.verdict.Gone(broker, o.settings.ReplaceAfter)
}

// Avoids reports whether a broker should get no leadership or replica that another can take.
func (m *Monitor) Avoids(node metadata.NodeID) bool {
	_, avoided := m.outcome.Load().avoided[node]
	return avoided
}

// Overdue returns the avoided brokers that have had their time to hand over. A broker that is avoided
// itself gets none, or two such brokers would take a leadership from each other in turn.
func (m *Monitor) Overdue() (nodes []metadata.NodeID) {
	if m.Avoids(m.config.Node) {
		return nil
	}

	for node, since := range m.outcome.Load().avoided {
		if time.Since(since) >= timing.Depose {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// ReachesAll reports whether a broker has no broken link that the cluster should work round.
func (m *Monitor) ReachesAll(node metadata.NodeID) bool {
	o := m.outcome.Load()
	return !o.settings.AvoidImpaired || o.verdict.ReachesAll(node)
}

// Unreached reports whether a broker has lately answered none of this one's large frames. Unlike the
// verdict, it needs no majority.
func (m *Monitor) Unreached(node metadata.NodeID) bool {
	return slices.Contains(m.links.unreached(), node)
}

// Relay returns the broker through which this one hears of another, if their own link is broken.
func (m *Monitor) Relay(node metadata.NodeID) (relay metadata.NodeID, found bool) {
	o := m.outcome.Load()
	if !o.settings.AvoidImpaired {
		return 0, false
	}
	return o.verdict.Relay(m.config.Node, node)
}
