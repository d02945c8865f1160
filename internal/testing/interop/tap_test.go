package interop

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/localcluster"
)

// tap stands at a broker's advertised address and records all that passes.
type tap struct {
	mu    sync.Mutex
	calls []*call
}

// call is one connection.
type call struct {
	ended             chan struct{}
	requests, answers bytes.Buffer // valid once ended
}

// tapped starts a single broker behind a tap.
func tapped(t *testing.T, config localcluster.Config) (*stage, *tap) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	config.Ports, config.Args = freePorts(t, 1), []string{"--advertise", listener.Addr().String()}
	w := &tap{}
	var passing sync.WaitGroup
	passing.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			c := &call{ended: make(chan struct{})}
			w.mu.Lock()
			w.calls = append(w.calls, c)
			w.mu.Unlock()
			passing.Go(func() { c.pass(client, config.Ports[0].Kafka) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		passing.Wait()
	})
	s := newStage(t, config)
	s.brokers = listener.Addr().String()
	return s, w
}

func (c *call) pass(client net.Conn, port int) {
	defer close(c.ended)
	broker, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		client.Close()
		return
	}
	relay := func(to, from net.Conn, kept io.Writer) {
		_, _ = io.Copy(to, io.TeeReader(from, kept)) // either side may hang up as it likes
		to.Close()
	}
	var both sync.WaitGroup
	both.Go(func() { relay(broker, client, &c.requests) })
	relay(client, broker, &c.answers)
	both.Wait()
}

func (w *tap) take() (calls []*call) {
	w.mu.Lock()
	defer w.mu.Unlock()
	calls, w.calls = w.calls, nil
	return calls
}

// fetched is a batch as a client got it.
type fetched struct {
	software string // what the client had called itself on that connection
	bytes    []byte
}

func (f fetched) codec() codec { return codecs[f.bytes[22]&7] }

// during gives the batches that were fetched by a client that starts and ends within
// consume. It ends the witness, whose connections would never.
func (w *tap) during(t *testing.T, s *stage, consume func()) (all []fetched) {
	t.Helper()
	s.client.Close()
	w.take()
	consume()
	for _, c := range w.take() {
		<-c.ended
		all = append(all, c.batches(t)...)
	}
	if len(all) == 0 {
		t.Fatal("no batch has passed the tap")
	}
	return all
}

func (c *call) batches(t *testing.T) (all []fetched) {
	software := ""
	requests := split(c.requests.Bytes(), 0)
	for i, frame := range split(c.answers.Bytes(), 0) {
		asked, answered := kbin.Reader{Src: requests[i][4:]}, kbin.Reader{Src: frame[8:]}
		request := kmsg.RequestForKey(asked.Int16())
		request.SetVersion(asked.Int16())
		switch request := request.(type) {
		case *kmsg.ApiVersionsRequest:
			if request.IsFlexible() {
				asked.Int32()          // correlation id
				asked.NullableString() // client id
				kmsg.SkipTags(&asked)
				software = asked.CompactString()
			}
		case *kmsg.FetchRequest:
			if request.IsFlexible() {
				kmsg.SkipTags(&answered)
			}
			answer := kmsg.FetchResponse{Version: request.Version}
			check(t, answer.ReadFrom(answered.Src))
			for _, topic := range answer.Topics {
				for _, p := range topic.Partitions {
					for _, batch := range split(p.RecordBatches, 8) {
						all = append(all, fetched{software, batch})
					}
				}
			}
		}
	}
	return all
}

// split gives the whole pieces of a stream, each of which has the length of its rest
// at that position.
func split(stream []byte, at int) (pieces [][]byte) {
	for len(stream) >= at+4 {
		size := at + 4 + int(binary.BigEndian.Uint32(stream[at:]))
		if size > len(stream) {
			break
		}
		pieces, stream = append(pieces, stream[:size]), stream[size:]
	}
	return pieces
}
