package txnload

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/internal/checker"
)

const (
	// One response in dropOneIn is dropped.
	dropOneIn = 60
	// maxResponse bounds the size of a response.
	maxResponse = 16 << 20
	// leastBackoff and mostBackoff bound the pause before a retry, which doubles.
	leastBackoff, mostBackoff = 20 * time.Millisecond, 320 * time.Millisecond
)

var (
	// errNotSent says that a request has reached no broker.
	errNotSent = errors.New("not sent")
	// errNoResponse says that a request may have taken effect, or may still.
	errNoResponse = errors.New("no response")
)

// route names the broker that a request is for: a partition's leader, or a key's coordinator.
type route struct {
	partition checker.Partition
	key       string
	keyType   int8
}

func leaderOf(p checker.Partition) route { return route{partition: p} }
func groupCoordinator() route            { return route{key: Group} }
func coordinatorOf(id string) route      { return route{key: id, keyType: 1} }

// broker is where a route leads.
type broker struct {
	node    int32
	address string
}

// client sends one request at a time. It keeps a route until it fails, so that it meets deposed
// leaders and coordinators. One goroutine uses it.
type client struct {
	*Load
	rng    *rand.Rand
	conns  map[string]net.Conn // by address
	routes map[route]broker
}

func (l *Load) newClient() *client {
	return &client{
		Load: l, rng: rand.New(rand.NewPCG(l.config.Seed, uint64(l.clients.Add(1))<<32)),
		conns: map[string]net.Conn{}, routes: map[route]broker{},
	}
}

func (c *client) close() {
	for _, conn := range c.conns {
		_ = conn.Close()
	}
}

func (c *client) oneIn(n int) bool { return c.rng.IntN(n) == 0 }

// pause waits for d on average. It returns false if ctx has ended.
func (c *client) pause(ctx context.Context, d time.Duration) bool {
	return sleep(ctx, time.Duration(1+c.rng.Int64N(2*int64(d))))
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// retry repeats an attempt until it returns nil or an error that is not retriable, or ctx ends.
func retry(ctx context.Context, attempt func() error) error {
	for backoff := leastBackoff; ; backoff = min(2*backoff, mostBackoff) {
		if err := attempt(); !retriable(err) || !sleep(ctx, backoff) {
			return err
		}
	}
}

func retriable(err error) bool {
	return is(err, errNotSent, errNoResponse, kerr.ConcurrentTransactions) || kerr.IsRetriable(err)
}

func is(err error, targets ...error) bool {
	for _, target := range targets {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// call sends a request once. The error may be the first code in the response.
func (c *client) call(ctx context.Context, to route, req kmsg.Request) (kmsg.Response, error) {
	b, err := c.find(ctx, to)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", errNotSent, err)
	}
	resp, err := c.send(ctx, b.address, req)
	if err == nil && c.oneIn(dropOneIn) {
		c.disconnect(b.address)
		err = errNoResponse
	}
	if err == nil {
		err = kerr.ErrorForCode(firstCode(resp))
	}
	if err != nil && !is(err, kerr.ConcurrentTransactions, kerr.UnstableOffsetCommit) {
		delete(c.routes, to)
	}
	return resp, err
}

// hold takes the connection that a request would use, as if the request were delayed on it and the
// client had given it up. The returned function lets the request arrive.
func (c *client) hold(ctx context.Context, to route, req kmsg.Request) (release func()) {
	b, err := c.find(ctx, to)
	if err != nil {
		return nil
	}
	conn, err := c.connect(ctx, b.address)
	if err != nil {
		return nil
	}
	delete(c.conns, b.address)
	return func() {
		_, _ = c.exchange(ctx, conn, req) // nobody would read the response
		_ = conn.Close()
	}
}

func (c *client) send(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	conn, err := c.connect(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", errNotSent, err)
	}
	resp, err := c.exchange(ctx, conn, req)
	if err != nil {
		c.disconnect(address)
		return nil, fmt.Errorf("%w: %v", errNoResponse, err)
	}
	return resp, nil
}

func (c *client) disconnect(address string) {
	_ = c.conns[address].Close()
	delete(c.conns, address)
}

// connect returns the connection to a broker. Its first request makes sure that the broker has
// accepted it before any later one, and belongs to the cluster.
func (c *client) connect(ctx context.Context, address string) (net.Conn, error) {
	if conn := c.conns[address]; conn != nil {
		return conn, nil
	}
	dialing, cancel := context.WithTimeout(ctx, c.config.Patience)
	defer cancel()
	conn, err := c.config.Dial(dialing, address)
	if err != nil {
		return nil, err
	}
	resp, err := c.exchange(ctx, conn, metadataRequest())
	if err == nil {
		id := resp.(*kmsg.MetadataResponse).ClusterID
		if c.cluster.CompareAndSwap(nil, id); id == nil || *id != *c.cluster.Load() {
			err = fmt.Errorf("the broker at %s belongs to another cluster", address)
		}
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	c.conns[address] = conn
	return conn, nil
}

// exchange writes a request and reads its response.
func (c *client) exchange(ctx context.Context, conn net.Conn, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, c.config.Patience)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, 0)); err != nil {
		return nil, err
	}
	var prefix [4]byte
	if _, err := io.ReadFull(conn, prefix[:]); err != nil {
		return nil, err
	}
	size, header := binary.BigEndian.Uint32(prefix[:]), uint32(4) // the correlation id
	if req.IsFlexible() {
		header++ // no tagged fields
	}
	if size < header || size > maxResponse {
		c.unexpected(req, fmt.Errorf("a response of %d bytes", size))
		return nil, io.ErrUnexpectedEOF
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	err := resp.ReadFrom(frame[header:])
	if err != nil {
		c.unexpected(req, err)
	}
	return resp, err
}

// find returns where a route leads. If it does not know, it asks a random broker.
func (c *client) find(ctx context.Context, to route) (b broker, err error) {
	if b, ok := c.routes[to]; ok {
		return b, nil
	}
	seed := c.config.Seeds[c.rng.IntN(len(c.config.Seeds))]
	if to.key != "" {
		b, err = c.findCoordinator(ctx, seed, to)
	} else {
		b, err = c.findLeader(ctx, seed, to.partition)
	}
	if err == nil {
		c.routes[to] = b
	}
	return b, err
}

func brokerAt(node int32, host string, port int32) broker {
	return broker{node, net.JoinHostPort(host, strconv.Itoa(int(port)))}
}

func (c *client) findCoordinator(ctx context.Context, seed string, of route) (broker, error) {
	resp, err := c.send(ctx, seed, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: of.key, CoordinatorType: of.keyType})
	if err != nil {
		return broker{}, err
	}
	found := resp.(*kmsg.FindCoordinatorResponse)
	return brokerAt(found.NodeID, found.Host, found.Port), kerr.ErrorForCode(found.ErrorCode)
}

