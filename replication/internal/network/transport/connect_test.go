package transport

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"
)

// TestSilentPeerIsBackAtOnce: what was dialled while nobody could answer is answered no
// more, as TCP would ask again only seconds later, and the peer is there all the same as
// soon as it can be.
func TestSilentPeerIsBackAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var away atomic.Bool
		var under, most atomic.Int32
		network, nodes := mesh(t, 2, func(c *Config) {
			dial := c.Dial
			c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				if !away.Load() {
					return dial(ctx, address)
				}
				for n := under.Add(1); n > most.Load(); {
					most.Store(n)
				}
				defer under.Add(-1)
				<-ctx.Done()
				return nil, ctx.Err()
			}
		})
		await(t, time.Second, "up", func() bool { return nodes[1].Up(2) && nodes[2].Up(1) })
		for _, absence := range []time.Duration{5 * time.Second, 7 * time.Second, 61 * time.Second} {
			away.Store(true)
			network.Drop(meshHost(1), meshHost(2))
			network.Drop(meshHost(2), meshHost(1))
			pass(absence)
			if nodes[1].Up(2) || nodes[2].Up(1) {
				t.Fatal("a peer that is away is up")
			}
			away.Store(false)
			network.RestoreAll()
			await(t, 150*time.Millisecond, "up again", func() bool { return nodes[1].Up(2) && nodes[2].Up(1) })
			pass(2 * time.Second)
		}
		if n := most.Load(); n > 2*(2+int32(redialTimeout/redialInterval)) {
			t.Errorf("%d connections were begun at a time", n)
		}
		if n := under.Load(); n > 0 {
			t.Errorf("%d are under way when the peer is there", n)
		}
	})
}
