package log

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// loseFrame corrupts the records of the batch at an offset, in a copy of a replica's disk.
func loseFrame(t *testing.T, l *Log, disk *crashfs.FS, offset segment.Offset) {
	x, err := l.storedExtent(offset, l.HighWatermark(), 1, true)
	must(t, err)
	must(t, disk.FlipBit(filepath.Join(testDir, segment.LogName(x.seg.base)), 8*(x.position+x.size)-1))
}

// lastByteOfFrame returns the position of the last byte of the frame that holds a position.
func lastByteOfFrame(frames []byte, at int64) (last int64) {
	for last = -1; last < at; {
		h, _ := segment.DecodeHeader(frames[last+1:])
		last += int64(h.FrameSize())
	}
	return last
}

// repairAlone repairs the only replica after a clean stop, and opens it.
func (p *partition) repairAlone(m *member) *Repair {
	o := p.options(m)
	o.CleanStop = true
	r, err := PlanRepair(p.t.Context(), o, soleVoter)
	must(p.t, err)
	must(p.t, r.Do(keepNothing))
	m.Log = open(p.t, p.options(m))
	must(p.t, errors.Join(applyAll(m.Log), m.SettleEnd(), sound(p.t, m.Log)))
	return r
}

// TestRepairOfALostMarker: the outcome stays where a seal or the checkpoint has it, and is not made
// up where none does.
func TestRepairOfALostMarker(t *testing.T) {
	for _, c := range []struct {
		name, checkpoint      string
		commit, roll, another bool // another: a later transaction commits
		want                  string
	}{
		{"abort, in the checkpoint", "kept", false, false, true, "[{1 0 0 aborted false}] 5 map[b:1 z:1]"},
		{"abort, in a seal", "lost", false, true, true, "[{1 0 0 aborted false}] 5 map[b:1 z:1]"},
		{"commit, in the checkpoint", "kept", true, false, false, "[{1 0 0 committed false}] 3 map[a:1 z:1]"},
		{"commit, in a seal", "lost", true, true, false, "[{1 0 0 committed false}] 3 map[a:1 z:1]"},
		{"commit, in a seal after the checkpoint", "early", true, true, false, "[{1 0 0 committed false}] 3 map[a:1 z:1]"},
		{"without a trace", "early", true, false, false, "[{1 0 0 open true}] 0 map[]"},
		{"before another marker", "lost", false, false, true, "[{1 0 0 committed true}] 5 map[a:1 b:1 z:1]"},
	} {
		p := newPartition(t, 1, 8<<10)
		m := p.replicas[0]
		early := readFile(t, m.disk, checkpointName)
		p.write(1, "a=1")
		if p.end(1, c.commit); c.another {
			p.write(1, "b=1")
			p.end(1, true)
		}
		p.write(0, "z=1")
		p.moveHorizon(c.roll)
		p.catchUp(m)
		loseFrame(t, m.Log, m.disk, 1)
		must(t, m.Close())
		switch path := filepath.Join(testDir, checkpointName); c.checkpoint {
		case "lost":
			must(t, m.disk.Remove(path))
		case "early":
			must(t, vfs.WriteFile(m.disk, path, early))
		}
		r := p.repairAlone(m)
		records, _, err := fetchCommitted(m.Log, 0, 1<<20)
		_, stable := m.Watermarks()
		if got := fmt.Sprint(r.Transactions, stable, stateOf(records)); got != c.want || err != nil {
			t.Errorf("%s: %s, must be %s (%v)", c.name, got, c.want, err)
		}
	}
}

// TestRepairOfAHeaderAfterCompaction: the header's transactions are found by their batches.
func TestRepairOfAHeaderAfterCompaction(t *testing.T) {
	p := newPartition(t, 1, 8<<10)
	m := p.replicas[0]
	p.write(1, "a=1")
	p.moveHorizon(true)
	p.write(0, "b=1")
	p.end(1, false)
	p.write(2, "c=1")
	p.leaves("[1] [2]")
	must(t, errors.Join(m.Close(), m.disk.Remove(filepath.Join(testDir, segment.HeaderName(1)))))
	r := p.repairAlone(m)
	if got := fmt.Sprint(r.Transactions, m.Aborted(0, 4)); got != "[{1 0 0 aborted false}] [{1 0 2}]" {
		t.Error(got)
	}
	must(t, p.agrees(m, 0, 1<<20))
}

