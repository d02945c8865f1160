package scrub_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/internal/repair/scrub"
	"github.com/millrace/millrace/replication/internal/storage/diskerr"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/replication/policies"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// onlyRefuses requires that for a while the leader gives all records but one, takes new ones, and
// hardly changes.
func (w *corruptCluster) onlyRefuses(offset segment.Offset) {
	w.Helper()
	term := w.Leader(w.topic, 0).Leadership().Term
	for range 5 {
		w.write(1)
		l := w.Leader(w.topic, 0).Log()
		if _, err := l.Read(offset, offset+1, 1, true); diskerr.Corruption(err) == nil || !slices.Equal(w.unreadable(l), []segment.Offset{offset}) {
			w.Fatalf("refused are %v: %v", w.unreadable(l), err)
		}
		time.Sleep(scrub.ReplaceAfter / 3)
	}
	if now := w.Leader(w.topic, 0).Leadership().Term; now != term {
		w.Errorf("leadership has gone from term %d to %d", term, now)
	}
	if h := w.Nodes[0].Host.Repair.Stats(); h.Found != 1 || h.UnhealedRanges != 1 || h.FetchedBytes != 0 {
		w.Errorf("%+v", h)
	}
	w.sameVoters()
}

// TestRecordThatIsBadEverywhere (D11).
func TestRecordThatIsBadEverywhere(t *testing.T) {
	for _, count := range []int{1, 3} {
		withCorruptCluster(t, fmt.Sprint(count), count, func(w *corruptCluster) {
			w.write(10)
			w.restart("stopped", func() {
				for _, n := range w.Nodes {
					w.flipRecordBit(n, 5, false)
				}
			}, w.Nodes...)
			w.onlyRefuses(5)
			line := "topic=orders partition=0 offset=5 next_offset=6 bytes=1000 file=" + w.files(w.Nodes[0], "*.log")[0]
			if n := w.Nodes[0].Logs.Count(line); n != 1 {
				w.Errorf("said %d times: %s", n, line)
			}
		})
	}
}

// TestRecordThatIsBadOnAMajority (D11) is unreadable while the good copy is away, and no longer.
func TestRecordThatIsBadOnAMajority(t *testing.T) {
	for _, good := range []string{"up", "down"} {
		withCorruptCluster(t, good, 3, func(w *corruptCluster) {
			w.write(10)
			w.restart("stopped", func() {
				w.flipRecordBit(w.Nodes[0], 5, false)
				w.flipRecordBit(w.Nodes[1], 5, false)
			}, w.Nodes...)
			if good == "down" {
				w.restart("stopped", func() { w.onlyRefuses(5) }, w.Nodes[2])
			}
			w.awaitRepaired()
			w.sameVoters()
		})
	}
}

// TestLeaderThatCannotHealHandsOver, and does not get it back.
func TestLeaderThatCannotHealHandsOver(t *testing.T) {
	withCorruptCluster(t, "no space", 3, func(w *corruptCluster) {
		w.write(10)
		n := w.Nodes[0]
		w.Balance = policies.Balance{Interval: time.Second}
		w.restart("stopped", func() { w.flipRecordBit(n, 5, false) }, w.Nodes...)
		w.MoveLeaderTo(w.topic, 1)
		full := n.FS.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: ".mend", Repeat: true, Err: vfs.ErrNoSpace})
		term := w.Leader(w.topic, 0).Leadership().Term
		w.unreadable(w.log(n))
		time.Sleep(10 * time.Second)
		if p := w.Leader(w.topic, 0); p.Leadership().Term != term+1 || len(w.unreadable(p.Log())) > 0 {
			w.Fatalf("%+v after term %d", p.Leadership(), term)
		}
		full.Remove()
		w.awaitRepaired()
		w.sameVoters()
	})
}

// TestCopyingFindsDamage: no consumer and no scrubber does.
func TestCopyingFindsDamage(t *testing.T) {
	for _, by := range []string{"entries", "seed"} {
		withCorruptCluster(t, by, 3, func(w *corruptCluster) {
			behind := w.Nodes[2]
			w.write(1)
			behind.Stop()
			w.write(60)
			w.RetentionWait = time.Second
			w.restart("stopped", func() { w.flipRecordBit(w.Nodes[0], 40, false) }, w.Nodes[:2]...)
			w.MoveLeaderTo(w.topic, 1)
			if by == "seed" {
				time.Sleep(2 * time.Second)
				_, err := w.Leader(w.topic, 0).Trim(w.Context(), 20)
				testutil.Must(w, err)
			}
			behind.Start()
			testutil.Eventually(w.T, "it to catch up", func() bool { return w.log(behind) != nil && w.log(behind).HighWatermark() == 61 })
			if h := w.Nodes[0].Host.Repair.Stats(); h.Found != 1 || h.FetchedBytes != 1000 || by == "seed" && !behind.Logs.Has("was seeded") {
				w.Errorf("%+v", h)
			}
		})
	}
}

