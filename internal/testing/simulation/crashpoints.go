package simulation

import (
	"context"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/internal/testing/durability/keyedload"
	"github.com/millrace/millrace/internal/testing/durability/queueload"
	"github.com/millrace/millrace/replication/metadata"
)

// A timed crash finds every goroutine blocked, because the virtual clock only advances when all of
// them are. So it never sees a half-written file, or a rename whose directory is not yet synced. A
// crash point fires at a disk operation instead, whatever the process is doing: an election, a
// snapshot transfer, a trim, its own start.

// crashPointMet is the key under which Result.Steps counts the crash points that fired.
const crashPointMet = "a node dies at a call to its disk"

// places are the path substrings that a crash point can be limited to; the first matches any path.
var places = []string{
	"", ".log", ".idx", ".hdr", "manifest", "checkpoint", "votes.log", "node.json", "raft.model", "/topics/", "seed", "journal",
}

// mostCalls bounds the base-2 logarithm of how many operations a crash point lets pass.
const mostCalls = 9

// arm makes a node's machine, or only its process, crash at some later disk operation. The returned
// function cancels that.
func (m *nemesis) arm(n *node) (disarm func()) {
	f := crashfs.Fault{Op: crashfs.OpChange, PathContains: places[m.rng.IntN(len(places))], Nth: 1 + m.rng.IntN(1<<m.rng.IntN(mostCalls))}
	alone := m.rng.IntN(4) == 0
	when := "before"
	die := func() {
		o, how := crashfs.CrashOptions{}, "the power is cut"
		if alone || !m.mayLose(n) {
			o.Keep, how = crashfs.KeepEverything, "the process is killed"
		}
		if n.crashInIO(o) {
			m.deaths.Add(1)
			m.trace.add("%s: %s %s call %d to %q", n, how, when, f.Nth, f.PathContains)
		}
	}
	if f.Do = die; m.rng.IntN(2) == 0 {
		when, f.Do, f.After = "after", nil, die
	}
	return n.Disk().Inject(f).Remove
}

// crashInIO ends the running process from within one of its own disk operations, and returns false
// if it had already ended. If start or shutdown is in progress, that call joins the process;
// otherwise a new goroutine does.
func (n *node) crashInIO(o crashfs.CrashOptions) bool {
	n.mu.Lock()
	p := n.running
	if p == nil {
		n.mu.Unlock()
		return false
	}
	p.dead.Store(true)
	if n.process == p {
		n.crashing.Go(p.close)
	}
	n.process, n.running = nil, nil
	n.mu.Unlock()
	n.cluster.network.Kill(n.Host())
	n.crashDisk(o)
	return true
}

// rearm cancels the last crash point, and half of the time arms a new one.
func (m *nemesis) rearm() {
	m.disarm()
	if m.rng.IntN(2) == 0 {
		m.armed = m.arm(m.victim())
	}
}

func (m *nemesis) disarm() {
	if m.armed != nil {
		m.armed()
		m.armed = nil
	}
}

// crashStarts crashes a node, and again while it recovers from that.
func (m *nemesis) crashStarts() error {
	n := m.victim()
	m.end(n)
	for range 1 + m.rng.IntN(5) {
		disarm := m.arm(n)
		err := n.start()
		m.sleep(1, 1000)
		disarm()
		if err != nil {
			return err
		}
	}
	return n.start()
}

// moveLeaders transfers leaderships in quick succession.
func (m *nemesis) moveLeaders() error {
	for range 1 + m.rng.IntN(12) {
		topics := []*metadata.Topic{m.topic}
		if m.whole {
			topics = append(topics, m.transactionalTopics()...)
			topics = append(topics, m.topicsNamed(queueload.JobTopic, queueload.LetterTopic)...)
			for _, t := range keyedload.Topics {
				topics = append(topics, m.topicsNamed(t.Name)...)
			}
		}
		t := topics[m.rng.IntN(len(topics))]
		p, to := int32(m.rng.IntN(len(t.Partitions))), m.nodes[m.rng.IntN(len(m.nodes))]
		if asked := m.nodes[m.rng.IntN(len(m.nodes))].current(); asked != nil {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			err := asked.host.MoveLeader(ctx, t.ID, p, to.id)
			cancel()
			m.trace.add("%s/%d is to be led by %s: %v", t.Name, p, to, err)
		}
		m.sleep(1, 300)
	}
	return nil
}
