package transactions

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/coordinator"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// TestRandomFaults lets two instances compete for one transactional id, whose epochs are about to
// run out. Appends have unknown outcomes, the coordinator changes, responses are lost, and
// requests, batches and markers arrive late. No transaction may stay open, be torn, or end
// otherwise than its producer was told.
func TestRandomFaults(t *testing.T) {
	seeds := 30
	if os.Getenv("MILLRACE_TEST_LONG") != "" {
		seeds = 1000
	}
	told := map[string]int{}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			run(t, func(f *fixture) {
				w := &world{fixture: f, random: rand.New(rand.NewPCG(uint64(seed), 0)), producers: map[producerInPartition]*producerModel{}}
				w.play()
				w.check(told)
			})
		})
	}
	if told["commit"] < seeds || told["abort"] < seeds || told["failure"] == 0 {
		t.Errorf("too little happened: %v", told)
	}
}

// transaction is what a producer wrote and was told, and what the partitions made of it.
type transaction struct {
	told               string // commit, abort, failure, or nothing
	acknowledged       map[int32]bool
	committed, aborted map[int32]bool
}

type producerInPartition struct {
	id     int64
	number int32
}

// producerModel is what a partition knows of a producer.
type producerModel struct {
	epoch  int16
	marker segment.TxnStamp
	open   []*transaction // one for each batch since the last marker
}

// world is the partitions of t, the producers and the network. The fixture's lock guards it.
type world struct {
	*fixture
	random       *rand.Rand
	producers    map[producerInPartition]*producerModel
	transactions []*transaction
	instances    int // the InitProducerId requests without an epoch that have been delivered
	late         sync.WaitGroup
}

func (w *world) intN(n int) (v int) {
	w.with(func() { v = w.random.IntN(n) })
	return v
}

func (w *world) oneIn(n int) bool          { return w.intN(n) == 0 }
func (w *world) pause(limit time.Duration) { time.Sleep(time.Duration(1 + w.intN(int(limit)))) }

// later runs something after the sender has given it up.
func (w *world) later(do func()) { w.late.Go(func() { w.pause(200 * time.Millisecond); do() }) }

func (w *world) play() {
	w.plant(emptyAt(lastEpoch - int16(w.intN(30))))
	w.disturb(faults{markers: w.deliverMarkers, append: func() (bool, error) {
		if w.pause(2 * time.Millisecond); w.oneIn(25) {
			return w.oneIn(2), coordinator.ErrUnknownOutcome
		}
		return true, nil
	}})
	var actors sync.WaitGroup
	for range 2 {
		actors.Go(func() {
			for range 4 {
				w.pause(500 * time.Millisecond)
				(&instance{world: w, version: int16(4 + w.intN(2))}).live()
			}
		})
	}
	actors.Go(func() {
		for range 20 {
			w.pause(200 * time.Millisecond)
			w.elect()
		}
	})
	actors.Wait()
	w.elapse(2 * time.Minute)
	w.late.Wait()
}

func (w *world) model(id int64, number int32) *producerModel {
	key := producerInPartition{id, number}
	if w.producers[key] == nil {
		w.producers[key] = &producerModel{}
	}
	return w.producers[key]
}

func (w *world) deliverMarkers(_ context.Context, r txnrpc.MarkersRequest) (codes []int16) {
	for _, p := range r.Partitions {
		apply := func() { w.with(func() { w.applyMarker(r.Marker, p.Number) }) }
		if w.pause(2 * time.Millisecond); w.oneIn(8) {
			w.later(apply)
			codes = append(codes, kerr.NetworkException.Code)
			continue
		}
		apply()
		codes = append(codes, 0)
	}
	return codes
}

// applyMarker and applyBatch have the rules of docs/internals/transactions.md.
func (w *world) applyMarker(m segment.Marker, number int32) {
	p := w.model(m.ProducerID, number)
	if !m.Stamp.After(p.marker) || m.Epoch < p.epoch {
		return
	}
	for _, t := range p.open {
		t.committed[number], t.aborted[number] = t.committed[number] || m.Commit, t.aborted[number] || !m.Commit
	}
	*p = producerModel{epoch: m.Epoch, marker: m.Stamp}
}

func (w *world) applyBatch(t *transaction, from producer, number int32, stamp segment.TxnStamp) int16 {
	p := w.model(from.id, number)
	if from.epoch < p.epoch || p.marker.After(stamp) || len(p.open) > 0 && from.epoch != p.epoch {
		return codeAbortable
	}
	p.epoch, p.open = from.epoch, append(p.open, t)
	return 0
}