// TestUncommittedEntryRots: its replica has the longest log, is elected, and can send it to no peer.
func TestUncommittedEntryRots(t *testing.T) {
	withCorruptCluster(t, "leader", 3, func(w *corruptCluster) {
		w.write(3)
		n, p := w.Nodes[0], w.Leader(w.topic, 0)
		w.restart("killed", func() {
			w.acked[3] = []byte("nobody else has this")
			p.Propose(w.Context(), segment.Build([]segment.Record{{Value: w.acked[3]}}, segment.BuildOptions{}), replica.Guard{})
			testutil.Eventually(w.T, "the append", func() bool { return p.Log().NextOffset() == 4 })
			w.restart("stopped", func() { w.flipRecordBit(n, 3, false) }, n)
			delete(w.acked, 3)
		}, w.Nodes[1:]...)
		w.write(1)
		w.awaitRepaired()
		w.sameVoters()
	})
}

// TestTermOfTheLastEntryRots, which no checksum covers after a crash. With it a replica that is
// behind would seem to have the longest log.
func TestTermOfTheLastEntryRots(t *testing.T) {
	withCorruptCluster(t, "follower", 3, func(w *corruptCluster) {
		w.write(2)
		n := w.Nodes[2]
		w.restart("killed", func() {
			w.write(2)
			w.flipRecordBit(n, 1, true)
			w.Nodes[0].Stop()
		}, n)
		testutil.Eventually(w.T, "it to stay out", func() bool { return n.Logs.Has("cannot be of term") })
		w.Nodes[0].Start()
		w.awaitRepaired()
	})
}

// TestLastCopyIsNotSetAside: a replica that cannot be opened has the only good copy of a record,
// which no node knows yet.
func TestLastCopyIsNotSetAside(t *testing.T) {
	for _, how := range []string{"flipped", "missing"} {
		withCorruptCluster(t, "manifest "+how, 3, func(w *corruptCluster) {
			w.write(10)
			w.restart("stopped", func() {
				w.flipRecordBit(w.Nodes[0], 5, false)
				w.flipRecordBit(w.Nodes[1], 5, false)
				w.corrupt(w.Nodes[2], w.file(w.Nodes[2], "manifest"), how, nil)
			}, w.Nodes...)
			testutil.Eventually(w.T, "a new replica", func() bool { return w.log(w.Nodes[2]) != nil })
			w.awaitRepaired()
		})
	}
}

// TestReplicasThatGetNoFramesAreReplaced, one after the other: so it is where the leader has
// compacted them away.
func TestReplicasThatGetNoFramesAreReplaced(t *testing.T) {
	withCorruptCluster(t, "two", 3, func(w *corruptCluster) {
		w.write(10)
		w.Nodes[0].Host.Mux.Handle(transport.MethodFrames, func(r *transport.Request) { r.Reply() })
		for _, n := range w.Nodes[1:] {
			w.flipRecordBit(n, 5, false)
		}
		w.awaitRepaired()
		if n := w.Nodes[1].Host.Repair.Stats().Replaced + w.Nodes[2].Host.Repair.Stats().Replaced; n != 1 { // the other is repaired from that
			w.Errorf("%d were replaced", n)
		}
	})
}

// TestFileReplacedUnderTheWriter: the only copy of the last records is a file without a name.
func TestFileReplacedUnderTheWriter(t *testing.T) {
	withCorruptCluster(t, "alone", 1, func(w *corruptCluster) {
		n := w.Nodes[0]
		w.write(3)
		w.corrupt(n, w.file(n, "last .log"), "older", []*crashfs.FS{n.FS})
		w.write(3)
		testutil.Eventually(w.T, "it to be healed", func() bool { return n.Logs.Has("is healed") })
		w.restart("killed", func() {}, n)
		w.awaitRepaired()
	})
}

// TestScrubber keeps to its rate, gets to the end though it never runs long enough for that, and
// then rests until the next round.
func TestScrubber(t *testing.T) {
	withCorruptCluster(t, "killed often", 1, func(w *corruptCluster) {
		w.write(100)
		n := w.Nodes[0]
		w.flipRecordBit(n, 90, false)
		w.Scrub = policies.Scrub{Interval: 10 * time.Minute, Rate: 4000}
		runs := func(d time.Duration) int64 {
			w.restart("killed", func() {}, n)
			time.Sleep(d)
			return n.Host.Repair.Stats().ScrubbedBytes
		}
		for range 12 {
			if read := runs(18 * time.Second); read > 18*w.Scrub.Rate {
				w.Fatalf("%d bytes were read", read)
			}
		}
		if !n.Logs.Has("offset=90 ") || runs(time.Minute) != 0 {
			w.Fatal("the round has not ended")
		}
		if runs(7*time.Minute) < 100_000 {
			w.Fatal("no other round has come")
		}
	})
}

func TestScrubberReadsTheVotes(t *testing.T) {
	withCorruptCluster(t, "running", 1, func(w *corruptCluster) {
		n := w.Nodes[0]
		if n.Host.Repair.ScrubOnce(w.Context()); n.Host.Repair.Stats().Found != 0 {
			w.Fatal("sound files were reported")
		}
		file, err := n.FS.Open("/data/" + datadir.VotesName)
		testutil.Must(w, err)
		defer file.Close()
		_, err = file.WriteAt([]byte("rot"), 1)
		testutil.Must(w, err)
		if n.Host.Repair.ScrubOnce(w.Context()); n.Host.Repair.Stats().Found != 1 || !n.Logs.Has("file=/data/votes.log") {
			w.Error("the damage was not reported")
		}
	})
}