// TestLossyRepairOfTransactions corrupts a random history, and perhaps a header and the checkpoint
// too. Every record is then read as before, unless the repair has named it.
func TestLossyRepairOfTransactions(t *testing.T) {
	count := cases(t, "transactions, lossy repair")
	for seed := range depth(4, 300) {
		random := rand.New(rand.NewPCG(uint64(seed), 1))
		p := newPartition(t, seed, 2<<10)
		source := p.replicas[0]
		var early []byte // a checkpoint
		for step := range 100 {
			p.grow(random)
			if p.catchUp(source); step == 50 && seed%2 == 0 {
				must(t, p.compact(source))
			} else if step == 60 {
				must(t, source.WriteCheckpoint())
				early = readFile(t, source.disk, checkpointName)
			}
		}
		before, _, err := fetchCommitted(source.Log, 0, 1<<20)
		must(t, errors.Join(err, source.Close()))
		for draw := range 20 {
			m := &member{disk: source.disk.Clone(1), segmentBytes: source.segmentBytes}
			s := source.segments[random.IntN(len(source.segments))]
			if source.lengthLocked(s) == 0 {
				continue
			}
			also := random.IntN(5)
			for range 1 + random.IntN(2) {
				at := random.Int64N(source.lengthLocked(s))
				if also == 2 { // without the seal, nothing would prove a frame's term
					at = lastByteOfFrame(readFile(t, source.disk, segment.LogName(s.base)), at)
				}
				must(t, m.disk.FlipBit(filepath.Join(testDir, segment.LogName(s.base)), 8*at+random.Int64N(8)))
			}
			switch also {
			case 0:
				must(t, m.disk.Remove(filepath.Join(testDir, checkpointName)))
			case 1:
				must(t, vfs.WriteFile(m.disk, filepath.Join(testDir, checkpointName), early))
			case 2:
				must(t, m.disk.Remove(filepath.Join(testDir, segment.HeaderName(s.base))))
			}
			if err := p.checkRepair(m, p.repairAlone(m), before, source.segments[compactedPrefix(source.segments)].base); err != nil {
				t.Fatalf("seed %d, draw %d: %v", seed, draw, err)
			}
			*count++
		}
	}
}

// checkRepair compares a repaired replica, and what the repair said, with the history. before is
// what a consumer got before, and plainFrom where the compacted segments end.
func (p *partition) checkRepair(m *member, r *Repair, before []segment.Record, plainFrom segment.Offset) error {
	high, stable := m.Watermarks()
	got, _, err := fetchCommitted(m.Log, 0, 1<<20)
	// One batch replaces a lost range, and is not read while a transaction that began in it is open.
	if err != nil && (!errors.Is(err, errWaits) || !slices.ContainsFunc(r.Lost, func(l Loss) bool { return l.First < stable && stable < l.Next })) {
		return err
	}
	has := func(records []segment.Record, at segment.Offset) bool {
		return slices.ContainsFunc(records, func(r segment.Record) bool { return r.Offset == at })
	}
	named := map[*writtenTxn]AffectedTransaction{}
	for _, a := range r.Transactions {
		x := p.offsets[a.First].txn
		if named[x] = a; x == nil || x.producer != a.ProducerID ||
			!a.Unsure && (x.openAt(high) != (a.State == TransactionOpen) || x.commit != (a.State == TransactionCommitted)) {
			return fmt.Errorf("%+v is named as %+v", x, a)
		}
	}
	// A transaction that has lost its marker absorbs its producer's next one.
	absorbed := func(x *writtenTxn) bool {
		return slices.ContainsFunc(r.Transactions, func(a AffectedTransaction) bool { return a.ProducerID == x.producer && a.First < x.first })
	}
	for _, w := range p.offsets[:high] {
		lost := slices.ContainsFunc(r.Lost, func(l Loss) bool { return l.First <= w.Offset && w.Offset < l.Next })
		a, isNamed := named[w.txn]
		gone := w.Offset < plainFrom && !has(before, w.Offset) // compaction may have removed it
		across := slices.ContainsFunc(r.Lost, func(l Loss) bool { return l.First != l.Next && w.Offset < l.First && w.txn.openAt(l.First) })
		switch {
		case lost || w.marker:
		case across && !isNamed && !gone && !absorbed(w.txn):
			return fmt.Errorf("%+v is not among %+v, and lost are %v", w.txn, r.Transactions, r.Lost)
		case w.Offset == stable && !w.txn.openAt(high) && a.State != TransactionOpen:
			return fmt.Errorf("%+v holds the last stable offset; named are %+v", w.txn, r.Transactions)
		case w.Offset >= stable:
		case a.Unsure && !gone && has(got, w.Offset) != (a.State == TransactionCommitted):
			return fmt.Errorf("offset %d is not as %+v says", w.Offset, a)
		case !a.Unsure && (has(got, w.Offset) && !w.visible() || has(before, w.Offset) && !has(got, w.Offset)):
			return fmt.Errorf("offset %d of %+v has changed sides; named are %+v, lost %v", w.Offset, w.txn, r.Transactions, r.Lost)
		}
	}
	return nil
}
