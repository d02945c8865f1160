// Package rawclient speaks the Kafka protocol for packages txnload, queueload and keyedload. A
// client library would choose the versions, hide which attempt an error belongs to, and never send
// a late request. A client now and then drops a response, as if the connection had broken.
package rawclient

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/checker"
	"github.com/millrace/millrace/internal/testing/durability"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	// PollInterval is the pause between two looks at a condition.
	PollInterval = 20 * time.Millisecond
	// One response in dropOneIn is dropped.
	dropOneIn = 60
	// maxResponse bounds the size of a response.
	maxResponse = 16 << 20
	// leastBackoff and mostBackoff bound the pause before a retry, which doubles.
	leastBackoff, mostBackoff = 20 * time.Millisecond, 320 * time.Millisecond
)

var (
	// ErrNotSent says that a request has reached no broker.
	ErrNotSent = errors.New("not sent")
	// ErrNoResponse says that a request may have taken effect, or may still.
	ErrNoResponse = errors.New("no response")
)

// Route names the broker that a request is for.
type Route struct {
	partition checker.Partition
	key       string
	keyType   int8
	address   string
}

// LeaderOf leads to a partition's leader.
func LeaderOf(p checker.Partition) Route { return Route{partition: p} }

// GroupCoordinator leads to a group's coordinator.
func GroupCoordinator(group string) Route { return Route{key: group} }

// CoordinatorOf leads to the coordinator of a transactional id.
func CoordinatorOf(id string) Route { return Route{key: id, keyType: 1} }

// At leads to the broker with an address.
func At(address string) Route { return Route{address: address} }

// broker is where a route leads.
type broker struct {
	node    int32
	address string
	term    int32 // of a leader
}

// Cluster is what the clients of one load share.
type Cluster struct {
	// Seeds are the Kafka addresses of the brokers.
	Seeds []string
	// Dial connects to a broker. The default is TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
	// Seed decides what the clients do.
	Seed uint64
	// Patience is how long a client waits for a response.
	Patience time.Duration
	// Faults gets the errors that no client should get.
	Faults *durability.Faults

	clients atomic.Int64
	id      atomic.Pointer[string] // as the first broker reported it
}

