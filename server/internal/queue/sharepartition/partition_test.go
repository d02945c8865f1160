package sharepartition

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
	"github.com/millrace/millrace/server/internal/routing"
)

// testLog has compressed batches of ten records. The first may be corrupt.
type testLog struct {
	routing.Log
	corrupt bool
	reads   int
}

func (*testLog) StartOffset() segment.Offset { return 0 }

func (*testLog) Watermarks() (high, stable segment.Offset) { return 5000, 5000 }

func (l *testLog) Read(from, _ segment.Offset, _ int64, _ bool) (log.Slice, error) {
	first := from / 10 * 10
	frame := segment.Build(slices.Repeat([]segment.Record{{Value: make([]byte, 1000)}}, 10), segment.BuildOptions{BaseOffset: first, Codec: segment.CodecZstd})
	if l.reads++; l.corrupt && first == 0 {
		frame[len(frame)-1]++
	}
	return log.Slice{Bytes: frame, Next: first + 10}, nil
}

type testReplica struct {
	routing.Partition
	log *testLog
}

func (r testReplica) Log() routing.Log { return r.log }

// failedPartition returns a Partition whose first records were acknowledged with an outcome.
func failedPartition(t *testing.T, records int, outcome sharestate.Outcome) (*Partition, *testLog) {
	m, l := NewManager(Config{Configs: configs.NewLive(1, &configs.Broker{}, nil), Logger: slog.New(slog.DiscardHandler)}), &testLog{}
	t.Cleanup(m.Close)
	p := newPartition(m, key{group: "q"}, &metadata.Topic{Name: "jobs"}, testReplica{log: l}, 1)
	p.state, p.settings.MaxDelayed = sharestate.New(0), 2000
	p.state.Policy = sharestate.Policy{DeliveryLimit: 5, MaxLocks: 2000, MaxReturned: 2000, DeadLetters: true}
	out := &source{reader: &p.reader, end: 5000, fetch: Fetch{Fits: func(int) bool { return true }}}
	p.state.Acquire(sharestate.Demand{Member: "a", Records: records, End: out.end}, out, time.Now())
	if _, _, err := p.state.Acknowledge("a", []sharestate.Ack{{Last: int64(records - 1), Outcome: outcome}}, time.Now()); err != nil {
		t.Fatal(err)
	}
	return p, l
}

func TestAnUnconfirmedAcknowledgmentIsNoRejection(t *testing.T) {
	for _, cause := range []*apierror.Error{ErrDropped, errNotLeader} {
		p, _ := failedPartition(t, 1, sharestate.Release)
		ticket := p.ticket()
		p.end(cause)
		if failure := ticket.Wait(t.Context()); failure == nil || failure.Code != kerr.RequestTimedOut.Code {
			t.Errorf("after %v: %v", cause, failure)
		}
	}
}

func TestUnreadableRecordsHoldUpNoLetters(t *testing.T) {
	p, l := failedPartition(t, 15, sharestate.Reject)
	for i, want := range []int{0, 5, 0, 10} {
		l.corrupt = i < 3
		letters, c, err := p.buildLetters(deadRecords{records: p.state.Archiving(10)}, true)
		if len(letters) != want || (err != nil) != l.corrupt {
			t.Fatalf("round %d: %d letters, want %d: %v", i, len(letters), want, err)
		}
		p.state.Archived(c.records, c.unreadable...)
	}
	if f := p.state.Figures(time.Now(), 15); f != (tags.QueueFigures{Start: 15, End: 15, Dead: 15}) {
		t.Errorf("%+v", f)
	}
}

func TestRetriesOfOtherPartitionsLowerTheLimit(t *testing.T) {
	p, _ := failedPartition(t, crowdedRetries, sharestate.Release)
	for i, more := range []int64{maxRetries - crowdedRetries - 1, 1, -1} {
		p.manager.retries.Add(more)
		if p.limitRetries(); p.state.Full() != (i == 1) {
			t.Errorf("at %d retries: full is %v", p.manager.retries.Load(), p.state.Full())
		}
	}
}

func TestReadersKeepBatchesOnlyUpToTheLimit(t *testing.T) {
	l, memory := &testLog{}, newReadMemory(5000, 1)
	a, b := &reader{log: l, memory: memory}, &reader{log: l, memory: memory}
	fetchTwice := func(r *reader, wantReads int) {
		t.Helper()
		l.reads = 0
		for offset := range int64(2) {
			if frame, err := r.record(offset); frame == nil {
				t.Fatal(err)
			}
			r.keep()
		}
		if l.reads != wantReads {
			t.Errorf("%d reads, want %d", l.reads, wantReads)
		}
	}
	fetchTwice(a, 1)
	fetchTwice(b, 2)
	a.drop()
	fetchTwice(b, 1)
	if b.drop(); memory.kept.Load() != 0 {
		t.Errorf("%d bytes stay counted", memory.kept.Load())
	}
}
