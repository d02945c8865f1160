package host

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/replication/internal/balancer"
	"github.com/millrace/millrace/replication/internal/datadir"
	"github.com/millrace/millrace/replication/internal/diskerr"
	"github.com/millrace/millrace/replication/internal/repair"
	"github.com/millrace/millrace/replication/internal/replica"
	"github.com/millrace/millrace/replication/internal/testutil"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// onlyRefuses requires that for a while the leader gives all records but one, takes new ones, and
// hardly changes.
func (w *ward) onlyRefuses(offset segment.Offset) {
	w.Helper()
	term := w.leader(w.topic, 0).Leadership().Term
	for range 5 {
		w.write(1)
		l := w.leader(w.topic, 0).Log()
		if _, err := l.Read(offset, offset+1, 1, true); diskerr.Corruption(err) == nil || !slices.Equal(w.refused(l), []segment.Offset{offset}) {
			w.Fatalf("refused are %v: %v", w.refused(l), err)
		}
		time.Sleep(repair.ReplaceAfter / 3)
	}
	if now := w.leader(w.topic, 0).Leadership().Term; now != term {
		w.Errorf("leadership has gone from term %d to %d", term, now)
	}
	if h := w.nodes[0].host.Repair.Stats(); h.Found != 1 || h.UnhealedRanges != 1 || h.FetchedBytes != 0 {
		w.Errorf("%+v", h)
	}
	w.sameVoters()
}

// TestRecordThatIsBadEverywhere (D11).
func TestRecordThatIsBadEverywhere(t *testing.T) {
	for _, count := range []int{1, 3} {
		inWard(t, fmt.Sprint(count), count, func(w *ward) {
			w.write(10)
			w.restart("stopped", func() {
				for _, n := range w.nodes {
					w.rot(n, 5, false)
				}
			}, w.nodes...)
			w.onlyRefuses(5)
			line := "topic=orders partition=0 offset=5 next_offset=6 bytes=1000 file=" + w.files(w.nodes[0], "*.log")[0]
			if n := w.nodes[0].logs.Count(line); n != 1 {
				w.Errorf("said %d times: %s", n, line)
			}
		})
	}
}

// TestRecordThatIsBadOnAMajority (D11) is refused while the good copy is away, and no longer.
func TestRecordThatIsBadOnAMajority(t *testing.T) {
	for _, good := range []string{"up", "down"} {
		inWard(t, good, 3, func(w *ward) {
			w.write(10)
			w.restart("stopped", func() {
				w.rot(w.nodes[0], 5, false)
				w.rot(w.nodes[1], 5, false)
			}, w.nodes...)
			if good == "down" {
				w.restart("stopped", func() { w.onlyRefuses(5) }, w.nodes[2])
			}
			w.whole()
			w.sameVoters()
		})
	}
}

// TestLeaderThatCannotHealHandsOver, and does not get it back.
func TestLeaderThatCannotHealHandsOver(t *testing.T) {
	inWard(t, "no space", 3, func(w *ward) {
		w.write(10)
		n := w.nodes[0]
		w.balance = balancer.Balance{Interval: time.Second}
		w.restart("stopped", func() { w.rot(n, 5, false) }, w.nodes...)
		w.ledHere(w.topic, 1)
		full := n.fs.Inject(crashfs.Fault{Op: crashfs.OpCreate, PathContains: ".mend", Repeat: true, Err: vfs.ErrNoSpace})
		term := w.leader(w.topic, 0).Leadership().Term
		w.refused(w.log(n))
		time.Sleep(10 * time.Second)
		if p := w.leader(w.topic, 0); p.Leadership().Term != term+1 || len(w.refused(p.Log())) > 0 {
			w.Fatalf("%+v after term %d", p.Leadership(), term)
		}
		full.Remove()
		w.whole()
		w.sameVoters()
	})
}

// TestCopyingFindsDamage: no consumer and no scrubber does.
func TestCopyingFindsDamage(t *testing.T) {
	for _, by := range []string{"entries", "seed"} {
		inWard(t, by, 3, func(w *ward) {
			behind := w.nodes[2]
			w.write(1)
			behind.stop()
			w.write(60)
			w.retentionWait = time.Second
			w.restart("stopped", func() { w.rot(w.nodes[0], 40, false) }, w.nodes[:2]...)
			w.ledHere(w.topic, 1)
			if by == "seed" {
				time.Sleep(2 * time.Second)
				_, err := w.leader(w.topic, 0).Trim(w.Context(), 20)
				testutil.Must(w, err)
			}
			behind.start()
			testutil.Eventually(w.T, "it to catch up", func() bool { return w.log(behind) != nil && w.log(behind).HighWatermark() == 61 })
			if h := w.nodes[0].host.Repair.Stats(); h.Found != 1 || h.FetchedBytes != 1000 || by == "seed" && !behind.logs.Has("was seeded") {
				w.Errorf("%+v", h)
			}
		})
	}
}

