package client_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
)

var errChangedMind = errors.New("changed my mind")

func transactor(t *testing.T, c *client.Client, id string, options ...client.TransactorOption) *client.Transactor {
	t.Helper()
	tr, err := c.Transactor(limited(t), id, options...)
	if err != nil {
		t.Fatal(err)
	}
	return tr
}

// sending is a transaction's function that produces a value, and then returns result.
func sending(c *client.Client, topic, value string, result error) func(context.Context) error {
	return func(ctx context.Context) error {
		return errors.Join(c.Produce(ctx, &client.Record{Topic: topic, Value: []byte(value)}), result)
	}
}

func mustTransact(t *testing.T, tr *client.Transactor, fn func(context.Context) error) {
	t.Helper()
	if err := tr.Transact(limited(t), fn); err != nil {
		t.Fatal(err)
	}
}

// leaveOpen produces a value in a transaction that stays open until end is called.
func leaveOpen(t *testing.T, c *client.Client, id, topic, value string, options ...client.TransactorOption) (end func(result error) error) {
	t.Helper()
	tr, sent, results, outcome := transactor(t, c, id, options...), make(chan error, 2), make(chan error, 1), make(chan error, 1)
	ctx := limited(t)
	go func() {
		err := tr.Transact(ctx, func(inside context.Context) error {
			sent <- sending(c, topic, value, nil)(inside)
			select {
			case err := <-results:
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		sent <- err
		outcome <- err
	}()
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
	return func(result error) error { results <- result; return <-outcome }
}

func wantOutcome(t *testing.T, err, want error) {
	t.Helper()
	for _, outcome := range []error{client.ErrAborted, client.ErrFenced, client.ErrOutcomeUnknown} {
		if errors.Is(err, outcome) != (outcome == want) {
			t.Fatalf("error is %v, want one that matches only %v", err, want)
		}
	}
}

func readAll(t *testing.T, c *client.Client, topic string, options ...client.SubscribeOption) []string {
	t.Helper()
	return values(t, subscribe(t, c, append(options, client.Topics(topic), client.Until(client.End()))...))
}

// awaitEnd waits until the last stable offset of partition 0 is this one.
func awaitEnd(t *testing.T, c *client.Client, topic string, want int64) {
	t.Helper()
	waitUntil(t, fmt.Sprint("the end is ", want), func() bool {
		ends, _ := c.Offsets(limited(t), topic, client.End())
		return ends[0] == want
	})
}

// wire changes what passes between a client and its brokers.
type wire struct {
	// lose, if set, is asked about each request. It may lose the request or its response, which
	// closes the connection.
	lose func(kmsg.Key) (request, response bool)
	// rewrite, if set, may change the bytes of a response.
	rewrite func(kmsg.Key, []byte)
	// rewriteRequest, if set, may change the bytes of a request.
	rewriteRequest func(kmsg.Key, []byte)
}

func (w wire) option() client.Option {
	return client.WithKgo(kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &wireConn{Conn: conn, wire: w}, nil
	}))
}

type wireConn struct {
	net.Conn
	wire
	key  atomic.Int32 // of the last request
	deaf atomic.Bool

	received  []byte // not yet rewritten
	rewritten []byte // not yet read
}

func (c *wireConn) Write(p []byte) (int, error) {
	key := kmsg.Key(binary.BigEndian.Uint16(p[4:]))
	if c.key.Store(int32(key)); c.lose != nil {
		if request, response := c.lose(key); request {
			c.Close()
		} else if response {
			c.deaf.Store(true)
		}
	}
	if c.rewriteRequest != nil {
		c.rewriteRequest(key, p)
	}
	return c.Conn.Write(p)
}

func (c *wireConn) Read(p []byte) (int, error) {
	if c.rewrite == nil {
		return c.receive(p)
	}

	// One read may bring two responses, or half of one, and rewrite must get each whole and alone.
	for len(c.rewritten) == 0 {
		if size, isWhole := firstResponse(c.received); isWhole {
			c.rewritten, c.received = c.received[:size], c.received[size:]
			c.rewrite(kmsg.Key(c.key.Load()), c.rewritten)
			break
		}

		n, err := c.receive(p)
		c.received = append(c.received, p[:n]...)
		if err != nil {
			return 0, err
		}
	}

	n := copy(p, c.rewritten)
	c.rewritten = c.rewritten[n:]
	return n, nil
}

// firstResponse returns the size of the response at the start of some bytes, and whether they have all of it.
func firstResponse(received []byte) (size int, isWhole bool) {
	const sizeBytes = 4
	if len(received) < sizeBytes {
		return 0, false
	}

	size = sizeBytes + int(binary.BigEndian.Uint32(received))
	return size, size <= len(received)
}

// receive reads what the broker has sent, unless that is to be lost.
func (c *wireConn) receive(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.deaf.Load() {
		c.Close()
		return c.Conn.Read(p)
	}
	return n, err
}

func TestTransactCommitsOrAborts(t *testing.T) {
	t.Parallel()
	var w warnings
	c := open(t, w.option())
	typed, topic := invoices(t, c), limitedTopic(t, c, 2000)
	tr := transactor(t, c, topic)
	after := func(f func(context.Context)) func(context.Context) error {
		return func(ctx context.Context) error {
			defer f(ctx)
			return sending(c, topic, "aborted", nil)(ctx)
		}
	}
	other := open(t)
	canceled, cancel := context.WithCancel(limited(t))
	for name, test := range map[string]struct {
		fn    func(context.Context) error
		cause string
	}{
		"error":         {sending(c, topic, "aborted", errChangedMind), "changed my mind"},
		"missing topic": {after(func(ctx context.Context) { c.ProduceAsync(ctx, &client.Record{Topic: topic + "-not"}, nil) }), "does not exist"},
		"too large":     {after(func(ctx context.Context) { c.Produce(ctx, &client.Record{Topic: topic, Value: noise(3000)}) }), "max.message.bytes"},
		"not encoded":   {after(func(ctx context.Context) { typed.SendAsync(ctx, invoice{Total: math.NaN()}, nil) }), "encode"},
		"other client":  {after(func(ctx context.Context) { other.Produce(ctx, &client.Record{Topic: topic}) }), "another Client"},
		"nested":        {func(ctx context.Context) error { return tr.Transact(ctx, sending(c, topic, "aborted", nil)) }, "do not nest"},
	} {
		err := tr.Transact(limited(t), test.fn)
		wantOutcome(t, err, client.ErrAborted)
		if wantErrorWith(t, err, test.cause); client.Retryable(err) {
			t.Errorf("%s counts as retryable: %v", name, err)
		}
	}
	wantOutcome(t, tr.Transact(canceled, after(func(context.Context) { cancel() })), client.ErrAborted)
	func() {
		defer func() {
			if recover() != errChangedMind {
				t.Error("the panic did not pass")
			}
		}()
		tr.Transact(limited(t), after(func(context.Context) { panic(errChangedMind) }))
	}()

	var ended context.Context
	mustTransact(t, tr, func(ctx context.Context) error {
		ended = ctx
		typed.SendAsync(ctx, invoice{"ann", 1}, nil)
		return sending(c, topic, "committed", nil)(ctx)
	})
	wantErrorWith(t, sending(c, topic, "late", nil)(context.WithoutCancel(ended)), "has returned")
	wantLines(t, readAll(t, c, topic), "committed")
	wantLines(t, stored(t, c, typed.Name()), `ann={"customer":"ann","total":1}`)
	if all := readAll(t, c, topic, client.ReadUncommitted()); len(all) != 8 {
		t.Errorf("uncommitted, it has %q", all)
	}
	tr.Close()
	if err := tr.Transact(limited(t), sending(c, topic, "closed", nil)); !errors.Is(err, client.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestConcurrentTransactionsTakeTurns(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic := newTopic(t, c, 1)
	tr := transactor(t, c, topic)
	var all sync.WaitGroup
	for i := range 6 {
		all.Go(func() {
			tr.Transact(limited(t), func(ctx context.Context) error {
				var senders sync.WaitGroup
				for range 2 {
					senders.Go(func() { sending(c, topic, fmt.Sprint(i), nil)(ctx) })
				}
				senders.Wait()
				return []error{nil, errChangedMind}[i%2]
			})
		})
	}
	all.Wait()
	got := readAll(t, c, topic)
	if len(got) != 6 {
		t.Fatalf("read %q", got)
	}
	wantLines(t, slices.Sorted(slices.Values(slices.Compact(got))), "0", "2", "4")
}

// TestFenced: the old holder of an id must not take it back by recovering from its error.
func TestFenced(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic := newTopic(t, c, 1)
	idle := transactor(t, c, topic)
	end := leaveOpen(t, c, topic, topic, "old")
	successor := transactor(t, c, topic)
	wantOutcome(t, end(nil), client.ErrFenced)
	for range 2 {
		wantOutcome(t, idle.Transact(limited(t), sending(c, topic, "older", nil)), client.ErrFenced)
	}
	mustTransact(t, successor, sending(c, topic, "new", nil))
	wantLines(t, readAll(t, c, topic), "new")
}

func TestTimeoutIsNotFencing(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic := newTopic(t, c, 1)
	tr := transactor(t, c, topic, client.TransactionTimeout(time.Second))
	untilDone := func(fn func(context.Context) error, done func() bool) {
		for ctx := limited(t); !done(); {
			if err := tr.Transact(ctx, fn); err != nil {
				if wantOutcome(t, err, client.ErrAborted); !client.Retryable(err) || ctx.Err() != nil {
					t.Fatal(err)
				}
			}
		}
	}
	timedOut := false
	untilDone(func(ctx context.Context) error {
		err := sending(c, topic, "slow", nil)(ctx)
		if timedOut = err == nil; timedOut {
			waitUntil(t, "the coordinator aborts", func() bool {
				found, _ := c.Admin().Transactions(limited(t), topic)
				return len(found) == 1 && found[0].State == "CompleteAbort"
			})
		}
		return err
	}, func() bool { return timedOut })
	untilDone(sending(c, topic, "quick", nil), func() bool { return len(readAll(t, c, topic)) > 0 })
	wantLines(t, readAll(t, c, topic), "quick")

	_, err := c.Transactor(limited(t), topic, client.TransactionTimeout(24*time.Hour))
	wantErrorWith(t, err, "INVALID_TRANSACTION_TIMEOUT")
	_, err = c.Transactor(limited(t), "", client.TransactionTimeout(30))
	wantErrorWith(t, err, "id is empty", "nanoseconds")
}

func TestCommitWithoutResponse(t *testing.T) {
	t.Parallel()
	var request, response atomic.Bool
	var giveUp atomic.Pointer[context.CancelFunc]
	c := open(t, wire{lose: func(key kmsg.Key) (bool, bool) {
		if key != kmsg.EndTxn || !request.Load() && !response.Load() {
			return false, false
		}

		// The commit is sent again for as long as its caller waits.
		(*giveUp.Load())()
		return request.Load(), response.Load()
	}}.option())
	topic := newTopic(t, c, 1)
	tr := transactor(t, c, topic)
	for value, lost := range map[string]*atomic.Bool{"request lost": &request, "response lost": &response} {
		ctx, cancel := context.WithCancel(limited(t))
		giveUp.Store(&cancel)
		lost.Store(true)
		err := tr.Transact(ctx, sending(c, topic, value, nil))
		if wantOutcome(t, err, client.ErrOutcomeUnknown); client.Retryable(err) {
			t.Errorf("retryable: %v", err)
		}
		lost.Store(false)
	}
	mustTransact(t, tr, sending(c, topic, "next", nil))
	wantLines(t, readAll(t, c, topic), "response lost", "next")
}

func TestOffsetsInATransaction(t *testing.T) {
	t.Parallel()
	c := open(t, quickGroups)
	in, out := newTopic(t, c, 1), newTopic(t, c, 1)
	numbers(t, c, in, 4)
	tr := transactor(t, c, in)
	sub := subscribe(t, c, client.Topics(in), client.Group(in), client.CommitManually(), client.Until(client.End()))
	for r, err := range sub.Records(limited(t)) {
		if err != nil {
			t.Fatal(err)
		}
		for _, result := range []error{errChangedMind, nil} {
			err := tr.Transact(limited(t), func(ctx context.Context) error {
				if r.Offset%2 == 1 { // the others have only offsets
					c.ProduceAsync(ctx, &client.Record{Topic: out, Value: r.Value}, func(*client.Record, error) {})
				}
				return errors.Join(sub.Commit(ctx, r), result)
			})
			want := r.Offset
			if result == nil {
				want++
			}
			offsets, _ := c.Admin().Committed(limited(t), in)
			if !errors.Is(err, result) || offsets[in][0] != want {
				t.Fatalf("offset %d, result %v: committed %v: %v", r.Offset, result, offsets, err)
			}
		}
	}
	wantLines(t, readAll(t, c, out), "1", "3")

	automatic := subscribe(t, c, client.Topics(in), client.Group(out))
	wantErrorWith(t, tr.Transact(limited(t), func(ctx context.Context) error { return automatic.Commit(ctx) }), "needs CommitManually")
}

// TestOffsetsOfARemovedMember: neither while it is out, nor once it has the partition again.
func TestOffsetsOfARemovedMember(t *testing.T) {
	t.Parallel()
	var w warnings
	c := open(t, quickGroups, w.option())
	topic := newTopic(t, c, 1)
	numbers(t, c, topic, 1)
	tr := transactor(t, c, topic)
	sub := subscribe(t, c, client.Topics(topic), client.Group(topic), client.CommitManually())
	var first *client.Record
	for r, err := range sub.Records(limited(t)) {
		if err != nil {
			t.Fatal(err)
		}
		if first == nil {
			first = r
			expel(t, c, topic)
		}
		err := tr.Transact(limited(t), func(ctx context.Context) error { return sub.Commit(ctx, first) })
		if wantOutcome(t, err, client.ErrAborted); !errors.Is(err, client.ErrLostPartitions) {
			t.Fatal(err)
		}
		if r != first {
			mustTransact(t, tr, func(ctx context.Context) error { return sub.Commit(ctx, r) })
			break
		}
	}
}

// TestEndIsTheLastStableOffset has an aborted record at the end, whose marker lies behind an open
// transaction: no record tells a reader that it has arrived.
func TestEndIsTheLastStableOffset(t *testing.T) {
	t.Parallel()
	c := open(t, quickGroups)
	topic := newTopic(t, c, 1)
	mustTransact(t, transactor(t, c, topic+"-a"), sending(c, topic, "committed", nil)) // 0, and its marker
	awaitEnd(t, c, topic, 2)
	abort := leaveOpen(t, c, topic+"-b", topic, "aborted") // 2
	commit := leaveOpen(t, c, topic+"-c", topic, "open")   // 3
	wantOutcome(t, abort(errChangedMind), client.ErrAborted)
	awaitEnd(t, c, topic, 3)

	wantLines(t, readAll(t, c, topic, client.ReadUncommitted()), "committed", "aborted", "open")
	wantLines(t, readAll(t, c, topic, client.Group(topic)), "committed")
	wantLines(t, values(t, subscribe(t, c, client.Topics(topic), client.Until(client.At(100)))), "committed")
	handled := 0
	err := c.Run(limited(t), func(context.Context, *client.Record) error { handled++; return nil }, client.Topics(topic), client.Until(client.End()))
	if at := committed(t, c, topic, topic, 0); err != nil || handled != 1 || at != 3 {
		t.Errorf("handled %d, committed %d: %v", handled, at, err)
	}
	for from, want := range map[int64]int64{0: 3, 1: 0} {
		if lag := lagOf(t, c, groupAt(t, c, topic, from)); lag.Records != want || lag.Partitions[0].End != 3 {
			t.Errorf("from %d: %+v", from, lag)
		}
	}
	for to, want := range map[client.Position]int64{client.End(): 3, client.At(4): 4} {
		if plan, err := c.Admin().PlanSeek(limited(t), topic, to); err != nil || plan.Moves[0].To != want {
			t.Errorf("seek to %v: %+v, %v", to, plan, err)
		}
	}

	// A member that starts at the end gets the open transaction, and commits its marker too.
	sub := subscribe(t, c, client.Topics(topic), client.Group(topic+"-end"), client.From(client.End()), client.CommitEvery(100*time.Millisecond))
	if err := commit(nil); err != nil {
		t.Fatal(err)
	}
	read := make(chan string, 2)
	go func() {
		for r := range sub.Records(t.Context()) {
			if r != nil {
				read <- fmt.Sprint(string(r.Value), " ", sub.Buffered())
			}
		}
	}()
	waitUntil(t, "the marker is committed", func() bool { return groupOffset(t, c, topic+"-end") == 6 })
	wantLines(t, []string{<-read}, "open 0")
}

func TestTransactionAdmin(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic := newTopic(t, c, 1)
	admin, only := c.Admin(), client.TopicPartitions{Topic: topic}
	end := leaveOpen(t, c, topic, topic, "open")
	all, err := admin.Transactions(limited(t))
	i := slices.IndexFunc(all, func(info client.TransactionInfo) bool { return info.ID == topic })
	if err != nil || i < 0 || all[i].State != "Ongoing" || all[i].Started.IsZero() || all[i].Timeout != time.Minute || all[i].Partitions[0].Topic != topic {
		t.Fatalf("%+v, %v", all, err)
	}
	if producers, err := admin.Producers(limited(t), only); len(producers) != 1 || producers[0].ID != all[i].ProducerID || producers[0].TransactionStart != 0 {
		t.Errorf("%+v, %v", producers, err)
	}
	wantErrorWith(t, admin.AbortHanging(limited(t), topic, 0, 0), "not hanging")
	for _, err := range []error{admin.AbortHanging(limited(t), topic, 0, 7), admin.AbortTransaction(limited(t), topic+"-not")} {
		if !errors.Is(err, client.ErrUnknownTransaction) {
			t.Errorf("error is %v", err)
		}
	}
	if err := admin.AbortHanging(limited(t), topic, 1, 0); !errors.Is(err, client.ErrUnknownTopic) {
		t.Errorf("error is %v", err)
	}
	if err := admin.AbortTransaction(limited(t), topic); err != nil {
		t.Fatal(err)
	}
	wantOutcome(t, end(nil), client.ErrFenced)
	awaitEnd(t, c, topic, 2)

	// To this client, the coordinators seem to have no open transaction.
	misled := open(t, wire{rewrite: func(key kmsg.Key, response []byte) {
		if key == kmsg.DescribeTransactions {
			copy(response, bytes.ReplaceAll(response, []byte("Ongoing"), []byte("Unknown")))
		}
	}}.option()).Admin()
	leaveOpen(t, c, topic, topic, "hanging")
	waitUntil(t, "it seems to hang", func() bool {
		hanging, _ := misled.HangingTransactions(limited(t), only)
		return len(hanging) == 1 && hanging[0].TransactionStart == 2 && misled.AbortHanging(limited(t), topic, 0, 2) == nil
	})
	awaitEnd(t, c, topic, 4)
	wantLines(t, readAll(t, c, topic))
}

// TestClusterWithoutTheRequests hides them in what the cluster advertises.
func TestClusterWithoutTheRequests(t *testing.T) {
	t.Parallel()
	c := open(t, wire{rewrite: func(key kmsg.Key, response []byte) {
		for _, hidden := range []kmsg.Key{kmsg.EndTxn, kmsg.DescribeTransactions, kmsg.ConsumerGroupHeartbeat} {
			if key == kmsg.ApiVersions { // an entry is the key, and the versions from 0 to less than 256
				copy(response, bytes.ReplaceAll(response, []byte{0, 0, byte(hidden), 0, 0, 0}, []byte{0, 100, byte(hidden), 0, 0, 0}))
			}
		}
	}}.option())
	topic := newTopic(t, c, 1)
	_, transactor := c.Transactor(limited(t), topic)
	_, listing := c.Admin().Transactions(limited(t))
	_, subscription := c.Subscribe(limited(t), client.Topics(topic), client.Group(topic), client.ConsumerProtocol())
	run := c.Run(limited(t), copying(c, topic), client.Topics(topic), client.Group(topic), client.ExactlyOnce())
	for _, err := range []error{transactor, listing, subscription, run} {
		if wantErrorWith(t, err, "the cluster has no "); !errors.Is(err, errors.ErrUnsupported) {
			t.Errorf("error is %v", err)
		}
	}
}

func TestTransactCommitsNothingForARecreatedTopic(t *testing.T) {
	t.Parallel()
	c := open(t)
	topic := newTopic(t, c, 1)
	keyed(t, c, topic, "a")
	tr, sub := transactor(t, c, topic), subscribe(t, c, client.Topics(topic), client.Group(topic), client.CommitManually())
	var err error
	for r := range sub.Records(limited(t)) {
		recreate(t, topic, 1)
		err = tr.Transact(limited(t), func(ctx context.Context) error { return sub.Commit(ctx, r) })
		break
	}
	if at := committed(t, c, topic, topic, 0); !errors.Is(err, client.ErrAborted) || at >= 0 {
		t.Errorf("committed %d: %v", at, err)
	}
}
