package segment

import (
	"errors"
	"testing"
)

// TestPaving: small rounds find their blocks written, within what is reserved; large ones write
// nothing twice.
func TestPaving(t *testing.T) {
	for size, paves := range map[int]bool{3000: true, 2 * smallRound: false} {
		s := newSegmentFixture(t, 1)
		defer s.w.Close()
		for s.w.End().Position < 4*zeroFillBytes {
			s.write(t, s.batch(size, 1))
			end := s.w.End().Position
			if paved := s.w.zeroed >= end; paved != (paves && end > zeroFillBytes) {
				t.Fatalf("rounds of %d bytes: zeros up to %d, frames up to %d", size, s.w.zeroed, end)
			}
			if length, err := s.w.File().Size(); err != nil || length != s.w.allocated {
				t.Fatalf("%d bytes, %d are reserved: %v", length, s.w.allocated, err)
			}
		}
		if err := onlyZerosBehind(s.w); err != nil {
			t.Error(err)
		}
	}
}

// TestCrashWhilePaving: the zeros reach far beyond the round limit, and still no crash looks
// like damage or takes a synced round.
func TestCrashWhilePaving(t *testing.T) {
	s := newSegmentFixture(t, 1)
	defer s.w.Close()
	if err := s.disk.SyncDir("/"); err != nil {
		t.Fatal(err)
	}
	for s.w.End().Position < zeroFillBytes-10_000 {
		s.write(t, s.batch(10_000, 1))
	}
	for pavings := 0; pavings < 2; {
		before, zeroed := s.w.End().Position, s.w.zeroed
		for _, wreck := range s.disk.Wrecks(4, func() { s.write(t, s.batch(10_000, 1)) }) {
			w, report, err := Recover(wreck.Disk, s.dir, s.w.Header(), RecoverOptions{
				From: Place{Index: 1}, Visit: func(Visited) error { return nil },
			})
			if err != nil {
				t.Fatalf("round at %d, %s: %v", before, wreck.Where, err)
			}
			if end := w.End().Position; end != s.w.End().Position && (wreck.Done || end != before) {
				t.Errorf("round at %d, %s: ends at %d, %+v", before, wreck.Where, end, report)
			}
			if err := errors.Join(onlyZerosBehind(w), w.Close()); err != nil {
				t.Errorf("round at %d, %s: %v", before, wreck.Where, err)
			}
		}
		if s.w.zeroed > zeroed {
			pavings++
		} else if before > 4*zeroFillBytes {
			t.Fatal("nothing is paved")
		}
	}
}
