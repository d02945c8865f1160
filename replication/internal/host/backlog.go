package host

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/replication/transport"
	"github.com/millrace/millrace/segment"
)

// The positions of a consumer group are with its coordinator, which need not have a replica of
// what the group reads. So it asks the leaders what lies behind them. The answers are for metrics,
// and not confirmed (confirm.go): that would cost every idle group a heartbeat at every scrape.

const (
	// backlogsAtOnce keeps a message small: it shares the connection with votes.
	backlogsAtOnce = 1024
	// datingTime is how long a leader reads records for one message.
	datingTime = 500 * time.Millisecond
)

// Position is an offset in a partition.
type Position struct {
	// Topic and Partition name the partition.
	Topic     segment.TopicID
	Partition int32
	// Offset is the next one to read.
	Offset segment.Offset
}

// Backlog is what is left to read behind a position.
type Backlog struct {
	// Position is what was asked for.
	Position
	// From is the position's offset, or the log start if that is higher.
	From segment.Offset
	// Records is how many offsets there are from there to the high watermark.
	Records int64
	// Timestamp is that of the first of these records, in milliseconds; -1 if there is none, or
	// it was not asked for.
	Timestamp int64
}

// Backlogs asks the leaders of partitions, all at once, what is behind positions. What has no leader,
// or is not answered before ctx ends, is left out. Leaders answer from memory, unless timestamps are
// wanted (dated): then they read, and the call may hang with this node's own disk.
func (h *Host) Backlogs(ctx context.Context, positions []Position, dated bool) map[Position]Backlog {
	byLeader := map[metadata.NodeID][]Backlog{}
	for _, at := range positions {
		if leader, known := h.Leader(at.Topic, at.Partition); known {
			byLeader[leader.Node] = append(byLeader[leader.Node], Backlog{Position: at})
		}
	}
	all := make(map[Position]Backlog, len(positions))
	var mu sync.Mutex
	var asking sync.WaitGroup
	for leader, asked := range byLeader {
		asking.Go(func() {
			for some := range slices.Chunk(asked, backlogsAtOnce) {
				answers, err := h.askBacklogs(ctx, leader, some, dated)
				if err != nil {
					h.logger.Debug("a leader did not say how far consumers are behind", "peer", leader, "err", err)
					return
				}
				mu.Lock()
				for _, b := range answers {
					all[b.Position] = b
				}
				mu.Unlock()
			}
		})
	}
	asking.Wait()
	return all
}

func (h *Host) askBacklogs(ctx context.Context, leader metadata.NodeID, asked []Backlog, dated bool) ([]Backlog, error) {
	if leader == h.node.ID() {
		return h.backlogsHere(ctx, asked, dated), nil
	}
	reply, err := h.mux.Call(ctx, leader, transport.Control, transport.MethodBacklogs, encodeBacklogs(asked, dated))
	if err != nil {
		return nil, err
	}
	answers, _, err := decodeBacklogs(reply)
	return answers, err
}

func (h *Host) handleBacklogs(r *transport.Request) {
	asked, dated, err := decodeBacklogs(r.Body)
	if err != nil {
		r.ReplyError(&transport.RemoteError{Code: transport.CodeBadRequest, Message: err.Error()})
		return
	}
	r.Reply(encodeBacklogs(h.backlogsHere(r.Context(), asked, dated), dated))
}

// backlogsHere answers for the partitions that are led here. One caller reads at a time, so that a
// disk that hangs holds one goroutine, and not one more at each scrape of each broker.
func (h *Host) backlogsHere(ctx context.Context, asked []Backlog, dated bool) (answers []Backlog) {
	ctx, cancel := context.WithTimeout(ctx, datingTime)
	defer cancel()
	if dated {
		select {
		case h.dating <- struct{}{}:
			defer func() { <-h.dating }()
		case <-ctx.Done():
			return nil
		}
	}
	for _, b := range asked {
		p, runs := h.Partition(b.Topic, b.Partition)
		if !runs || !p.Leadership().Ready || ctx.Err() != nil {
			continue
		}
		l := p.Log()
		b.From, b.Timestamp = max(b.Offset, l.StartOffset()), -1
		b.Records = max(0, int64(l.HighWatermark()-b.From))
		var err error
		if dated {
			b.Timestamp, err = l.TimestampAt(b.From)
		}
		if err == nil { // else it was trimmed just now, or the healer has been told
			answers = append(answers, b)
		}
	}
	return answers
}

// Question and answer are one byte, 1 for dated and else 0, and then for each backlog, big-endian:
//
//	0   16  topic id
//	16   4  partition
//	20   8  offset
//	28   8  from       0 in a question
//	36   8  records    0 in a question
//	44   8  timestamp  0 in a question
const backlogSize = 52

func encodeBacklogs(backlogs []Backlog, dated bool) []byte {
	out := make([]byte, 1, 1+len(backlogs)*backlogSize)
	if dated {
		out[0] = 1
	}
	for _, b := range backlogs {
		out = binary.BigEndian.AppendUint32(append(out, b.Topic[:]...), uint32(b.Partition))
		for _, n := range []int64{int64(b.Offset), int64(b.From), b.Records, b.Timestamp} {
			out = binary.BigEndian.AppendUint64(out, uint64(n))
		}
	}
	return out
}

func decodeBacklogs(message []byte) (backlogs []Backlog, dated bool, err error) {
	if len(message)%backlogSize != 1 || len(message)/backlogSize > backlogsAtOnce || message[0] > 1 {
		return nil, false, fmt.Errorf("malformed list of backlogs, of %d bytes", len(message))
	}
	for b := range slices.Chunk(message[1:], backlogSize) {
		number := func(at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }
		at := Position{segment.TopicID(b[:16]), int32(binary.BigEndian.Uint32(b[16:])), segment.Offset(number(20))}
		backlogs = append(backlogs, Backlog{at, segment.Offset(number(28)), number(36), number(44)})
	}
	return backlogs, message[0] == 1, nil
}
