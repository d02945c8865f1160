package server

import (
	"bytes"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
)

// pipeliner writes to a partition whose rounds take a fixed time.
type pipeliner struct {
	*rawClient
	partition *fakePartition
	round     time.Duration
	paused    time.Duration // between the outcome of its last batch and its last answer
	queued    []time.Time   // when each batch of the last burst reached it
}

func newPipeliner(t *testing.T, round time.Duration, settings map[string]string) *pipeliner {
	n := newPipedNode(t, 1024, settings)
	n.topic(t, "t", 1, map[string]string{"millrace.compression": "none"})
	p := &pipeliner{rawClient: n.connect(), round: round, partition: n.cluster.partition("t", 0)}
	t.Cleanup(p.close)
	p.partition.decide(func(_ []byte, result *fakeProposal) bool {
		place := segment.Offset(len(p.queued))
		p.queued = append(p.queued, time.Now())
		time.AfterFunc(round, func() { result.resolve(okResult(place), nil) })
		return true
	})
	return p
}

// burst sends requests with a gap between them and then reads their answers. It returns for how
// long the first was held back, and in how many rounds they went.
func (p *pipeliner) burst(t *testing.T, requests, size int, gap time.Duration) (held time.Duration, rounds int) {
	t.Helper()
	p.queued = nil
	began, request := time.Now(), produceRequest("t", 0, zeroBatch(size))
	for range requests {
		p.send(t, request)
		elapse(gap)
	}
	for i := range requests {
		_, body := p.receive(t)
		got := decodeAnswer(t, request, body).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
		if got.ErrorCode != 0 || got.BaseOffset != int64(i) {
			t.Fatalf("answer %d: %+v", i, got)
		}
	}
	p.paused = (time.Since(p.queued[requests-1]) - p.round).Round(time.Millisecond)
	return p.queued[0].Sub(began).Round(time.Millisecond), len(slices.Compact(p.queued))
}

func TestWhoLingers(t *testing.T) {
	const ms = time.Millisecond
	for _, row := range []struct {
		name              string
		limit             string
		requests, size    int
		gap, held, paused time.Duration
		rounds            int
	}{
		{"a trickle", "100", 5, 100, ms, 4 * ms, 26 * ms, 1},
		{"a slow trickle", "100", 5, 100, 9 * ms / 4, 9 * ms, 61 * ms, 1},
		{"a trickle, with a limit", "20", 5, 100, ms, 4 * ms, 6 * ms, 1},
		{"switched off", "0", 5, 100, ms, 0, 0, 5},
		{"a backlog", "30", 5, 100, 0, 0, 0, 1},
		{"one at a time", "30", 1, 100, ms, 0, 0, 1},
		{"two at a time", "30", 2, 100, ms, 0, 0, 2},
		{"full batches", "30", 5, 16 << 10, ms, 0, 0, 5},
		{"very many", "30", convoyRequests, 100, ms / 10, 3 * ms, 0, 1},
	} {
		t.Run(row.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPipeliner(t, 10*ms, map[string]string{"millrace.produce.linger.max.ms": row.limit})
				for range 50 {
					p.burst(t, row.requests, row.size, row.gap)
				}
				if held, rounds := p.burst(t, row.requests, row.size, row.gap); held != row.held || rounds != row.rounds || p.paused != row.paused {
					t.Errorf("held for %v, in %d rounds, paused for %v", held, rounds, p.paused)
				}
			})
		})
	}
}

// Company that does not come is waited for as long as two rounds take, and once.
func TestLingerFollowsTheRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeliner(t, time.Millisecond, nil)
		for range 40 {
			p.burst(t, 5, 100, 0)
		}
		for _, want := range []time.Duration{2 * time.Millisecond, 0} {
			if held, _ := p.burst(t, 1, 100, 0); held != want {
				t.Errorf("held for %v, want %v", held, want)
			}
		}
	})
}

// A producer that goes on sending during a pause must not make the next one longer.
func TestPauseIsNoRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const round = time.Millisecond
		p := newPipeliner(t, round, nil)
		request, sent := produceRequest("t", 0, zeroBatch(10)), make(chan time.Time, 1000)
		go func() {
			defer close(sent)
			for i := range cap(sent) {
				sent <- time.Now()
				p.Write(frame(1, request))
				<-time.After(round * time.Duration(1+i*i%13) / 10)
			}
		}()
		var longest time.Duration
		for at := range sent {
			p.receive(t)
			longest = max(longest, time.Since(at))
		}
		if longest > pauseRounds*round {
			t.Errorf("an answer took %v", longest)
		}
	})
}

func TestProducerThatLingersItselfIsNotPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeliner(t, 20*time.Millisecond, map[string]string{"millrace.produce.linger.max.ms": "100"})
		for range 30 {
			p.burst(t, 5, 100, 6*time.Millisecond)
		}
		if p.paused != 0 {
			t.Errorf("paused for %v", p.paused)
		}
	})
}

// An acknowledgement shares its write with the next one only if that is there.
func TestAcknowledgementWaitsForNothing(t *testing.T) {
	poll := fetchRequest(12, fetchTopicOf("t", segment.TopicID{}, 0))
	poll.MinBytes, poll.MaxWaitMillis = 1<<20, 5000
	quick, stuck := produceRequest("t", 0, zeroBatch(10)), produceRequest("t", 0, zeroBatch(1000))
	for name, second := range map[string]kmsg.Request{"a long poll": poll, "a batch that is not committed": stuck} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPipeliner(t, time.Millisecond, nil)
				p.burst(t, 5, 100, 0)
				p.partition.decide(func(frame []byte, _ *fakeProposal) bool { return len(frame) > 1000 })
				began := time.Now()
				for _, request := range []kmsg.Request{quick, second, quick} {
					p.send(t, request)
				}
				if p.receive(t); time.Since(began) > time.Second {
					t.Errorf("answered after %v", time.Since(began))
				}
			})
		})
	}
}

func TestAcksZeroMayHangUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 1024, nil)
		n.topic(t, "t", 1, map[string]string{"millrace.compression": "none"})
		for range cap(n.processor) {
			n.processor <- struct{}{}
		}
		request, w := produceRequest("t", 0, batchOf(1)), n.connect()
		request.Acks = 0
		w.send(t, request)
		w.close()
		synctest.Wait()
		<-n.processor
		synctest.Wait()
		if stored := n.cluster.partition("t", 0).log.stored(); len(stored) != 1 {
			t.Errorf("%d batches were stored", len(stored))
		}
	})
}

// The log keeps the batches that it is given, while their frames are used again.
func TestBatchOutlivesItsFrame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipeliner(t, 0, nil)
		value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 2*minPooledFrame) }
		for i := range 20 {
			p.request(t, produceRequest("t", 0, segment.Build([]segment.Record{{Value: value(i)}}, segment.BuildOptions{})))
		}
		for i := range 20 {
			if !bytes.Contains(p.partition.frames[i], value(i)) {
				t.Errorf("batch %d was overwritten", i)
			}
		}
	})
}
