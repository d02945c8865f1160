package metagroup

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/network/rpccode"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
)

// Waiting describes in one line what keeps this node from taking part, or returns "". The line is
// logged every 5 s.
func (m *Group) Waiting() string { return m.waiting.get() }

// waitText is a line that any goroutine sets while it has to wait. The zero value is empty.
type waitText struct{ line atomic.Value }

func (w *waitText) set(format string, args ...any) { w.line.Store(fmt.Sprintf(format, args...)) }

func (w *waitText) clear() { w.line.Store("") }

func (w *waitText) get() string {
	line, _ := w.line.Load().(string)
	return line
}

const (
	// waitLogInterval is the number of seconds between two log lines of a node that is still
	// waiting.
	waitLogInterval = 5
	// LeaderlessGrace is how many seconds the group or a partition may lack a leader, or a
	// bootstrap some of its brokers, before that is logged. An ordinary election ends sooner.
	LeaderlessGrace = 3
)

// WaitReason returns what the group waits for, or "", and the number of seconds for which such a
// wait is normal.
func (m *Group) WaitReason() (text string, grace int) {
	if text = m.Waiting(); text != "" {
		return text, 1
	}
	if m.leaderless() {
		text = m.quorumStatus()
	}
	if text == "" {
		text = cmp.Or(m.bootstrapStatus(), m.BelowFloor())
	}
	return text, LeaderlessGrace
}

// LogWaiting polls reason every second until ctx ends. It logs a wait that has lasted for its grace
// period, and again every 5 s.
func LogWaiting(ctx context.Context, logger *slog.Logger, reason func() (text string, grace int)) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	waited := 0 // seconds
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		text, grace := reason()
		if text == "" {
			waited = 0
			continue
		}
		waited++
		if waited >= grace && (waited-grace)%waitLogInterval == 0 {
			logger.Warn("waiting: " + text)
		}
	}
}

// leaderless reports whether this node is a member and knows no connected leader.
func (m *Group) leaderless() bool {
	if m.current() == nil {
		return false
	}
	_, known := m.liveLeader()
	return !known
}

// LogEnd returns where this node's log ends, or the zero value while Raft does not run.
func (m *Group) LogEnd() raftutil.LogEnd {
	in := m.current()
	if in == nil {
		return raftutil.LogEnd{}
	}

	up, err := in.groupUp()
	if err != nil {
		return raftutil.LogEnd{}
	}
	return raftutil.LogEnd{Term: up.LastTerm, Index: up.LastIndex}
}

// knownVoters returns the voters of the metadata group according to this node's log, or nil if that
// has not been read.
func (m *Group) knownVoters() []raft.ServerID {
	if in := m.current(); in != nil {
		return in.voters()
	}
	if stored := m.diskVoters.Load(); stored != nil {
		return *stored
	}
	return nil
}

// quorumStatus describes which voters are up.
func (m *Group) quorumStatus() string {
	if m.current() != nil && m.hasResigned() {
		return fmt.Sprintf("%v (cluster %s)", ErrControllerResigned, m.node.ClusterID())
	}

	voters := m.knownVoters()
	if len(voters) == 0 {
		// A broker becomes a member once the group's leader has dialed it.
		address, _ := m.addresses.advertised()
		return fmt.Sprintf("node %d is not yet a member of the metadata group of cluster %s, whose leader has not reached it at %s: "+
			"if that lasts while a majority runs, correct its --rpc-advertise, or open that port", m.node.ID(), m.node.ClusterID(), address)
	}
	var missing []string
	for _, id := range voters {
		if !m.connected(id) {
			missing = append(missing, m.addresses.describeVoter(id))
		}
	}
	up := len(voters) - len(missing)
	state := "no quorum"
	if up > len(voters)/2 {
		state = "no leader yet"
	}
	text := fmt.Sprintf("the metadata group of cluster %s has %s: %d of %d voters are up", m.node.ClusterID(), state, up, len(voters))
	if len(missing) > 0 {
		text += ", missing: " + strings.Join(missing, ", ")
	}
	if reason := m.BelowFloor(); reason != "" {
		text += "; " + reason
	}
	return text
}

// bootstrapStatus describes which brokers have joined while the cluster is bootstrapping.
// Afterwards it returns "".
func (m *Group) bootstrapStatus() string {
	view := m.View()
	progress, founding := view.Bootstrapping()
	if !founding {
		return ""
	}
	var there []string
	for b := range view.Brokers() {
		there = append(there, fmt.Sprintf("node %d at %s", b.Node, b.RPCAddress))
		if status, _ := m.config.Mux.Status(b.Node); status.Err != nil {
			return fmt.Sprintf("cluster %s is being founded: node %d has joined, but does not answer at %s (%s): start it, or correct its --rpc-advertise",
				view.ClusterID(), b.Node, status.Address, rpccode.Reason(status.Err))
		}
	}
	return fmt.Sprintf("cluster %s is being founded: %s (%s): start the others, or restart a broker with --found-without and the address of one that will never come",
		view.ClusterID(), progress, strings.Join(there, ", "))
}
