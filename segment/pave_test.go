package segment

import "testing"

// TestPaving: small rounds find their blocks written, within what is reserved; large ones write
// nothing twice.
func TestPaving(t *testing.T) {
	for size, paves := range map[int]bool{3000: true, 2 * smallRound: false} {
		s := newSegmentFixture(t, 1)
		defer s.w.Close()
		for s.w.End().Position < 4*pavedBytes {
			s.write(t, s.batch(size, 1))
			end := s.w.End().Position
			if paved := s.w.zeroed >= end; paved != (paves && end > pavedBytes) {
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
