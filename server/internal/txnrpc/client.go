// Package txnrpc carries the two calls between brokers that transactions need. A partition's leader
// asks the transaction coordinator to verify or add the partition, and the coordinator asks the
// leaders to append markers. A [Client] finds the other broker, and calls its own [Handlers]
// directly if that is this one.
//
//	rpc := txnrpc.New(cluster, logger)
//	rpc.Serve(txnrpc.Handlers{Verify: coordinator.Verify, WriteMarkers: writer.Write})
//	response := rpc.Verify(ctx, request)
//
// Results are Kafka's error codes. The client never retries.
package txnrpc

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/coordinator"
)

const (
	// callTimeout bounds a call, and its handler.
	callTimeout = 5 * time.Second
	// maxControlBody is the largest request that shares a connection with votes and heartbeats.
	// Smaller ones go there so that they do not wait behind Raft entries.
	maxControlBody = 32 << 10
)

// Cluster is what a Client needs of the replication layer.
type Cluster interface {
	// Node returns this broker's id.
	Node() metadata.NodeID
	// View returns this broker's copy of the metadata.
	View() *metadata.View
	// Leader returns the last ready leader of a partition that this broker has heard of.
	Leader(topic segment.TopicID, partition int32) (replication.LeaderInfo, bool)
	// Demand tells the brokers that a client waits for the leaders of partitions.
	Demand(...replication.GroupID)
	// Call sends a request to another broker and returns its response.
	Call(ctx context.Context, node metadata.NodeID, class replication.Class, method replication.Method, body []byte) ([]byte, error)
	// Handle sets the handler for calls from other brokers.
	Handle(method replication.Method, handler replication.Handler)
}

// Client makes the calls of one broker. It is safe for concurrent use once Serve has returned.
type Client struct {
	cluster Cluster
	logger  *slog.Logger
	local   Handlers
	serving chan struct{} // closed once local is set
}

// New returns a Client, whose calls to this broker wait for Serve.
func New(cluster Cluster, logger *slog.Logger) *Client {
	return &Client{cluster: cluster, logger: logger, serving: make(chan struct{})}
}

// Verify asks the coordinator of the request's transactional id. All codes are
// COORDINATOR_NOT_AVAILABLE if there is none or the call fails; an add may then have happened.
func (c *Client) Verify(ctx context.Context, r VerifyRequest) VerifyResponse {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	unavailable := func() VerifyResponse {
		return VerifyResponse{Codes: repeat(kerr.CoordinatorNotAvailable, r.Partitions)}
	}
	topic, exists := c.cluster.View().TopicNamed(protocol.TransactionsTopic)
	if !exists {
		return unavailable()
	}
	node, known := c.leader(topic.ID, coordinator.PartitionFor(r.TransactionalID, int32(len(topic.Partitions))))
	switch {
	case !known:
		return unavailable()
	case node == c.cluster.Node():
		<-c.serving
		return c.local.Verify(ctx, r)
	}
	response, ok := c.call(ctx, node, replication.MethodVerifyTxn, r.encode(), len(r.Partitions))
	if !ok {
		return unavailable()
	}
	return response
}

// WriteMarkers sends a marker to the leaders of all partitions concurrently, and returns a code for
// each partition. After any code but 0 the caller must send the marker again. A partition without a
// known leader goes to this broker's handler, which tells whether its topic is gone.
func (c *Client) WriteMarkers(ctx context.Context, r MarkersRequest) []int16 {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	byLeader := map[metadata.NodeID][]int{} // indexes into r.Partitions
	for i, p := range r.Partitions {
		node, known := c.leader(p.TopicID, p.Number)
		if !known {
			node = c.cluster.Node()
		}
		byLeader[node] = append(byLeader[node], i)
	}
	codes := make([]int16, len(r.Partitions))
	var calls sync.WaitGroup
	for node, indexes := range byLeader {
		calls.Go(func() {
			part := r
			part.Partitions = make([]Partition, len(indexes))
			for k, i := range indexes {
				part.Partitions[k] = r.Partitions[i]
			}
			for k, code := range c.writeMarkersAt(ctx, node, part) {
				codes[indexes[k]] = code
			}
		})
	}
	calls.Wait()
	return codes
}

func (c *Client) writeMarkersAt(ctx context.Context, node metadata.NodeID, r MarkersRequest) []int16 {
	if node == c.cluster.Node() {
		<-c.serving
		return c.local.WriteMarkers(ctx, r)
	}
	response, ok := c.call(ctx, node, replication.MethodTxnMarkers, r.encode(), len(r.Partitions))
	if !ok {
		return repeat(kerr.NetworkException, r.Partitions)
	}
	return response.Codes
}

func (c *Client) leader(topic segment.TopicID, number int32) (metadata.NodeID, bool) {
	l, known := c.cluster.Leader(topic, number)
	if !known {
		c.cluster.Demand(replication.GroupID{Topic: topic, Partition: number})
	}
	return l.Node, known && l.Node != replication.NoLeader
}

// call sends a request about that many partitions to another broker.
func (c *Client) call(ctx context.Context, node metadata.NodeID, method replication.Method, body []byte, partitions int) (response VerifyResponse, ok bool) {
	class := replication.Control
	if len(body) > maxControlBody {
		class = replication.Bulk
	}
	reply, err := c.cluster.Call(ctx, node, class, method, body)
	if err == nil {
		response, err = decodeResponse(reply, partitions)
	}
	if err != nil {
		c.logger.Debug("a call for a transaction failed", "peer", node, "err", err)
	}
	return response, err == nil
}

// repeat returns the same code for every partition.
func repeat(err *kerr.Error, partitions []Partition) []int16 {
	return slices.Repeat([]int16{err.Code}, len(partitions))
}
