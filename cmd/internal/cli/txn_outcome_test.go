package cli

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server"
)

// gatedBroker is a broker behind a proxy that can hold requests back. It has the topic t.
type gatedBroker struct {
	ownBroker
	gate *atomic.Pointer[gate]
}

// gate holds back the requests with one key.
type gate struct {
	key             kmsg.Key
	reached, opened context.Context
	reach, open     func()
}

func startGatedBroker(t *testing.T) gatedBroker {
	t.Helper()
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { proxy.Close() })
	broker := testbroker.Start(t, map[string]string{"transaction.state.log.num.partitions": "1"},
		func(c *server.Config) { c.Advertise = proxy.Addr().String() })
	b := gatedBroker{ownBroker{t: t, address: proxy.Addr().String()}, new(atomic.Pointer[gate])}
	var connections atomic.Int32
	go func() {
		for conn, err := proxy.Accept(); err == nil; conn, err = proxy.Accept() {
			connections.Add(1)
			go func() {
				defer connections.Add(-1)
				b.forward(conn, broker.KafkaAddr())
			}()
		}
	}()
	// After a second signal Main returns and its command goes on. Without the broker that would take
	// seconds more, and could outlast the last test.
	t.Cleanup(func() { clitest.PollUntil(t, func() bool { return connections.Load() == 0 }) })
	b.want("", "topic create t", app.ExitOK)
	return b
}

func (b gatedBroker) forward(from net.Conn, address string) {
	defer from.Close()
	to, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer to.Close()
	go func() {
		io.Copy(from, to)
		from.Close()
	}()
	for head := make([]byte, 6); ; { // the size and the key
		if _, err := io.ReadFull(from, head); err != nil {
			return
		}
		if g := b.gate.Load(); g != nil && g.key == kmsg.Key(binary.BigEndian.Uint16(head[4:])) &&
			(g.key != kmsg.Produce || binary.BigEndian.Uint32(head) > segment.HeaderSize) { // an empty one only checks the connection
			g.reach()
			<-g.opened.Done()
		}
		to.Write(head)
		io.CopyN(to, from, int64(binary.BigEndian.Uint32(head))-2)
	}
}

func (b gatedBroker) hold(key kmsg.Key) *gate {
	g := &gate{key: key}
	g.reached, g.reach = context.WithTimeout(b.t.Context(), time.Minute)
	g.opened, g.open = context.WithCancel(b.t.Context())
	b.gate.Store(g)
	return g
}

// signaled is a command that gets the signals that it has asked for.
type signaled struct {
	mu       sync.Mutex
	channels map[os.Signal]chan<- os.Signal
	in       *io.PipeWriter
	err      clitest.SafeBuffer
	ended    chan struct{}
	code     int
}

// produceOne starts a transaction that has one record and waits for more.
func (b gatedBroker) produceOne(out io.Writer, flags string) *signaled {
	reader, writer := io.Pipe()
	c := &signaled{channels: map[os.Signal]chan<- os.Signal{}, in: writer, ended: make(chan struct{})}
	notify := func(to chan<- os.Signal, signals ...os.Signal) {
		c.mu.Lock()
		defer c.mu.Unlock()
		for _, s := range signals {
			c.channels[s] = to
		}
	}
	go func() {
		defer close(c.ended)
		defer reader.Close()
		c.code = Main(strings.Fields("produce t --transactional-id job --transaction-timeout 10m "+flags),
			app.Environment{Context: b.t.Context(), In: reader, Out: out, Err: &c.err, Environ: b.environ(), Now: time.Now, Notify: notify})
	}()
	fmt.Fprintln(writer, "one")
	b.t.Cleanup(func() { writer.Close() })
	return c
}

func (c *signaled) send(s os.Signal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case c.channels[s] <- s:
	default:
	}
}

// wait returns the outcome, and sends these signals until there is one.
func (c *signaled) wait(t *testing.T, signals ...os.Signal) outcome {
	t.Helper()
	clitest.PollUntil(t, func() bool {
		for _, s := range signals {
			c.send(s)
		}
		select {
		case <-c.ended:
			return true
		default:
			return false
		}
	})
	return outcome{code: c.code, err: c.err.String()}
}

// committing returns a command whose commit waits at the gate.
func (b gatedBroker) committing(flags string) (*signaled, *gate) {
	g, c := b.hold(kmsg.EndTxn), b.produceOne(io.Discard, flags)
	c.in.Close()
	select {
	case <-g.reached.Done():
	case <-c.ended:
	}
	return c, g
}

func (b gatedBroker) awaitState(state string) {
	b.t.Helper()
	clitest.PollUntil(b.t, func() bool { return strings.Contains(b.run("", "txn describe job").out, state) })
}

var outcomeUnknown = []string{"1 record: outcome unknown\n", "millrace txn describe job"}

