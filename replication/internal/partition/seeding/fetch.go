package seeding

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"golang.org/x/time/rate"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/copyrate"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const (
	// minBackoff and maxBackoff bound the exponential backoff while the sender is unavailable or
	// its seed keeps changing.
	minBackoff = 100 * time.Millisecond
	maxBackoff = 5 * time.Second
	// maxCorruptFiles is how often one transfer may find a corrupt file. A file that is corrupt at
	// the sender fails every time.
	maxCorruptFiles = 3
)

// Sink receives a seed. *log.Staging implements it.
type Sink interface {
	// Next returns what it needs next; see log.Staging.
	Next() (file int, at, lacks int64, more bool)
	// Write stores bytes at that position.
	Write(data []byte) error
	// Close releases the sink. What it has received is kept for a later one.
	Close() error
}

// Fetch copies a seed from another broker.
type Fetch struct {
	// Network is the mux.
	Network transport.Network
	// Node is the sending broker.
	Node metadata.NodeID
	// Group is the partition.
	Group transport.GroupID
	// At is the entry at which the seed must end, or 0 for the latest available.
	At segment.Index
	// Throttle limits this broker's read rate; see NewThrottle. nil means no limit.
	Throttle *rate.Limiter
	// Window is how many bytes may be requested before the sink has taken them. With 0 there is one
	// read at a time, and so at most MaxRead bytes in a round trip.
	Window int64
	// CopyRate is for the broker's own use. It is told what is received. May be nil.
	CopyRate *copyrate.Rate
	// Open returns the sink for a seed, and is called again if the sender's seed changes. It may
	// reject the seed.
	Open func(log.Seed) (Sink, error)
}

// Run copies the whole seed and returns the complete sink. While the sender is unavailable it
// waits, as long as ctx allows. It fails with an error of the sink or of Open, with the sender's
// *transport.RemoteError if that has no such seed, and with log.ErrSeedDamaged if files are
// repeatedly corrupt. On failure it closes the sink.
func (f *Fetch) Run(ctx context.Context) (Sink, error) {
	c := fetchState{Fetch: f, backoff: minBackoff, window: window{maxBytes: f.Window}}
	defer c.window.drop()

	for {
		done, err := c.step(ctx)
		if done {
			return c.sink, nil
		}
		if err != nil {
			c.window.drop()
			err = c.recover(ctx, err)
		}
		if err != nil {
			if c.sink != nil {
				err = errors.Join(err, c.sink.Close())
			}
			return nil, fmt.Errorf("seed %s from node %d: %w", f.Group, f.Node, err)
		}
	}
}

// fetchState is the state of one Run.
type fetchState struct {
	*Fetch
	described bool // the session is assumed to exist
	session   uint64
	seed      log.Seed
	sink      Sink
	corrupt   int
	backoff   time.Duration
	window    window
}

// step gets a description, or writes the next part of a file.
func (c *fetchState) step(ctx context.Context) (done bool, err error) {
	if !c.described {
		return false, c.describe(ctx)
	}
	file, at, lacks, more := c.sink.Next()
	if !more {
		return true, nil
	}

	c.fillWindow(ctx, read{session: c.session, file: file, position: at, length: int(min(lacks, MaxRead))})
	data, err := c.window.take()
	if err != nil {
		return false, err
	}

	c.backoff = minBackoff
	c.CopyRate.NoteReceived(int64(len(data)))
	begun := time.Now()
	if err := c.sink.Write(data); err != nil {
		return false, err
	}
	return false, yieldDisk(ctx, c.CopyRate.PauseAfter(time.Since(begun)))
}

// fillWindow requests what the sink needs next, and as much of what follows as the window allows.
func (c *fetchState) fillWindow(ctx context.Context, needed read) {
	// A sink skips what it has kept from an earlier attempt, which makes the reads in flight useless.
	if !c.window.beginsWith(needed) {
		c.window.drop()
		c.window.start(ctx, needed, c.read)
	}

	for {
		asked, now := c.window.next(c.seed.Files)
		if !now {
			return
		}
		c.window.start(ctx, asked, c.read)
	}
}

// read makes one read, within the throttle, and stores its outcome in the call.
func (f *Fetch) read(ctx context.Context, call *readCall) {
	call.err = throttle(ctx, f.Throttle, call.asked.length)
	close(call.sent)
	if call.err != nil {
		return
	}

	begun := time.Now()
	answer, err := f.Network.Call(ctx, f.Node, transport.Seed, transport.MethodSeedRead, call.asked.encode())
	call.took = time.Since(begun)
	if err != nil {
		call.err = err
		return
	}
	call.data, call.err = sized(answer, 1+call.asked.length)
}

// yieldDisk leaves the disk to others for a time, because writes to this broker's other replicas
// wait for its syncs.
func yieldDisk(ctx context.Context, pause time.Duration) error {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// describe requests a description, and opens a new sink if that has changed.
func (c *fetchState) describe(ctx context.Context) error {
	answer, err := c.Network.Call(ctx, c.Node, transport.Seed, transport.MethodSeedDescribe, describe{c.Group, c.At}.encode())
	if err != nil {
		return err
	}
	session, seed, err := decodeSeed(c.Group, answer)
	if err != nil {
		return err
	}
	if c.At != 0 && seed.Index != c.At {
		return fmt.Errorf("%w: it ends at entry %d, not at %d", errMalformed, seed.Index, c.At)
	}
	c.session, c.described = session, true
	if c.sink != nil && reflect.DeepEqual(seed, c.seed) {
		return nil
	}
	if c.sink != nil {
		old := c.sink
		c.sink = nil
		if err := old.Close(); err != nil {
			return err
		}
	}
	c.seed = seed
	sink, err := c.Open(seed)
	if err != nil {
		return err
	}
	c.sink = sink
	return nil
}

// recover returns nil, after any backoff, if the transfer can continue after an error.
func (c *fetchState) recover(ctx context.Context, err error) error {
	var remote *transport.RemoteError
	switch {
	case ctx.Err() != nil:
		return err
	case errors.Is(err, log.ErrSeedDamaged):
		if c.corrupt++; c.corrupt >= maxCorruptFiles || c.sink == nil {
			return err
		}
		return nil
	case errors.Is(err, transport.ErrPeerDown), errors.Is(err, transport.ErrConnectionLost):
	case errors.As(err, &remote) && remote.Code == CodeChanged:
		c.described = false
	default:
		return err
	}
	timer := time.NewTimer(c.backoff)
	defer timer.Stop()
	c.backoff = min(2*c.backoff, maxBackoff)
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return errors.Join(err, ctx.Err())
	}
}
