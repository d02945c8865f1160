package metagroup

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/replication/internal/base/timing"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftutil"
)

// The group's timeouts suit disks that sync within milliseconds. On slow ones every election and
// every change would be given up just before it ends. So each timeout grows by the time of the
// writes that it waits for (docs/internals/failover.md#slow-disks).

const (
	// syncsPerWrite is how many syncs one write of the stores takes.
	syncsPerWrite = 2
	// writesPerVote is how many writes a voter makes: the term, the term of its vote, and the candidate.
	writesPerVote = 3
	// writesPerAttempt is how many writes in sequence a change may wait for. A registration takes two
	// entries, each written by the leader and then by a follower, and as many may be ahead of it.
	writesPerAttempt = 8

	// A write of less than timing.Slow changes no timeout, and one of more than maxSlowWrite counts as that.
	maxSlowWrite = 10 * time.Second
	// peersMemory is how long the slow response of a peer counts.
	peersMemory = time.Minute
)

// diskState is what a member knows of the disks that the group writes to.
type diskState struct {
	health   *raftutil.DiskHealth // of Config.Dir
	syncTime func() time.Duration // Config.SyncTime
	writes   writeTimes
}

// writeTimes remembers how long the writes of the group have lately taken. It is needed beside
// Config.SyncTime, which is unknown until the metadata has had a leader. The zero value is ready, and
// it is safe for concurrent use.
type writeTimes struct {
	mu               sync.Mutex
	last, beforeLast time.Duration // of this node's stores
	peers            time.Duration // as judged by their responses
	peersNoted       time.Time
}

// noteOwn records a write of this node.
func (w *writeTimes) noteOwn(took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.beforeLast = w.last
	w.last = took
}

// notePeers records that a write of a peer seems to take so long.
func (w *writeTimes) notePeers(took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()

	// The response of a quick peer says nothing about the slow one that the majority needs.
	if took >= w.peers || time.Since(w.peersNoted) > peersMemory {
		w.peers = took
		w.peersNoted = time.Now()
	}
}

// ofOwn returns how long this node's writes take. A single slow one was a hang, and does not count.
func (w *writeTimes) ofOwn() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return min(w.last, w.beforeLast)
}

// ofPeers returns how long the writes of the peers take, or 0 if that is not known.
func (w *writeTimes) ofPeers() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.peersNoted) > peersMemory {
		return 0
	}
	return w.peers
}

// ownWriteTime returns how long a write of this node may take without its disk being hung.
func (d *diskState) ownWriteTime() time.Duration {
	return min(max(d.writes.ofOwn(), syncsPerWrite*d.syncTime()), maxSlowWrite)
}

// slowWriteTime returns how long a write takes on the disks that the group waits for, or 0 if they
// are quick.
func (d *diskState) slowWriteTime() time.Duration {
	took := max(d.ownWriteTime(), d.writes.ofPeers())
	if took < timing.Slow {
		return 0
	}
	return min(took, maxSlowWrite)
}

// stretch returns the timeout for a change that takes at most quick on quick disks.
func (d *diskState) stretch(quick time.Duration) time.Duration {
	return quick + writesPerAttempt*d.slowWriteTime()
}

// stretchElections keeps Raft's election timeout longer than a vote takes, until the instance stops.
func (in *instance) stretchElections(disk *diskState, usual time.Duration) {
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()

	for {
		select {
		case <-in.stopped:
			return
		case <-tick.C:
		}

		// The voter may have to finish another write first.
		wanted := usual + (writesPerVote+1)*disk.slowWriteTime()
		if err := in.setElectionTimeout(wanted, usual); err != nil {
			in.logger.Debug("the election timeout of the metadata stays as it is", "err", err)
		}
	}
}

// setElectionTimeout changes Raft's election timeout, also for an election that is under way.
func (in *instance) setElectionTimeout(wanted, usual time.Duration) error {
	config := in.raft.ReloadableConfig()

	// Each change restarts a candidate's timer, so one that merely wavers would keep that from expiring.
	isClose := wanted > config.ElectionTimeout*3/4 && wanted < config.ElectionTimeout*5/4
	endsStretch := wanted == usual && wanted != config.ElectionTimeout
	if isClose && !endsStretch {
		return nil
	}

	// Raft restarts that timer only when the heartbeat timeout falls (hashicorp/raft, api.go:781).
	raised := config
	raised.HeartbeatTimeout++
	raised.ElectionTimeout++
	if err := in.raft.ReloadConfig(raised); err != nil {
		return err
	}

	config.ElectionTimeout = wanted
	return in.raft.ReloadConfig(config)
}

// timedVotes is the group's transport as Raft uses it. It measures how long the voters take.
type timedVotes struct {
	*raftgroup.Transport
	group *Group
}

// RequestVote implements raft.Transport.
func (t timedVotes) RequestVote(id raft.ServerID, address raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	began := time.Now()
	err := t.Transport.RequestVote(id, address, args, resp)

	// A vote that comes after the election was won has held nothing up.
	_, led := t.group.liveLeader()
	if err == nil && !led {
		t.group.disk.writes.notePeers(time.Since(began) / writesPerVote)
	}
	return err
}
