package replica

import (
	"slices"
	"testing"
)

func FuzzDecodeStarts(f *testing.F) {
	f.Add(EncodeStarts([]LogStart{{Replica: 1, Start: 2, Base: 3, BaseTerm: 4}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if starts, err := DecodeStarts(b); err == nil && !slices.Equal(EncodeStarts(starts), b) {
			t.Errorf("%x is %+v", b, starts)
		}
	})
}