func (w *world) check(told map[string]int) {
	for key, p := range w.producers {
		if len(p.open) > 0 {
			w.t.Errorf("producer %d stays open in partition %d", key.id, key.number)
		}
	}
	if open := w.Stats().Open; open != 0 {
		w.t.Errorf("%d transactions stay open", open)
	}
	for i, t := range w.transactions {
		told[t.told]++
		committed := t.told == "commit" || t.told == "" && (t.committed[0] || t.committed[1] || t.committed[2])
		for number := range int32(3) {
			if committed && (t.aborted[number] || t.acknowledged[number] && !t.committed[number]) || !committed && t.committed[number] {
				w.t.Errorf("transaction %d: %+v", i, *t)
			}
		}
	}
}

// instance is a producer from its start until it is fenced or has done its work.
type instance struct {
	*world
	version    int16 // of EndTxn
	producer   producer
	connection Connection
}

// reply is a response's code, and the producer if it names one.
type reply struct {
	code     int16
	producer producer
}

// call sends a request until it gets a final response. A lost or delayed one costs the connection.
func (c *instance) call(mayBeLate bool, request func(Connection) reply) reply {
	for {
		c.pause(5 * time.Millisecond)
		switch conn := c.connection; {
		case mayBeLate && c.oneIn(12):
			c.later(func() { request(conn) })
		case c.oneIn(12):
			request(conn)
			c.pause(100 * time.Millisecond)
		default:
			if r := request(conn); !slices.Contains([]int16{codeLoading, codeNotAvailable, codeNotCoordinator, codeConcurrent}, r.code) {
				return r
			}
		}
		c.with(func() { c.fixture.connection++ })
		c.connection = c.conn()
	}
}

func (c *instance) initialize(from producer) bool {
	r := c.call(from != noProducer, func(Connection) reply {
		if from == noProducer {
			c.with(func() { c.instances++ })
		}
		r := c.InitProducerID(c.t.Context(), &kmsg.InitProducerIDRequest{Version: 5, TransactionalID: new("x"), TransactionTimeoutMillis: 300,
			ProducerID: from.id, ProducerEpoch: from.epoch})
		return reply{r.ErrorCode, producer{r.ProducerID, r.ProducerEpoch}}
	})
	c.producer = r.producer
	return r.code == 0
}

func (c *instance) live() {
	c.connection = c.conn()
	alive := c.initialize(noProducer)
	for i := 0; alive && i < 12; i++ {
		t := &transaction{acknowledged: map[int32]bool{}, committed: map[int32]bool{}, aborted: map[int32]bool{}}
		c.with(func() { c.transactions = append(c.transactions, t) })
		first := int32(c.intN(3))
		written := c.write(t, first) && c.write(t, (first+1)%3)
		if c.oneIn(15) {
			c.pause(600 * time.Millisecond) // perhaps past the time-out
		}
		switch {
		case c.oneIn(30):
			t.told, alive = "abort", false // it crashes
		case !c.finish(t, written && !c.oneIn(4)):
			alive = c.initialize(c.producer)
		}
	}
}

// write adds a partition and appends a batch. A late add or batch of a producer that keeps its
// epoch can join its next transaction, as in Kafka, so only the others' are delayed.
func (c *instance) write(t *transaction, number int32) bool {
	from, raising := c.producer, c.version >= 5
	if !raising && c.call(false, func(conn Connection) reply {
		return reply{code: c.addFor(c.t.Context(), "x", from, []partition{{"t", number}}, conn)}
	}).code != 0 {
		return false
	}
	acknowledged := c.call(raising, func(Connection) reply {
		v := c.Verify(c.t.Context(), txnrpc.VerifyRequest{TransactionalID: "x", ProducerID: from.id, Epoch: from.epoch, Add: raising,
			Partitions: []txnrpc.Partition{{Topic: "t", TopicID: segment.TopicID{1}, Number: number}}})
		code := v.Codes[0]
		if code == 0 {
			c.pause(20 * time.Millisecond)
			c.with(func() { code = c.applyBatch(t, from, number, v.Stamp) })
		}
		return reply{code: code}
	}).code == 0
	t.acknowledged[number] = acknowledged
	return acknowledged
}

// finish ends the transaction, and notes what the producer is told.
func (c *instance) finish(t *transaction, result bool) bool {
	from := c.producer
	var before, after int
	c.with(func() { before = c.instances })
	r := c.call(true, func(conn Connection) reply {
		r := c.endOn(conn, c.version, "x", from, result)
		return reply{r.ErrorCode, producer{r.ProducerID, r.ProducerEpoch}}
	})
	c.with(func() { after = c.instances })
	switch {
	case result == abort:
		t.told = "abort"
	case r.code == 0:
		t.told = "commit"
	case after-before < 2: // the coordinator remembers the last commit of one fenced instance
		t.told = "failure"
	}
	if r.code == 0 {
		c.producer = r.producer
	}
	return r.code == 0
}
