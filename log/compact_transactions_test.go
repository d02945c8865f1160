package log

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
)

func TestAbortedRecordsAndMarkersReplaceNothing(t *testing.T) {
	p := newPartition(t, 1, 8<<10)
	p.write(0, "\x00\x00\x00\x00=abort \x00\x00\x00\x01=commit")
	p.write(1, "k=1 kept=1")
	p.end(1, true)
	p.write(2, "k=2 kept")
	p.end(2, false)
	p.leaves("[0 1 2 3] [4 7]")
	if all, err := consume(p.replicas[0].Log, 0, 1<<20); len(all) != 6 {
		t.Errorf("a read_uncommitted consumer gets %+v, %v", all, err)
	}
}

func TestAbortGoesWithItsMarker(t *testing.T) {
	p := newPartition(t, 1, 8<<10)
	p.write(1, "a=1")
	p.end(1, false)
	p.write(1, "b=1")
	p.end(1, true)
	p.write(0, "z=1")
	p.leaves("[2 4] [1 3]")
	p.now = p.now.Add(59 * time.Minute)
	p.leaves("[2 4] [1 3]")
	p.now = p.now.Add(2 * time.Minute)
	p.leaves("[2 4] [3]")
	if aborted := p.replicas[0].Aborted(0, 5); len(aborted) > 0 {
		t.Errorf("left is %+v", aborted)
	}
}

// TestMarkerStaysWhileItIsNeeded: for an empty batch in an earlier segment, or to end its own. It
// does not make its segment due again meanwhile.
func TestMarkerStaysWhileItIsNeeded(t *testing.T) {
	p := newPartition(t, 1, 8<<10)
	p.policy.MergeBytes = 0
	m := p.replicas[0]
	p.write(1, "a=1") // the producer's last batch
	p.write(0, "x=1")
	p.moveHorizon(true)
	p.end(1, false)
	p.end(2, true)
	p.end(3, false)
	p.leaves("[1] [2 3 4]")
	p.now = p.now.Add(3 * time.Hour)
	p.leaves("[1] [2 3 4]") // this pass skips the first segment, and so knows nothing of it
	p.write(0, "y=1")
	p.leaves("[1 5] [2 4]")
	p.now = p.now.Add(3 * time.Hour)
	reads := m.disk.Count(crashfs.OpRead)
	if must(t, p.compact(m)); m.disk.Count(crashfs.OpRead) != reads {
		t.Error("a clean log was read")
	}
	p.write(1, "a=2")
	p.end(1, true)
	p.leaves("[1 5 6] [2 4 7]") // the empty batch goes first
	p.write(0, "y=2")
	p.leaves("[1 6 8] [4 7]")
}

func TestCompactionStopsAtTheLastStableOffset(t *testing.T) {
	p := newPartition(t, 1, 8<<10)
	p.write(0, "a=1 a=2")
	p.moveHorizon(true)
	p.write(0, "b=1 b=2")
	p.write(1, "a=3")
	p.leaves("[1 2 3] []")
	p.end(1, false)
	p.leaves("[1 3] [5]")
}

// TestSeedEndsInsideATransaction: the source has compacted by a marker that is not in the seed.
func TestSeedEndsInsideATransaction(t *testing.T) {
	p := newPartition(t, 1, 8<<10, 8<<10)
	source, m := p.replicas[0], p.replicas[1]
	p.write(0, "a=1")
	p.write(1, "a=2")
	p.moveHorizon(true)
	p.end(1, false)
	p.catchUp(source)
	must(t, p.compact(source))
	p.seed(m, source)
	if high, stable := m.Watermarks(); high != 2 || stable != 1 || !m.segments[0].compacted {
		t.Fatalf("high watermark %d, last stable offset %d", high, stable)
	}
	p.catchUp(m)
	must(t, p.agrees(m, 0, 1<<20))
	if got := fmt.Sprint(m.Aborted(0, 3)); got != "[{1 1 2}]" {
		t.Errorf("aborted are %s", got)
	}
}

func TestMergeKeepsTheLimitOnAborts(t *testing.T) {
	p := newPartition(t, 1, 8<<10)
	for range 3 {
		for range 2 {
			p.write(1, "a=1")
			p.end(1, false)
		}
		p.moveHorizon(true)
	}
	p.leaves("[] [1 3 5 7 9 11]")
	if m := p.replicas[0]; len(m.segments) != 3 || len(m.segments[0].header.Seal.Aborted) != 4 {
		t.Errorf("%d segments, the first with %+v", len(m.segments), m.segments[0].header.Seal)
	}
}

// TestFirstRecordSkipsWhatNoConsumerGets, from memory and from disk.
func TestFirstRecordSkipsWhatNoConsumerGets(t *testing.T) {
	p := newPartition(t, 1, 64<<10)
	m := p.replicas[0]
	p.write(1, "a=1")
	p.end(1, false)
	p.write(1, "a=2")
	p.end(1, true)
	p.write(1, "a=3")
	p.end(1, false)
	p.write(1, "a=4") // open
	p.catchUp(m)
	for range 2 {
		for from, want := range []int64{3, 3, 3, -1, -1, -1, -1, -1} {
			if got, found, err := m.FirstRecord(segment.Offset(from)); got != want || found != (want >= 0) || err != nil {
				t.Errorf("from offset %d: timestamp %d, %v, %v", from, got, found, err)
			}
		}
		must(t, m.Close())
		m.Log = open(t, p.options(m))
	}
	for range maxSkipped {
		p.end(1, false)
	}
	p.catchUp(m)
	if _, found, err := m.FirstRecord(4); !found || err != nil {
		t.Errorf("the search has no end: %v", err)
	}
}
