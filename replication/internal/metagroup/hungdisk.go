package metagroup

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/raftutil"
	"github.com/millrace/millrace/segment"
)

// The metadata group's leader with a disk that hangs gives its leadership up like a
// partition's, see stuck.go. Its files are a library's, so the calls that store
// entries are watched from outside (failStop), each as one step.

// hasResigned reports whether the instance has given up the term it is in.
func (in *instance) hasResigned() bool {
	resigned := in.resigned.Load()
	return resigned > 0 && resigned >= in.raft.CurrentTerm()
}

// hasResigned is that of the running instance.
func (m *Group) hasResigned() bool {
	in := m.current()
	return in != nil && in.hasResigned()
}

// leader is the one that raft knows, empty for none. Raft takes itself for the leader
// for as long as it waits for the disk, and hears of no other.
func (in *instance) leader() raft.ServerID {
	_, id := in.raft.LeaderWithID()
	if id == in.id && in.hasResigned() {
		return ""
	}
	return id
}

// onDiskHang gives the leadership up, if this instance has it and the others can elect
// another without it. It is called again while the disk hangs, until they can.
func (m *Group) onDiskHang(in *instance) {
	term, leads := in.transport.Leading()
	if !leads || in.resigned.Load() >= uint64(term) {
		return
	}
	var others []raft.ServerID
	voters := raftutil.VoterIDs(in.raft.GetConfiguration().Configuration().Servers)
	for _, id := range voters {
		if id != in.id && m.connected(id) {
			others = append(others, id)
		}
	}
	if len(others) <= len(voters)/2 {
		return // nobody could lead instead, and the disk may come back
	}
	raftutil.LongestFirst(others, in.transport.Matches(term)) // before they are forgotten
	in.resign(term)
	m.notifyLeaderChange()
	m.logger.Info("this node gives up leading the metadata group: its disk hangs", "term", int64(term))
	in.mu.Lock()
	defer in.mu.Unlock()
	if !in.closing {
		in.work.Go(func() { m.elect(in, term, others) })
	}
}

// resign makes this node no leader for peers and for itself, and lets go whoever
// waits for raft: the next leader can be asked before the disk is back.
func (in *instance) resign(term segment.Term) {
	in.resigned.Store(uint64(term))
	in.transport.Resign(term)
	in.mu.Lock()
	defer in.mu.Unlock()
	close(in.termResigned)
	in.termResigned = make(chan struct{})
}

// elect has one of the others elected.
func (m *Group) elect(in *instance, term segment.Term, others []raft.ServerID) {
	raftutil.ElectOneOf(in.transport, in.stopped, term, others, func(id raft.ServerID, err error) {
		m.logger.Debug("no election of the metadata leader started", "at", string(id), "err", err)
	})
}

// awaitSpace pauses after a write that had no space, and reports whether the instance still runs.
func (m *Group) awaitSpace(in *instance, tries int, err error) bool {
	const pause, quiet = 100 * time.Millisecond, 10
	if m.config.MakeRoom != nil {
		m.config.MakeRoom()
	}
	if tries == quiet {
		m.logger.Warn("the cluster's metadata cannot change on this broker until its volume has space", "err", err)
	}
	select {
	case <-time.After(pause):
		return true
	case <-in.stopped:
	case <-m.ctx.Done():
	}
	return false
}