func (c *Cluster) dial(ctx context.Context, address string) (net.Conn, error) {
	if c.Dial != nil {
		return c.Dial(ctx, address)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// Client sends one request at a time. It keeps a route until it fails, so that it meets deposed
// leaders and coordinators. One goroutine uses it.
type Client struct {
	// Rand is for all choices of that goroutine.
	Rand *rand.Rand

	cluster *Cluster
	conns   map[string]net.Conn // by address
	routes  map[Route]broker
}

// NewClient returns a client, which the caller must disconnect.
func (c *Cluster) NewClient() *Client {
	return &Client{
		cluster: c, Rand: rand.New(rand.NewPCG(c.Seed, uint64(c.clients.Add(1))<<32)),
		conns: map[string]net.Conn{}, routes: map[Route]broker{},
	}
}

// Disconnect closes all connections. A later request opens a new one.
func (c *Client) Disconnect() {
	for address := range c.conns {
		c.disconnect(address)
	}
}

// Node returns the id of the broker that has just served a route.
func (c *Client) Node(to Route) int32 { return c.routes[to].node }

// Unexpected records an error that no client should get.
func (c *Client) Unexpected(req kmsg.Request, err error) {
	c.cluster.Faults.Add(durability.CE, "%s version %d: %v", kmsg.NameForKey(req.Key()), req.GetVersion(), err)
}

// OneIn is true once in n calls on average.
func (c *Client) OneIn(n int) bool { return c.Rand.IntN(n) == 0 }

// Pause waits for d on average. It returns false if ctx has ended.
func (c *Client) Pause(ctx context.Context, d time.Duration) bool {
	return timeutil.Sleep(ctx, time.Duration(1+c.Rand.Int64N(2*int64(d))))
}

// Await polls until pending returns nil. If ctx ends first, it returns what is pending.
func Await(ctx context.Context, pending func() error) error {
	for {
		if err := pending(); err == nil || !timeutil.Sleep(ctx, PollInterval) {
			return err
		}
	}
}

// Retry repeats an attempt until it returns nil or an error that is not retriable, or ctx ends.
func Retry(ctx context.Context, attempt func() error) error {
	for backoff := leastBackoff; ; backoff = min(2*backoff, mostBackoff) {
		if err := attempt(); !Retriable(err) || !timeutil.Sleep(ctx, backoff) {
			return err
		}
	}
}

// Retriable reports whether a client would send the request again.
func Retriable(err error) bool {
	return Is(err, ErrNotSent, ErrNoResponse, kerr.ConcurrentTransactions) || kerr.IsRetriable(err)
}

// Is reports whether err is one of the targets.
func Is(err error, targets ...error) bool {
	for _, target := range targets {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// Call sends a request once. The error may be the first code in the response.
func (c *Client) Call(ctx context.Context, to Route, req kmsg.Request) (kmsg.Response, error) {
	b, err := c.find(ctx, to)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrNotSent, err)
	}
	resp, err := c.send(ctx, b.address, req)
	if err == nil && c.OneIn(dropOneIn) {
		c.disconnect(b.address)
		err = ErrNoResponse
	}
	if err == nil {
		err = kerr.ErrorForCode(firstCode(resp))
	}
	if err != nil && !Is(err, kerr.ConcurrentTransactions, kerr.UnstableOffsetCommit) {
		delete(c.routes, to)
	}
	return resp, err
}

// Hold takes the connection that a request would use, as if the request were delayed on it and the
// client had given it up. The returned function lets the request arrive.
func (c *Client) Hold(ctx context.Context, to Route, req kmsg.Request) (release func()) {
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

func (c *Client) send(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	conn, err := c.connect(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrNotSent, err)
	}
	resp, err := c.exchange(ctx, conn, req)
	if err != nil {
		c.disconnect(address)
		return nil, fmt.Errorf("%w: %v", ErrNoResponse, err)
	}
	return resp, nil
}

func (c *Client) disconnect(address string) {
	_ = c.conns[address].Close()
	delete(c.conns, address)
}

// connect returns the connection to a broker. Its first request makes sure that the broker has
// accepted it before any later one, and belongs to the cluster.
func (c *Client) connect(ctx context.Context, address string) (net.Conn, error) {
	if conn := c.conns[address]; conn != nil {
		return conn, nil
	}
	dialing, cancel := context.WithTimeout(ctx, c.cluster.Patience)
	defer cancel()
	conn, err := c.cluster.dial(dialing, address)
	if err != nil {
		return nil, err
	}
	resp, err := c.exchange(ctx, conn, metadataRequest())
	if err == nil {
		id := resp.(*kmsg.MetadataResponse).ClusterID
		if c.cluster.id.CompareAndSwap(nil, id); id == nil || *id != *c.cluster.id.Load() {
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
func (c *Client) exchange(ctx context.Context, conn net.Conn, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cluster.Patience)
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
		c.Unexpected(req, fmt.Errorf("a response of %d bytes", size))
		return nil, io.ErrUnexpectedEOF
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return nil, err
	}
	resp := req.ResponseKind()
	err := resp.ReadFrom(frame[header:])
	if err != nil {
		c.Unexpected(req, err)
	}
	return resp, err
}

// Forget drops a route, so that the next request looks it up.
func (c *Client) Forget(to Route) { delete(c.routes, to) }

// Resolve looks a route up, so that the next request need not.
func (c *Client) Resolve(ctx context.Context, to Route) { _, _ = c.find(ctx, to) }

// find returns where a route leads. If it does not know, it asks a random broker.
func (c *Client) find(ctx context.Context, to Route) (b broker, err error) {
	if b, ok := c.routes[to]; ok {
		return b, nil
	}
	if to.address != "" {
		return broker{address: to.address}, nil
	}
	seed := c.cluster.Seeds[c.Rand.IntN(len(c.cluster.Seeds))]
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
	return broker{node: node, address: net.JoinHostPort(host, strconv.Itoa(int(port)))}
}

func (c *Client) findCoordinator(ctx context.Context, seed string, of Route) (broker, error) {
	resp, err := c.send(ctx, seed, &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: of.key, CoordinatorType: of.keyType})
	if err != nil {
		return broker{}, err
	}
	found := resp.(*kmsg.FindCoordinatorResponse)
	return brokerAt(found.NodeID, found.Host, found.Port), kerr.ErrorForCode(found.ErrorCode)
}

func (c *Client) findLeader(ctx context.Context, seed string, of checker.Partition) (broker, error) {
	resp, err := c.send(ctx, seed, metadataRequest(kmsg.MetadataRequestTopic{Topic: &of.Topic}))
	if err != nil {
		return broker{}, err
	}
	metadata := resp.(*kmsg.MetadataResponse)
	for _, t := range metadata.Topics {
		for _, p := range t.Partitions {
			for _, b := range metadata.Brokers {
				if p.Partition == of.Number && p.Leader == b.NodeID {
					leader := brokerAt(b.NodeID, b.Host, b.Port)
					leader.term = p.LeaderEpoch
					return leader, nil
				}
			}
		}
	}
	return broker{}, fmt.Errorf("%s has no leader", of)
}

func metadataRequest(topics ...kmsg.MetadataRequestTopic) kmsg.Request {
	return &kmsg.MetadataRequest{Version: 9, Topics: append([]kmsg.MetadataRequestTopic{}, topics...)} // nil would ask for all
}

// firstCode returns the error code of a response to a request for one partition or key. That of
// an acknowledgment is left to the caller.
func firstCode(resp kmsg.Response) int16 {
	switch r := resp.(type) {
	case *kmsg.MetadataResponse:
		return r.Topics[0].ErrorCode
	case *kmsg.ProduceResponse:
		if len(r.Topics) == 0 { // package keyed tries a connection with an empty request
			return 0
		}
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
	case *kmsg.ShareGroupHeartbeatResponse:
		return r.ErrorCode
	case *kmsg.ShareFetchResponse:
		if r.ErrorCode != 0 || len(r.Topics) == 0 {
			return r.ErrorCode
		}
		return r.Topics[0].Partitions[0].ErrorCode
	case *kmsg.ShareAcknowledgeResponse:
		return r.ErrorCode
	case *kmsg.DescribeShareGroupOffsetsResponse:
		if code := r.Groups[0].ErrorCode; code != 0 {
			return code
		}
		return r.Groups[0].Topics[0].Partitions[0].ErrorCode
	case *kmsg.IncrementalAlterConfigsResponse:
		return r.Resources[0].ErrorCode
	case *kmsg.DescribeConfigsResponse:
		return r.Resources[0].ErrorCode
	}
	panic(fmt.Sprintf("rawclient: no error code is known in a %T", resp))
}
