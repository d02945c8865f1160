package simulation

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestDisorder: frames stay whole however they are written, none is lost, some arrive late and some
// twice.
func TestDisorder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requests, size = 1000, frameHead + 2
		var sent []byte
		for i := range uint16(requests) {
			head := [frameHead]byte{3: 2, 4: frameRequest}
			sent = binary.BigEndian.AppendUint16(append(sent, head[:]...), i)
		}
		var d disorder
		d.on.Store(true)
		near, far := net.Pipe()
		go func() {
			conn := d.wrap(near)
			defer conn.Close()
			for _, piece := range slices.AppendSeq(make([][]byte, handshakeWrites), slices.Chunk(sent, 17)) {
				_, _ = conn.Write(piece)
			}
			time.Sleep(latestRepeat)
		}()
		arrived, err := io.ReadAll(far)
		if repeated := int(d.repeated.Load()); err != nil || repeated == 0 || len(arrived) != (requests+repeated)*size {
			t.Fatalf("%d bytes with %d repeated: %v", len(arrived), repeated, err)
		}
		var firsts []uint16
		for frame := range slices.Chunk(arrived, size) {
			if i := binary.BigEndian.Uint16(frame[frameHead:]); !slices.Contains(firsts, i) {
				firsts = append(firsts, i)
			}
		}
		if len(firsts) != requests || slices.IsSorted(firsts) {
			t.Errorf("%d of %d requests arrived; in order: %v", len(firsts), requests, slices.IsSorted(firsts))
		}
	})
}
