// Package backlog tells how many records follow a committed offset, for the metrics of consumer lag.
//
// A group's coordinator need not have a replica of the partitions that the group reads, so
// [Service] asks their leaders:
//
//	service := backlog.New(backlog.Config{Node: id, Replicas: replicas, Peers: mux, Leader: leaderOf, Logger: logger})
//	mux.Handle(transport.MethodBacklogs, service.Handle)
//	backlogs := service.Lookup(ctx, positions, true)
//
// A leader does not confirm its leadership for these responses, because that would cost every idle
// raft group a heartbeat at every scrape.
package backlog

import (
	"context"
	"encoding/binary"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/partition/replica"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

const (
	// maxPerRequest keeps a request small: it shares its connection with votes.
	maxPerRequest = 1024
	// lookupTimeout is how long a leader reads timestamps for one request.
	lookupTimeout = 500 * time.Millisecond
	// archiveLookups is how many of those timestamps it seeks in the archive at a time.
	archiveLookups = 64
)

// Position is an offset in a partition.
type Position struct {
	// Topic and Partition name the partition.
	Topic     segment.TopicID
	Partition int32
	// Offset is the next one to read.
	Offset segment.Offset
}

func (p Position) group() transport.GroupID {
	return transport.GroupID{Topic: p.Topic, Partition: p.Partition}
}

// Backlog is what is left to read after a position.
type Backlog struct {
	// Position is what was asked for.
	Position
	// From is the position's offset, or the log start if that is higher.
	From segment.Offset
	// Records is how many offsets there are from there to the high watermark. As in Kafka, markers
	// and aborted records count. If timestamps were asked for, it is 0 unless a read_committed
	// consumer would get a record.
	Records int64
	// Timestamp is that of the first of these records, in milliseconds; -1 if there is none, or
	// it was not asked for.
	Timestamp int64
	// Withheld is how many of the Records wait behind an open transaction. It is -1 if timestamps
	// were asked for.
	Withheld int64
}

// Replicas are the replicas that run on this node.
type Replicas interface {
	Get(transport.GroupID) (*replica.Replica, bool)
}

// Archive has the records of tiered partitions that have left the disks.
type Archive interface {
	// Start returns the log start that consumers see.
	Start(transport.GroupID, *log.Log) segment.Offset
	// TimestampAt returns the timestamp of a record below the local start, or -1.
	TimestampAt(context.Context, transport.GroupID, *log.Log, segment.Offset) int64
}

// Config is what Service needs of its node.
type Config struct {
	Node     metadata.NodeID
	Replicas Replicas
	Peers    transport.Network
	Archive  Archive // may be nil
	// Leader returns a partition's leader, if one is known and connected.
	Leader func(transport.GroupID) (metadata.NodeID, bool)
	Logger *slog.Logger
}

// Service asks leaders for backlogs, and responds for the partitions that this node leads. All
// methods may be called concurrently.
type Service struct {
	config Config
	// timestampLookups is a semaphore of one, so that a hung disk holds one goroutine, and not one
	// more at each scrape of each broker.
	timestampLookups chan struct{}
}

// New returns a node's service.
func New(config Config) *Service {
	return &Service{config: config, timestampLookups: make(chan struct{}, 1)}
}

// Lookup asks all leaders concurrently. It leaves out a position whose partition has no leader, or
// whose leader does not respond before ctx ends. Leaders respond from memory unless timestamps are
// wanted; then they read, and the call may hang with this node's own disk.
func (s *Service) Lookup(ctx context.Context, positions []Position, timestamps bool) map[Position]Backlog {
	byLeader := map[metadata.NodeID][]Backlog{}
	for _, at := range positions {
		if leader, known := s.config.Leader(at.group()); known {
			byLeader[leader] = append(byLeader[leader], Backlog{Position: at})
		}
	}
	all := make(map[Position]Backlog, len(positions))
	var mu sync.Mutex
	var asking sync.WaitGroup
	for leader, asked := range byLeader {
		asking.Go(func() {
			for some := range slices.Chunk(asked, maxPerRequest) {
				found, err := s.ask(ctx, leader, some, timestamps)
				if err != nil {
					s.config.Logger.Debug("a leader did not say how far consumers are behind", "peer", leader, "err", err)
					return
				}
				mu.Lock()
				for _, b := range found {
					all[b.Position] = b
				}
				mu.Unlock()
			}
		})
	}
	asking.Wait()
	return all
}

func (s *Service) ask(ctx context.Context, leader metadata.NodeID, asked []Backlog, timestamps bool) ([]Backlog, error) {
	if leader == s.config.Node {
		return s.local(ctx, asked, timestamps), nil
	}
	response, err := s.config.Peers.Call(ctx, leader, transport.Control, transport.MethodBacklogs, encodeBacklogs(asked, timestamps))
	if err != nil {
		return nil, err
	}
	found, _, err := decodeBacklogs(response)
	return found, err
}

// Handle serves transport.MethodBacklogs.
func (s *Service) Handle(r *transport.Request) {
	asked, timestamps, err := decodeBacklogs(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	r.Reply(encodeBacklogs(s.local(r.Context(), asked, timestamps), timestamps))
}

// local fills in the backlogs of the partitions that this node leads, and drops the others.
func (s *Service) local(ctx context.Context, asked []Backlog, timestamps bool) (found []Backlog) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	if timestamps {
		select {
		case s.timestampLookups <- struct{}{}:
			defer func() { <-s.timestampLookups }()
		case <-ctx.Done():
			return nil
		}
	}
	downloads, cancel := context.WithTimeout(ctx, lookupTimeout/2) // a slow store leaves time for the rest
	defer cancel()
	var archived errgroup.Group
	archived.SetLimit(archiveLookups)

	found = make([]Backlog, 0, len(asked)) // the lookups in the archive point into it
	for _, b := range asked {
		p, runs := s.config.Replicas.Get(b.group())
		if !runs || !p.Leadership().Ready || ctx.Err() != nil {
			continue
		}
		l := p.Log()
		b.From, b.Timestamp = max(b.Offset, l.StartOffset()), -1
		local := b.From
		if b.Offset < local && s.config.Archive != nil {
			b.From = max(b.Offset, s.config.Archive.Start(b.group(), l))
		}

		high, stable := l.Watermarks()
		b.Records = max(0, int64(high-b.From))
		b.Withheld = -1
		if !timestamps {
			b.Withheld = min(b.Records, int64(high-stable))
		}

		if timestamps && b.From < local {
			found = append(found, b)
			dated := &found[len(found)-1]
			archived.Go(func() error {
				dated.Timestamp = s.config.Archive.TimestampAt(downloads, dated.group(), l, dated.From)
				return nil
			})
			continue
		}

		var err error
		if unread := false; timestamps {
			if b.Timestamp, unread, err = l.FirstRecord(b.From); !unread {
				b.Records = 0
			}
		}
		if err == nil { // otherwise it was just trimmed, or the log has reported its corruption
			found = append(found, b)
		}
	}

	_ = archived.Wait() // none fails
	return found
}

// Request and response are one byte, 1 with timestamps and else 0, and then for each backlog, big-endian:
//
//	0   16  topic id
//	16   4  partition
//	20   8  offset
//	28   8  from       0 in a request
//	36   8  records    0 in a request
//	44   8  timestamp  0 in a request
//
// Without timestamps the last field is Withheld.
const backlogSize = 52

// lastField returns the field with which the encoding of a backlog ends.
func (b *Backlog) lastField(timestamps bool) *int64 {
	if timestamps {
		return &b.Timestamp
	}
	return &b.Withheld
}

func encodeBacklogs(backlogs []Backlog, timestamps bool) []byte {
	out := make([]byte, 1, 1+len(backlogs)*backlogSize)
	if timestamps {
		out[0] = 1
	}
	for _, b := range backlogs {
		out = binary.BigEndian.AppendUint32(append(out, b.Topic[:]...), uint32(b.Partition))
		for _, n := range []int64{int64(b.Offset), int64(b.From), b.Records, *b.lastField(timestamps)} {
			out = binary.BigEndian.AppendUint64(out, uint64(n))
		}
	}
	return out
}

func decodeBacklogs(message []byte) (backlogs []Backlog, timestamps bool, err error) {
	if len(message)%backlogSize != 1 || len(message)/backlogSize > maxPerRequest || message[0] > 1 {
		return nil, false, fmt.Errorf("malformed list of backlogs, of %d bytes", len(message))
	}

	timestamps = message[0] == 1
	for b := range slices.Chunk(message[1:], backlogSize) {
		number := func(at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }
		at := Position{segment.TopicID(b[:16]), int32(binary.BigEndian.Uint32(b[16:])), segment.Offset(number(20))}
		decoded := Backlog{Position: at, From: segment.Offset(number(28)), Records: number(36), Timestamp: -1, Withheld: -1}
		*decoded.lastField(timestamps) = number(44)
		backlogs = append(backlogs, decoded)
	}
	return backlogs, timestamps, nil
}
