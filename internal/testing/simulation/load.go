package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

const (
	// inFlight is how many batches an idempotent producer has in flight.
	inFlight = 5
	// maxPatience is a client's longest request timeout. Some timeouts are shorter than a leader
	// takes to notice that it is isolated, so that the client retries on the same leader.
	maxPatience = 1500 * time.Millisecond
	// firstProducerID keeps Kafka's producer ids apart from the ledger's numbers.
	firstProducerID = 1000
	// maxInflated bounds the decompressed bytes of a batch that is read back.
	maxInflated = 1 << 20
)

// load is the clients of a run. They call replicas as a broker's handlers do: they propose batches
// to a replica that believes it leads, and read up to the high watermark of one that is ready.
type load struct {
	cluster   *cluster
	run       uint32
	ledger    *durability.Ledger
	histories []*history // by partition
	positions []*positionHistory
	clock     atomic.Int64
	clients   atomic.Int64
	wait      sync.WaitGroup
	finish    chan struct{} // closed to let the clients finish what is in flight
	giveUp    chan struct{} // closed to stop the clients at once
	burst     atomic.Bool   // do not pause between batches
	dated     bool          // records have the true time as their timestamp, instead of 1970
	sparse    bool          // pauses are longer, so that many virtual seconds cost little
}

func newLoad(c *cluster, run uint32, ledger *durability.Ledger, partitions int) *load {
	l := &load{cluster: c, run: run, ledger: ledger, finish: make(chan struct{}), giveUp: make(chan struct{})}
	for range partitions {
		l.histories = append(l.histories, newHistory(&l.clock))
	}
	if c.whole { // the transactional load has the committed offsets
		return l
	}
	for g := range groupCount {
		l.positions = append(l.positions, &positionHistory{history: newHistory(&l.clock), group: fmt.Sprintf("group-%d", g)})
	}
	return l
}

// start starts the clients, each with its own random number generator.
func (l *load) start(seed uint64) {
	if l.cluster.whole { // most of such a run's time goes to transactions
		l.client(seed, func(c *client) { c.idempotent(0) })
		l.client(seed, func(c *client) { c.read(0) })
		l.client(seed, func(c *client) { c.trim(0) })
		return
	}
	for p := range l.histories {
		for range 2 {
			l.client(seed, func(c *client) { c.idempotent(int32(p)) })
		}
		for range 3 {
			l.client(seed, func(c *client) { c.plain(int32(p)) })
		}
		for range 2 {
			l.client(seed, func(c *client) { c.read(int32(p)) })
		}
		l.client(seed, func(c *client) { c.trim(int32(p)) })
	}
	l.startGroups(seed)
}

// abandon stops the clients without waiting for their responses. It may be called more than once.
func (l *load) abandon() {
	for _, signal := range []chan struct{}{l.finish, l.giveUp} {
		if !closed(signal) {
			close(signal)
		}
	}
	l.wait.Wait()
}

// startGroups begins the clients of the groups.
func (l *load) startGroups(seed uint64) {
	for _, h := range l.positions {
		for range 2 {
			l.client(seed, func(c *client) { c.commit(h) })
		}
	}
}

func (l *load) client(seed uint64, run func(*client)) {
	id := int(l.clients.Add(1))
	c := &client{load: l, id: id, rng: rand.New(rand.NewPCG(seed, uint64(id)))}
	l.wait.Go(func() { run(c) })
}

// client is one goroutine of the load.
type client struct {
	*load
	id   int
	rng  *rand.Rand
	next int64 // the sequence number of its next event
}

func closed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// pause waits a little; most of a burst has no pauses.
func (c *client) pause() {
	d := time.Duration(1+c.rng.IntN(60)) * time.Millisecond
	if c.sparse {
		d *= 5
	}
	if c.burst.Load() && c.rng.IntN(8) > 0 {
		d = time.Millisecond
	}
	time.Sleep(d)
}

// patience returns a random request timeout.
func (c *client) patience() time.Duration {
	if c.rng.IntN(2) == 0 {
		return maxPatience
	}
	return time.Duration(20+c.rng.IntN(200)) * time.Millisecond
}

// target picks a replica that believes it leads: usually the one with the highest term, but
// sometimes any, as a client with stale metadata would.
func (c *client) target(partition int32) (*replication.Partition, *process) {
	nodes := c.cluster.currentNodes()
	first := c.rng.IntN(len(nodes))
	switch c.rng.IntN(8) {
	case 0: // which may reject the request
		return nodes[first].replica(partition)
	case 1, 2:
	default:
		if n := c.cluster.leader(partition); n != nil {
			return n.replica(partition)
		}
	}
	for i := range nodes {
		if r, p := nodes[(first+i)%len(nodes)].replica(partition); r != nil && r.Leadership().Leader {
			return r, p
		}
	}
	return nil, nil
}

func (c *client) event(partition int32) durability.Event {
	e := durability.Event{Producer: c.id, Partition: partition, Sequence: c.next}
	c.next++
	return e
}

// value stands for an event in the histories.
func value(e durability.Event) uint64 { return uint64(e.Producer)<<40 | uint64(e.Sequence) }

// batch encodes an event as a batch, an idempotent one if producer is not nil.
func (c *client) batch(e durability.Event, producer *segment.Producer) []byte {
	size := durability.MinValue + int(e.Sequence*37%200)
	record := segment.Record{Value: e.Value(c.run, size)}
	if c.dated {
		record.Timestamp = time.Now().UnixMilli()
	}
	return segment.Build([]segment.Record{record}, segment.BuildOptions{Producer: producer})
}

