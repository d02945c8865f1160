package server

import (
	"bytes"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/server/internal/admission"
)

// Producers that wait for memory because the disk does are no slow clients: none is closed, and
// all go on as soon as the disk does.
func TestProducersOutlastASlowDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, request := besieged(t), produceRequest("in", 0, zeroBatch(30_000))
		var crowd []*rawClient
		for i := range 150 {
			crowd = append(crowd, n.connect())
			for range 2 { // which has it trusted with one
				crowd[i].request(t, request)
			}
		}
		back := time.Now().Add(admission.StallCheck + time.Second)
		n.cluster.partition("in", 0).decide(func(_ []byte, result *fakeProposal) bool {
			time.AfterFunc(time.Until(back), func() { result.resolve(okResult(0), nil) })
			return true
		})
		two := bytes.Repeat(frame(1, request), 2)
		for _, c := range crowd {
			go c.Write(two)
			go io.Copy(io.Discard, c)
		}
		elapse(time.Until(back))
		if left, used := n.ln.Connections(), n.memory.InUse(); left != len(crowd) || used > 0 {
			t.Errorf("%d of %d connections are left, and hold %d bytes", left, len(crowd), used)
		}
	})
}

// A batch of the usual greatest size gets through a line of 80 kbit/s, in both directions.
func TestThinLine(t *testing.T) {
	const size, perSecond = 1_000_000, 10_000
	synctest.Test(t, func(t *testing.T) {
		c := besieged(t).connect()
		for piece := range slices.Chunk(frame(1, produceRequest("in", 0, zeroBatch(size))), perSecond) {
			c.write(t, piece)
			elapse(time.Second)
		}
		c.receive(t)
		c.send(t, fetchOfAll("in", 1))
		for i := range size / perSecond {
			if _, err := io.CopyN(io.Discard, c, perSecond); err != nil {
				t.Fatalf("after %d s: %v", i, err)
			}
			elapse(time.Second)
		}
	})
}
