// Package sharerpc carries the calls between brokers that share groups need. A partition's leader opens and
// writes its state at the group's coordinator, and sends dead letters to their leader. The coordinator asks
// the leaders for figures, and has them resume dead letters.
//
// A [Client] calls its own [Handlers] directly where the other broker is this one, and never retries.
package sharerpc

import (
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/coordinator"
	"github.com/millrace/millrace/server/internal/queue/sharegroup"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

const (
	// callTimeout bounds a call, and its handler.
	callTimeout = 5 * time.Second
	// maxControlBody is the largest request that shares a connection with votes and heartbeats.
	maxControlBody = 32 << 10
)

// The first byte of a call. The rest is its request as JSON, in which a group's id is bytes, since JSON
// would alter one that is not UTF-8.
const (
	opOpen byte = iota + 1
	opWrite
	opFigures
	opAppend
	opResume
)

// State names the state of a group for a partition, and its writer.
type State struct {
	Group     []byte               `json:"group"`
	Partition sharegroup.Partition `json:"partition"`
	Writer    sharegroup.Writer    `json:"writer"`
}

// Open is a call of [sharegroup.Group.Open].
type Open struct {
	State
	Origin sharegroup.Origin `json:"origin"`
	Start  int64             `json:"start"`
	// Create says to create the group if there is none.
	Create bool `json:"create"`
	// Existing says to create no state, and to fail with FENCED_STATE_EPOCH if there is none.
	Existing bool `json:"existing,omitempty"`
}

// Resume names states with dead letters that are not written yet.
type Resume []State

// Write is a call of [sharegroup.Group.Write].
type Write struct {
	State
	Sequence uint64             `json:"sequence"`
	Change   *sharestate.Stored `json:"change"`
}

// Figures is what a leader knows of a State.
type Figures struct {
	tags.QueueFigures
	// Open says that the leader has the state in memory. Otherwise only Start and End are set, to the log's.
	Open bool `json:"open"`
}

// Append asks for a batch of dead letters, or of scheduled records, to be appended.
type Append struct {
	Partition sharegroup.Partition `json:"partition"`
	Batch     []byte               `json:"batch"`
}

// Handlers serve the calls at this broker.
type Handlers interface {
	Open(context.Context, Open) (sharestate.Stored, *apierror.Error)
	Write(context.Context, Write) *apierror.Error
	// Figures returns an element for each state, which is nil if this broker does not lead its partition.
	Figures(context.Context, []State) []*Figures
	Append(context.Context, Append) *apierror.Error
	Resume(Resume)
}

type response struct {
	Code    int16             `json:"code,omitempty"`
	Message string            `json:"message,omitempty"`
	Stored  sharestate.Stored `json:"stored,omitzero"`
	Figures []*Figures        `json:"figures,omitempty"`
}

// Client makes the calls of one broker. It is safe for concurrent use.
type Client struct {
	cluster txnrpc.Cluster
	local   Handlers
}

// New returns a Client.
func New(cluster txnrpc.Cluster, local Handlers) *Client { return &Client{cluster, local} }

// Serve passes the calls of other brokers to the Handlers from now on.
func (c *Client) Serve() { c.cluster.Handle(replication.MethodShare, txnrpc.Bounded(c.serve)) }

// Open calls the group's coordinator.
func (c *Client) Open(ctx context.Context, r Open) (sharestate.Stored, *apierror.Error) {
	got, failure := c.call(ctx, c.coordinator(r.Group), opOpen, &r)
	return got.Stored, failure
}

// Write calls the group's coordinator.
func (c *Client) Write(ctx context.Context, r Write) *apierror.Error {
	_, failure := c.call(ctx, c.coordinator(r.Group), opWrite, &r)
	return failure
}

// Append calls the partition's leader. After a failure the batch may be in the log too.
func (c *Client) Append(ctx context.Context, r Append) *apierror.Error {
	_, failure := c.call(ctx, c.leader(r.Partition), opAppend, &r)
	return failure
}

// Resume calls all leaders at once. It reports no failure, since the coordinator repeats it.
func (c *Client) Resume(ctx context.Context, states Resume) {
	byLeader := map[metadata.NodeID]Resume{}
	for _, s := range states {
		node := c.leader(s.Partition)
		byLeader[node] = append(byLeader[node], s)
	}
	var calls sync.WaitGroup
	for node, request := range byLeader {
		calls.Go(func() { _, _ = c.call(ctx, node, opResume, &request) })
	}
	calls.Wait()
}

// Figures asks all leaders at once, and returns an element for each state: nil without a response in time.
func (c *Client) Figures(ctx context.Context, states []State) []*Figures {
	byLeader := map[metadata.NodeID][]int{}
	for i, s := range states {
		node := c.leader(s.Partition)
		byLeader[node] = append(byLeader[node], i)
	}
	all, results := make([]*Figures, len(states)), make(chan func(), len(byLeader))
	for node, indexes := range byLeader {
		go func() { // not awaited, since this broker's own disk may hang
			var asked []State
			for _, i := range indexes {
				asked = append(asked, states[i])
			}
			got, _ := c.call(ctx, node, opFigures, &asked)
			results <- func() {
				for k := range min(len(indexes), len(got.Figures)) {
					all[indexes[k]] = got.Figures[k]
				}
			}
		}()
	}
	for range byLeader {
		select {
		case fill := <-results:
			fill()
		case <-ctx.Done():
		}
	}
	return all
}

func (c *Client) coordinator(group []byte) metadata.NodeID {
	topic, exists := c.cluster.View().TopicNamed(protocol.OffsetsTopic)
	if !exists {
		return replication.NoLeader
	}
	return c.leader(sharegroup.Partition{Topic: topic.ID, Number: coordinator.PartitionFor(string(group), int32(len(topic.Partitions)))})
}

func (c *Client) leader(p sharegroup.Partition) metadata.NodeID {
	if l, known := c.cluster.Leader(p.Topic, p.Number); known {
		return l.Node
	}
	c.cluster.Demand(replication.GroupID{Topic: p.Topic, Partition: p.Number})
	return replication.NoLeader
}

func (c *Client) call(ctx context.Context, node metadata.NodeID, op byte, request any) (got response, _ *apierror.Error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	switch node {
	case replication.NoLeader:
		return got, apierror.New(kerr.LeaderNotAvailable, "its partition has no leader; see: millrace cluster health")
	case c.cluster.Node():
		return c.handle(ctx, request)
	}
	body, _ := json.Marshal(request) // no field can fail
	class := replication.Seed
	if op == opWrite && len(body) <= maxControlBody { // workers wait for it, and its response is small
		class = replication.Control
	}
	reply, err := c.cluster.Call(ctx, node, class, replication.MethodShare, append([]byte{op}, body...))
	if err == nil {
		err = json.Unmarshal(reply, &got)
	}
	if err != nil {
		return got, apierror.New(kerr.NetworkException, fmt.Sprintf("broker %d: %v", node, err))
	}
	if got.Code != 0 {
		return got, &apierror.Error{Code: got.Code, Message: got.Message}
	}
	return got, nil
}

func (c *Client) handle(ctx context.Context, request any) (got response, failure *apierror.Error) {
	switch r := request.(type) {
	case *Open:
		got.Stored, failure = c.local.Open(ctx, *r)
	case *Write:
		failure = c.local.Write(ctx, *r)
	case *[]State:
		got.Figures = c.local.Figures(ctx, *r)
	case *Resume:
		c.local.Resume(*r)
	case *Append:
		failure = c.local.Append(ctx, *r)
	}
	return got, failure
}

func (c *Client) serve(r *replication.Request) {
	request := decode(r.Body)
	if request == nil || r.Peer.Cluster == "" {
		r.ReplyError(&replication.RemoteError{Code: replication.CodeBadRequest, Message: "not a call for a share group from a member of the cluster"})
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	got, failure := c.handle(ctx, request)
	if failure != nil {
		got = response{Code: failure.Code, Message: failure.Message}
	}
	reply, _ := json.Marshal(got) // no field can fail
	r.Reply(reply)
}

// decode returns nil for a malformed call.
func decode(body []byte) (request any) {
	if len(body) == 0 {
		return nil
	}
	switch body[0] {
	case opOpen:
		request = new(Open)
	case opWrite:
		request = new(Write)
	case opFigures:
		request = new([]State)
	case opResume:
		request = new(Resume)
	case opAppend:
		request = new(Append)
	}
	if json.Unmarshal(body[1:], request) != nil {
		return nil
	}
	return request
}