// idempotent keeps several batches in flight. After a failure it resends all unacknowledged ones in
// order. It returns when it was told to finish and has all responses.
func (c *client) idempotent(partition int32) {
	c.ledger.Open(c.id, partition, durability.InOrder)
	var window []durability.Event
	for !closed(c.giveUp) {
		for len(window) < inFlight && !closed(c.finish) {
			window = append(window, c.event(partition))
			if c.rng.IntN(3) == 0 {
				break
			}
		}
		if len(window) == 0 {
			return
		}
		window = window[c.send(partition, window):]
		c.pause()
	}
	for range window {
		c.ledger.Unknown(durability.Event{})
	}
}

// send proposes the batches of the window, and returns how many at its start were acknowledged.
func (c *client) send(partition int32, window []durability.Event) (settled int) {
	for _, e := range window {
		c.histories[partition].called(c.id, value(e))
	}
	r, _ := c.target(partition)
	if r == nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.patience())
	defer cancel()
	var proposals []*replication.Proposal
	for _, e := range window {
		producer := &segment.Producer{ID: int64(firstProducerID + c.id), Sequence: int32(e.Sequence)}
		proposals = append(proposals, r.Propose(ctx, c.batch(e, producer), replication.Guard{}))
	}
	for i, proposal := range proposals {
		result, err := await(ctx, proposal)
		if err != nil {
			return settled
		}
		c.ledger.Acked(window[i], int64(result.Base))
		c.histories[partition].appended(value(window[i]), int64(result.Base))
		settled++
	}
	return settled
}

// plain sends each batch only once, so that a definite error can be checked against the log.
func (c *client) plain(partition int32) {
	c.ledger.Open(c.id, partition, durability.Once)
	for !closed(c.finish) {
		c.pause()
		r, _ := c.target(partition)
		if r == nil {
			continue
		}
		e := c.event(partition)
		c.histories[partition].called(c.id, value(e))
		ctx, cancel := context.WithTimeout(context.Background(), c.patience())
		result, err := await(ctx, r.Propose(ctx, c.batch(e, nil), replication.Guard{}))
		cancel()
		switch {
		case err == nil:
			c.ledger.Acked(e, int64(result.Base))
			c.histories[partition].appended(value(e), int64(result.Base))
		case definite(err):
			c.ledger.Refused(e)
			c.histories[partition].rejected(value(e))
		default:
			c.ledger.Unknown(e)
		}
	}
}

// definite reports whether err guarantees that the batch never enters the log. For these errors a
// broker responds with a code other than that of an unknown outcome.
func definite(err error) bool {
	var void *replication.VoidError
	return errors.As(err, &void) || errors.Is(err, replication.ErrNotLeader) ||
		errors.Is(err, replication.ErrClosed) || errors.Is(err, vfs.ErrNoSpace)
}

// await waits for a proposal's outcome. After a timeout the outcome is unknown.
func await(ctx context.Context, p *replication.Proposal) (replication.Result, error) {
	select {
	case <-p.Done():
		return p.Result()
	case <-ctx.Done():
		return replication.Result{}, replication.ErrUnknownOutcome
	}
}

// read asks for the end of the log and for the last records below it.
func (c *client) read(partition int32) {
	for !closed(c.finish) {
		c.pause()
		c.readOnce(partition, int64(1+c.rng.IntN(100)))
	}
}

// confirmed confirms the replica's leadership with its group, as a broker does before it responds
// with the end of a log.
func confirmed(r *replication.Partition, role replication.Leadership, patience time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	return r.Confirm(ctx, role.Term) == nil
}

// readOnce reads the last count records from a ready leader, and records the read in the history.
// It returns false if there is no such leader, or if the leader stepped down or died meanwhile.
func (c *client) readOnce(partition int32, count int64) bool {
	call := c.clock.Add(1)
	r, p := c.target(partition)
	if r == nil {
		return false
	}
	role := r.Leadership()
	if !role.Ready {
		return false
	}
	start, end := r.Log().StartOffset(), r.Log().HighWatermark()
	if !confirmed(r, role, c.patience()) || p.dead.Load() {
		return false
	}
	c.histories[partition].began(c.id, call, int64(start))
	last := uint64(unread)
	for from := max(start, end-segment.Offset(count)); from < end; {
		last = 0
		records, next, err := readSome(r, from, end)
		if err != nil || next <= from {
			return false // it was stopped meanwhile; its files are checked at the end
		}
		for _, record := range records {
			if record.Offset < from || record.Offset >= end {
				continue
			}
			c.ledger.Read(partition, int64(record.Offset), record.Value)
			if e, err := durability.EventOf(c.run, record.Value); err == nil {
				last = value(e)
			}
		}
		from = next
	}
	c.histories[partition].read(c.id, call, int64(end), last)
	return true
}

// readSome reads some batches as a fetch does.
func readSome(r *replication.Partition, from, end segment.Offset) (records []segment.Record, next segment.Offset, err error) {
	slice, err := r.Log().Read(from, end, 256<<10, true)
	if err != nil {
		return nil, 0, err
	}
	defer slice.Release()
	data := slice.Bytes
	if slice.File != nil {
		data = make([]byte, slice.Length)
		if _, err := slice.File.ReadAt(data, slice.Position); err != nil {
			return nil, 0, err
		}
	}
	for len(data) > 0 {
		h, err := segment.DecodeHeader(data)
		if err != nil {
			return nil, 0, err
		}
		some, err := segment.Records(data[:h.FrameSize()], maxInflated)
		if err != nil {
			return nil, 0, err
		}
		records = append(records, some...)
		data = data[h.FrameSize():]
	}
	return records, slice.Next, nil
}
