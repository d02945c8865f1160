package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/routing"
)

const (
	// appendTimeout bounds one append, on both brokers.
	appendTimeout = 5 * time.Second
	// maxCallBytes bounds a call of replication.MethodAudit: a batch, whose last record may be the
	// largest. The body is the records with newlines between them.
	maxCallBytes = 1 << 20
)

// blockedError is a failure that lasts until an operator acts.
type blockedError struct{ error }

var errNoLeader = errors.New(metadata.AuditTopic + " has no leader: see millrace cluster health")

// Peers calls other brokers.
type Peers interface {
	// Call sends a request to another broker and returns its response.
	Call(ctx context.Context, node metadata.NodeID, class replication.Class, method replication.Method, body []byte) ([]byte, error)
	// Handle sets the handler for calls from other brokers.
	Handle(method replication.Method, handler replication.Handler)
}

// Creator returns the topic named __audit, and creates it if there is none. It fails with
// TOPIC_ALREADY_EXISTS while a client's topic has the name.
type Creator func(context.Context) (*metadata.Topic, *apierror.Error)

// Topic appends records to __audit, whichever broker leads it. Records travel over the RPC port, so
// no principal exists that may write to the topic.
type Topic struct {
	peers  Peers
	router *routing.Router
	create Creator
	clock  replication.Clock
}

// NewTopic returns a Topic, and serves the calls of other brokers.
func NewTopic(peers Peers, router *routing.Router, create Creator, clock replication.Clock) *Topic {
	t := &Topic{peers, router, create, clock}
	peers.Handle(replication.MethodAudit, t.serve)
	return t
}

// Append returns nil once the records are committed. After an error they may be in the topic too.
func (t *Topic) Append(ctx context.Context, records [][]byte) error {
	topic, err := t.find(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, appendTimeout)
	defer cancel()
	switch leader, known := t.router.Leader(topic.ID, 0); {
	case !known || leader.Node == replication.NoLeader:
		return errNoLeader
	case leader.Node == t.router.Node():
		return t.appendHere(ctx, records)
	default:
		_, err := t.peers.Call(ctx, leader.Node, replication.Bulk, replication.MethodAudit, bytes.Join(records, []byte{'\n'}))
		return err
	}
}

func (t *Topic) find(ctx context.Context) (*metadata.Topic, error) {
	topic, failure := t.create(ctx)
	switch {
	case failure == nil:
		return topic, nil
	case failure.Code == kerr.TopicAlreadyExists.Code:
		return nil, blockedError{failure}
	}
	return nil, fmt.Errorf("%s cannot be created: %w", metadata.AuditTopic, failure)
}

// appendHere appends records to the partition that this broker leads.
func (t *Topic) appendHere(ctx context.Context, lines [][]byte) error {
	topic, exists := t.router.View().TopicNamed(metadata.AuditTopic)
	if !exists || !topic.HoldsAudit() {
		return errNoLeader
	}
	partition, _, failure := t.router.Leading(topic, 0, -1)
	if failure != nil {
		return failure
	}

	now := t.clock.Now().UnixMilli()
	records := make([]segment.Record, len(lines))
	for i, line := range lines {
		records[i] = segment.Record{Timestamp: now, Value: line}
	}
	return routing.Append(ctx, t.router.Metered(topic.ID, partition), segment.Build(records, segment.BuildOptions{}), replication.Guard{})
}

// serve handles replication.MethodAudit. Each broker has one call in flight at most.
func (t *Topic) serve(r *replication.Request) {
	records, err := decodeCall(r.Body)
	if err != nil {
		r.ReplyError(&replication.RemoteError{Code: replication.CodeBadRequest, Message: err.Error()})
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), appendTimeout)
	defer cancel()
	if err := t.appendHere(ctx, records); err != nil {
		r.ReplyError(err)
		return
	}
	r.Reply(nil)
}

func decodeCall(body []byte) (records [][]byte, err error) {
	if len(body) > maxCallBytes {
		return nil, fmt.Errorf("%d bytes of audit records; the limit is %d", len(body), maxCallBytes)
	}
	for line := range bytes.SplitSeq(body, []byte{'\n'}) {
		if !json.Valid(line) || line[0] != '{' {
			return nil, fmt.Errorf("audit record %d is no JSON object", len(records))
		}
		records = append(records, line)
	}
	return records, nil
}