// TestUncommittedEntryRots: its replica has the longest log, is elected, and can send it to nobody.
func TestUncommittedEntryRots(t *testing.T) {
	inWard(t, "leader", 3, func(w *ward) {
		w.write(3)
		n, p := w.nodes[0], w.leader(w.topic, 0)
		w.restart("killed", func() {
			w.acked[3] = []byte("nobody else has this")
			p.Propose(w.Context(), segment.Build([]segment.Record{{Value: w.acked[3]}}, segment.BuildOptions{}), replica.Guard{})
			testutil.Eventually(w.T, "the append", func() bool { return p.Log().NextOffset() == 4 })
			w.restart("stopped", func() { w.rot(n, 3, false) }, n)
			delete(w.acked, 3)
		}, w.nodes[1:]...)
		w.write(1)
		w.whole()
		w.sameVoters()
	})
}

// TestTermOfTheLastEntryRots, which no checksum covers after a crash. With it a replica that is
// behind would seem to have the longest log.
func TestTermOfTheLastEntryRots(t *testing.T) {
	inWard(t, "follower", 3, func(w *ward) {
		w.write(2)
		n := w.nodes[2]
		w.restart("killed", func() {
			w.write(2)
			w.rot(n, 1, true)
			w.nodes[0].stop()
		}, n)
		testutil.Eventually(w.T, "it to stay out", func() bool { return n.logs.Has("cannot be of term") })
		w.nodes[0].start()
		w.whole()
	})
}

// TestLastCopyIsNotSetAside: a replica that cannot be opened has the only good copy of a record,
// which nobody knows yet.
func TestLastCopyIsNotSetAside(t *testing.T) {
	for _, how := range []string{"flipped", "missing"} {
		inWard(t, "manifest "+how, 3, func(w *ward) {
			w.write(10)
			w.restart("stopped", func() {
				w.rot(w.nodes[0], 5, false)
				w.rot(w.nodes[1], 5, false)
				w.harm(w.nodes[2], w.file(w.nodes[2], "manifest"), how, nil)
			}, w.nodes...)
			testutil.Eventually(w.T, "a new replica", func() bool { return w.log(w.nodes[2]) != nil })
			w.whole()
		})
	}
}

// TestReplicasThatGetNoFramesAreReplaced, one after the other: so it is where the leader has
// compacted them away.
func TestReplicasThatGetNoFramesAreReplaced(t *testing.T) {
	inWard(t, "two", 3, func(w *ward) {
		w.write(10)
		w.nodes[0].host.Mux.Handle(transport.MethodFrames, func(r *transport.Request) { r.Reply() })
		for _, n := range w.nodes[1:] {
			w.rot(n, 5, false)
		}
		w.whole()
		if n := w.nodes[1].host.Repair.Stats().Replaced + w.nodes[2].host.Repair.Stats().Replaced; n != 1 { // the other heals from that
			w.Errorf("%d were replaced", n)
		}
	})
}

// TestFileReplacedUnderTheWriter: the only copy of the last records is a file without a name.
func TestFileReplacedUnderTheWriter(t *testing.T) {
	inWard(t, "alone", 1, func(w *ward) {
		n := w.nodes[0]
		w.write(3)
		w.harm(n, w.file(n, "last .log"), "older", []*crashfs.FS{n.fs})
		w.write(3)
		testutil.Eventually(w.T, "it to be healed", func() bool { return n.logs.Has("is healed") })
		w.restart("killed", func() {}, n)
		w.whole()
	})
}

// TestScrubber keeps to its rate, gets to the end though it never runs long enough for that, and
// then rests until the next round.
func TestScrubber(t *testing.T) {
	inWard(t, "killed often", 1, func(w *ward) {
		w.write(100)
		n := w.nodes[0]
		w.rot(n, 90, false)
		w.scrub = repair.Scrub{Interval: 10 * time.Minute, Rate: 4000}
		runs := func(d time.Duration) int64 {
			w.restart("killed", func() {}, n)
			time.Sleep(d)
			return n.host.Repair.Stats().ScrubbedBytes
		}
		for range 12 {
			if read := runs(18 * time.Second); read > 18*w.scrub.Rate {
				w.Fatalf("%d bytes were read", read)
			}
		}
		if !n.logs.Has("offset=90 ") || runs(time.Minute) != 0 {
			w.Fatal("the round has not ended")
		}
		if runs(7*time.Minute) < 100_000 {
			w.Fatal("no other round has come")
		}
	})
}

func TestScrubberReadsTheVotes(t *testing.T) {
	inWard(t, "running", 1, func(w *ward) {
		n := w.nodes[0]
		if n.host.Repair.ScrubOnce(w.Context()); n.host.Repair.Stats().Found != 0 {
			w.Fatal("sound files were reported")
		}
		file, err := n.fs.Open("/data/" + datadir.VotesName)
		testutil.Must(w, err)
		defer file.Close()
		_, err = file.WriteAt([]byte("rot"), 1)
		testutil.Must(w, err)
		if n.host.Repair.ScrubOnce(w.Context()); n.host.Repair.Stats().Found != 1 || !n.logs.Has("file=/data/votes.log") {
			w.Error("the damage was not reported")
		}
	})
}