func TestSignalDuringACommitThatSucceeds(t *testing.T) {
	t.Parallel()
	b := startGatedBroker(t)
	c, g := b.committing("")
	c.send(os.Interrupt)
	g.open()
	wantOutcome(t, c.wait(t), app.ExitOK, "produced 1 record in one transaction")
	b.wantExactly("consume t -e", "one\n", "")
}

func TestSignalDuringACommitWithoutResponse(t *testing.T) {
	t.Parallel()
	b := startGatedBroker(t)
	c, _ := b.committing("")
	c.send(os.Interrupt)
	wantOutcome(t, c.wait(t), app.ExitUnreachable, outcomeUnknown...)
}

func TestSecondSignalDuringACommit(t *testing.T) {
	t.Parallel()
	b := startGatedBroker(t)
	c, g := b.committing("")
	wantOutcome(t, c.wait(t, os.Interrupt), app.ExitUnreachable, outcomeUnknown...)
	g.open()
	b.awaitState("Complete")
}

func TestSecondSignalDuringAnAbort(t *testing.T) {
	t.Parallel()
	b := startGatedBroker(t)
	b.hold(kmsg.EndTxn)
	c := b.produceOne(io.Discard, "")
	b.awaitState("Ongoing")
	wantOutcome(t, c.wait(t, os.Interrupt), app.ExitInterrupted, "produced 0 records", "millrace txn abort job")
}

func TestTimeoutBoundsTheCommit(t *testing.T) {
	t.Parallel()
	b := startGatedBroker(t)
	for timeout := time.Second; timeout < time.Minute; timeout *= 2 { // a slow machine may not get to the commit
		c, g := b.committing("--timeout " + timeout.String())
		ended := c.wait(t)
		if g.reached.Err() == nil || strings.Contains(ended.err, "no acknowledgement came in time") { // the gate holds an abort too
			continue
		}
		// Without the bound, the connection's own timeout would be the reason.
		wantOutcome(t, ended, app.ExitUnreachable, append([]string{"no response in time"}, outcomeUnknown...)...)
		if o := b.run("", "txn describe job"); !strings.Contains(o.out, "Abort") && !strings.Contains(o.out, "Ongoing") {
			t.Errorf("the state does not tell the outcome:\n%s%s", o.out, o.err)
		}
		return
	}
	t.Error("no commit was sent")
}

func TestOutputFailsAfterTheCommit(t *testing.T) {
	t.Parallel()
	b := startGatedBroker(t)
	gone, out := io.Pipe()
	gone.Close()
	c := b.produceOne(out, "-o text")
	c.in.Close()
	wantOutcome(t, c.wait(t), app.ExitOK, "produced 1 record in one transaction", "the output of -o is incomplete")
	b.wantExactly("consume t -e", "one\n", "")
}

func TestHangupAborts(t *testing.T) {
	// Under nohup the command would not ask for the signal, unless it is handled here.
	handled := make(chan os.Signal, 1)
	signal.Notify(handled, syscall.SIGHUP)
	defer signal.Stop(handled)
	b := startGatedBroker(t)
	c := b.produceOne(io.Discard, "")
	b.awaitState("Ongoing")
	wantOutcome(t, c.wait(t, syscall.SIGHUP), app.ExitHangup, "the transaction was aborted")
	b.want("", "txn describe job", app.ExitOK, "CompleteAbort")
}

func TestAbortLosesToACommit(t *testing.T) {
	t.Parallel()
	b := startGatedBroker(t)
	producer := b.leaveOpen("t", 0, "--transactional-id till")
	g := b.hold(kmsg.InitProducerID)
	abort := b.start("txn abort till -y")
	<-g.reached.Done()
	producer.in.Close()
	wantOutcome(t, producer.wait(), app.ExitOK)
	g.open()
	o := abort.wait()
	if wantOutcome(t, o, app.ExitError, `"till" was committed`); o.out != "" {
		t.Errorf("printed %s", o.out)
	}
	b.wantExactly("consume t -e", "open\n", "")
}

func TestLastRecordsAmongTransactions(t *testing.T) {
	t.Parallel()
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create t", app.ExitOK)
	b.want("a\n", "produce t", app.ExitOK)
	b.want("b\nc\n", "produce t --transactional", app.ExitOK)
	b.want("d\n", "produce t --transactional", app.ExitOK)
	b.wantExactly("consume t -e -o -1", "d\n", "")
	b.want(strings.Repeat(`{"value":"x"}`+"\n", 40)+"{\n", "produce t --transactional -f json", app.ExitError)
	all := []string{"a\n", "b\n", "c\n", "d\n"}
	for _, n := range []int{0, 1, 2, 3, 4, 5, 100} {
		first := max(len(all)-n, 0)
		b.wantExactly(fmt.Sprintf("consume t -e -o -%d", n), strings.Join(all[first:], ""), "")
		b.wantExactly(fmt.Sprintf("consume t -o :-%d", n), strings.Join(all[:first], ""), "")
	}
	b.wantExactly("consume t -e -o -41 --read-uncommitted", "d\n"+strings.Repeat("x\n", 40), "")
}