func (c *client) findLeader(ctx context.Context, seed string, of checker.Partition) (broker, error) {
	resp, err := c.send(ctx, seed, metadataRequest(kmsg.MetadataRequestTopic{Topic: &of.Topic}))
	if err != nil {
		return broker{}, err
	}
	metadata := resp.(*kmsg.MetadataResponse)
	for _, t := range metadata.Topics {
		for _, p := range t.Partitions {
			for _, b := range metadata.Brokers {
				if p.Partition == of.Number && p.Leader == b.NodeID {
					return brokerAt(b.NodeID, b.Host, b.Port), nil
				}
			}
		}
	}
	return broker{}, fmt.Errorf("%s has no leader", of)
}

func metadataRequest(topics ...kmsg.MetadataRequestTopic) kmsg.Request {
	return &kmsg.MetadataRequest{Version: 9, Topics: append([]kmsg.MetadataRequestTopic{}, topics...)} // nil would ask for all
}

// firstCode returns the error code of a response to a request for one partition or key.
func firstCode(resp kmsg.Response) int16 {
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.FetchResponse:
		if r.ErrorCode != 0 {
			return r.ErrorCode
		}
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.ListOffsetsResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.DeleteRecordsResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.OffsetFetchResponse:
		if r.ErrorCode != 0 {
			return r.ErrorCode
		}
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.AddPartitionsToTxnResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.TxnOffsetCommitResponse:
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.InitProducerIDResponse:
		return r.ErrorCode
	case *kmsg.AddOffsetsToTxnResponse:
		return r.ErrorCode
	case *kmsg.EndTxnResponse:
		return r.ErrorCode
	case *kmsg.ConsumerGroupHeartbeatResponse:
		return r.ErrorCode
	}
	panic(fmt.Sprintf("txnload: no error code is known in a %T", resp))
}
