package wire

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
)

func flexibleTestKey(key, version int16) bool { return key == 18 && version >= 3 }

func TestFrameLength(t *testing.T) {
	for _, row := range []struct {
		name string
		n    uint32
		ok   bool
	}{
		{"minimum", minFrame, true},
		{"limit", 1000, true},
		{"above limit", 1001, false},
		{"zero", 0, false},
		{"too short for a header", minFrame - 1, false},
		{"minus one", 0xffffffff, false},
		{"largest", 0x7fffffff, false},
		{"smallest", 0x80000000, false},
		{"HTTP", binary.BigEndian.Uint32([]byte("GET ")), false},
	} {
		t.Run(row.name, func(t *testing.T) {
			var prefix [4]byte
			binary.BigEndian.PutUint32(prefix[:], row.n)
			n, err := FrameLength(prefix, 1000)
			if (err == nil) != row.ok {
				t.Fatalf("FrameLength(%d) = %d, %v", row.n, n, err)
			}
			if err != nil && !errors.Is(err, ErrFrameLength) {
				t.Fatalf("error %v is not ErrFrameLength", err)
			}
		})
	}
}

// A connection that claims a large frame and sends little must not make the
// broker allocate it.
func TestReadFrameAllocatesOnlyWhatArrives(t *testing.T) {
	for _, size := range []int{minFrame, eagerFrame, eagerFrame + 1, frameGrowth*eagerFrame + 1, 5_000_000} {
		want := make([]byte, size)
		rand.NewChaCha8([32]byte{}).Read(want)
		source := bytes.NewReader(want)
		frame, err := ReadFrame(size, func(p []byte) error {
			if arrived := size - source.Len(); cap(p) > max(eagerFrame, frameGrowth*arrived) {
				t.Errorf("%d bytes more are allocated after %d of %d", cap(p), arrived, size)
			}
			_, err := io.ReadFull(source, p)
			return err
		})
		if err != nil || !bytes.Equal(frame, want) {
			t.Errorf("%d bytes: read %d, %v", size, len(frame), err)
		}
	}
}

func TestDecodeHeader(t *testing.T) {
	v1 := []byte{0, 3, 0, 1, 0, 0, 0, 7, 0, 2, 'm', 'e', 0xaa}
	v2 := []byte{0, 18, 0, 3, 0, 0, 0, 8, 0xff, 0xff, 1, 5, 2, 'x', 'y', 0xbb}
	h, body, err := decodeHeader(v1, flexibleTestKey)
	if want := (Header{Key: 3, Version: 1, CorrelationID: 7, ClientID: "me"}); err != nil || h != want || !bytes.Equal(body, []byte{0xaa}) {
		t.Fatalf("v1: %+v %x %v", h, body, err)
	}
	h, body, err = decodeHeader(v2, flexibleTestKey)
	if want := (Header{Key: 18, Version: 3, CorrelationID: 8}); err != nil || h != want || !bytes.Equal(body, []byte{0xbb}) {
		t.Fatalf("v2: %+v %x %v", h, body, err)
	}
	for _, row := range []struct {
		name  string
		frame []byte
	}{
		{"nine bytes", v1[:9]},
		{"client id longer than the frame", []byte{0, 3, 0, 1, 0, 0, 0, 7, 0x7f, 0xff, 'm'}},
		{"client id of -2", []byte{0, 3, 0, 1, 0, 0, 0, 7, 0xff, 0xfe, 'm'}},
		{"no tag count", v2[:10]},
		{"4 billion tags", append(v2[:10:10], 0xff, 0xff, 0xff, 0xff, 0x0f)},
		{"20 million tags", append(v2[:10:10], 0x80, 0xda, 0xc4, 0x09)},
		{"tag longer than the frame", append(v2[:10:10], 1, 5, 200, 1, 'x')},
		{"endless varint", append(v2[:10:10], 0xff, 0xff, 0xff, 0xff, 0xff, 0xff)},
		{"more tags than any client sends", append(append(v2[:10:10], maxHeaderTags+1), make([]byte, 400)...)},
	} {
		t.Run(row.name, func(t *testing.T) {
			if _, _, err := decodeHeader(row.frame, flexibleTestKey); !errors.Is(err, errHeader) {
				t.Fatalf("err = %v", err)
			}
		})
	}
}

func FuzzDecodeHeader(f *testing.F) {
	f.Add([]byte{0, 3, 0, 1, 0, 0, 0, 7, 0, 2, 'm', 'e', 0xaa})
	f.Add([]byte{0, 18, 0, 3, 0, 0, 0, 8, 0xff, 0xff, 1, 5, 2, 'x', 'y', 0xbb})
	f.Add([]byte{0, 18, 0, 3, 0, 0, 0, 8, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, frame []byte) {
		h, body, err := decodeHeader(frame, flexibleTestKey)
		if err != nil {
			return
		}
		if len(h.ClientID)+len(body)+minFrame+2 > len(frame) {
			t.Fatalf("more came out than went in: %+v, body %d of %d bytes", h, len(body), len(frame))
		}
	})
}
