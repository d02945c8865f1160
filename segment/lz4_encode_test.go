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

// checkLZ4 has the library read what e writes, and returns its size.
func checkLZ4(t *testing.T, e *lz4Encoder, plain []byte) int {
	t.Helper()
	packed, _ := e.encode(nil, slices.Clip(plain))
	s, err := openStream(CodecLZ4, packed, int64(len(plain)))
	if err != nil {
		t.Fatalf("%d bytes: %v", len(plain), err)
	}
	defer s.close()
	if got, err := io.ReadAll(s); err != nil || !bytes.Equal(got, plain) {
		t.Fatalf("%d bytes came back as %d others: %v", len(plain), len(got), err)
	}
	return len(packed)
}

func TestLZ4EncoderRoundTrip(t *testing.T) {
	r, e := rand.New(rand.NewPCG(1, 2)), new(lz4Encoder)
	for _, run := range []int{4, 20, 600, 1 << 19} {
		for _, edge := range []int{lz4ShortBlock, lz4LongBlock, 2*lz4LongBlock + lz4Margin} {
			for n := edge - 1; n <= edge+1; n++ {
				checkLZ4(t, e, repetitive(r, n, run))
			}
		}
	}
	for n := range 600 {
		checkLZ4(t, e, repetitive(r, n, 20))
		if size := checkLZ4(t, e, make([]byte, n)); size > 40 {
			t.Errorf("%d zeros take %d bytes", n, size)
		}
	}
}

// The decoders of C and Java enforce these two rules; that of Go does not.
func TestLZ4BlockEndsWithLiterals(t *testing.T) {
	r, e := rand.New(rand.NewPCG(3, 4)), new(lz4Encoder)
	for range 5000 {
		plain, block := repetitive(r, 1+r.IntN(100), 20), make([]byte, 200)
		block = block[:e.block(block, plain)]
		take := func(n int) byte { first := block[0]; block = block[n:]; return first }
		length := func(n byte) int {
			if n == lz4LongLength {
				n += take(1)
			}
			return int(n)
		}
		for left := len(plain); ; {
			token := take(1)
			literals := length(token >> 4)
			if take(literals); len(block) == 0 {
				break
			}
			take(2)
			begins := left - literals
			if left = begins - lz4MinMatch - length(token&15); begins < 12 || left < 5 {
				t.Fatalf("a match from %d to %d bytes before the end of %x", begins, left, plain)
			}
		}
	}
}

func FuzzLZ4Encoder(f *testing.F) {
	f.Add([]byte("one two, one two three"), uint8(3))
	f.Fuzz(func(t *testing.T, piece []byte, times uint8) {
		checkLZ4(t, new(lz4Encoder), bytes.Repeat(piece, int(times)))
	})
}
