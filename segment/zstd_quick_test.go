package segment

import (
	"bytes"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
)

// repetitive returns n bytes: noise and copies of earlier bytes in turn, each shorter than run.
func repetitive(r *rand.Rand, n, run int) []byte {
	b := []byte{0}
	for len(b) < n {
		for range r.IntN(run) {
			b = append(b, byte(r.Uint32()))
		}
		back := min(len(b), []int{1, 1 + r.IntN(300), 1<<16 - 1 + r.IntN(3)}[r.IntN(3)])
		for range r.IntN(run) {
			b = append(b, b[len(b)-back])
		}
	}
	return b[:n:n]
}

// checkQuick has the library read what e writes, and returns its size.
func checkQuick(t *testing.T, e *quickEncoder, plain []byte) int {
	t.Helper()
	packed, _ := e.encode(nil, slices.Clip(plain))
	s, err := openStream(CodecZstd, packed, DefaultMaxInflated)
	if err != nil {
		t.Fatalf("%d bytes: %v", len(plain), err)
	}
	defer s.close()
	if got, err := io.ReadAll(s); err != nil || !bytes.Equal(got, plain) {
		t.Fatalf("%d bytes came back as %d others: %v", len(plain), len(got), err)
	}
	return len(packed)
}

func TestQuickEncoderRoundTrip(t *testing.T) {
	r, e := rand.New(rand.NewPCG(1, 2)), new(quickEncoder)
	for run := 4; run <= 1<<18; run *= 2 {
		for _, edge := range []int{quickBlock, 4*quickBlock + quickMargin} {
			for n := edge - 1; n <= edge+1; n++ {
				checkQuick(t, e, repetitive(r, n, run))
			}
		}
	}
	for n := range 600 {
		checkQuick(t, e, repetitive(r, 10*n, 30)) // around the 128 sequences that one byte counts
		if size := checkQuick(t, e, make([]byte, n)); size > 45 {
			t.Errorf("%d zeros take %d bytes", n, size)
		}
	}
}

// Long literals, a long match and a far offset together take more bits than one word holds.
func TestQuickEncoderWidestSequence(t *testing.T) {
	r, e := rand.New(rand.NewPCG(3, 4)), new(quickEncoder)
	for range 30 {
		// The second block has noise, and then what ends the first.
		plain := repetitive(r, quickBlock, 40)
		for range 1<<15 + r.IntN(100) {
			plain = append(plain, byte(r.Uint32()))
		}
		plain = append(plain, plain[quickBlock-30_000:quickBlock]...)
		checkQuick(t, e, append(plain, repetitive(r, 1000, 40)...))
	}
}

func FuzzQuickEncoder(f *testing.F) {
	f.Add([]byte("one and two, one and two and three"), uint8(3))
	f.Fuzz(func(t *testing.T, piece []byte, times uint8) {
		checkQuick(t, new(quickEncoder), bytes.Repeat(piece, int(times)))
	})
}
