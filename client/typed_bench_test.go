//go:build unix

package client_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
)

// BenchmarkTypedSend compares a typed topic with the bytes codec to franz-go with the same options.
// Each iteration is a round of both, in alternating order; typed/bare is the median of the rounds'
// ratios of records a second. typed/bare-cpu compares records for each second of processor time,
// the broker's included, and so depends less on what else the machine does.
//
//	go test ./client -run '^$' -bench TypedSend -benchtime 10x
func BenchmarkTypedSend(b *testing.B) {
	for _, size := range []int{100, 1024} {
		b.Run(fmt.Sprintf("async/%dB", size), func(b *testing.B) {
			s := newSendBench(b, size)
			s.compare(b, 100<<20/size, s.typedAsync, s.bareAsync)
		})
		b.Run(fmt.Sprintf("one-at-a-time/%dB", size), func(b *testing.B) {
			s := newSendBench(b, size)
			s.compare(b, 300, s.typedSync, s.bareSync)
		})
	}
}

type sendBench struct {
	ctx    context.Context
	client *client.Client
	topic  *client.TypedTopic[[]byte]
	bare   *kgo.Client
	values [][]byte
	failed atomic.Pointer[error]
}

func newSendBench(b *testing.B, size int) *sendBench {
	s := &sendBench{ctx: b.Context(), values: make([][]byte, 4096)}
	must := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	var err error
	s.client, err = client.Open(s.ctx, addresses)
	must(err)
	b.Cleanup(func() { s.client.Close() })
	s.bare, err = kgo.NewClient(s.client.ProducerOptions()...)
	must(err)
	b.Cleanup(s.bare.Close)
	name := fmt.Sprint("typed-send-", topicCount.Add(1))
	must(s.client.Admin().Create(s.ctx, client.TopicSpec{Name: name, Partitions: 3}))
	s.topic = client.NewTopic(s.client, name, client.Bytes(), nil)
	random := rand.New(rand.NewPCG(1, 2))
	for i := range s.values { // text that compresses about as well as JSON events do
		for len(s.values[i]) < size {
			s.values[i] = fmt.Appendf(s.values[i], `{"customer":"c-%d","items":%d,"status":"paid"}`, random.IntN(1e6), random.IntN(9))
		}
		s.values[i] = s.values[i][:size]
	}
	return s
}

func (s *sendBench) note(err error) {
	if err != nil {
		kept := err // only a failure allocates
		s.failed.Store(&kept)
	}
}

func (s *sendBench) processorTime() time.Duration {
	var usage syscall.Rusage
	s.note(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func (s *sendBench) value(i int) []byte { return s.values[i%len(s.values)] }

func (s *sendBench) typedAsync(n int) {
	done := func(_ client.Ack, err error) { s.note(err) }
	for i := range n {
		s.topic.SendAsync(s.ctx, s.value(i), done)
	}
	s.note(s.client.Flush(s.ctx))
}

func (s *sendBench) bareAsync(n int) {
	done := func(_ *kgo.Record, err error) { s.note(err) }
	for i := range n {
		s.bare.Produce(s.ctx, &kgo.Record{Topic: s.topic.Name(), Value: s.value(i)}, done)
	}
	s.note(s.bare.Flush(s.ctx))
}

func (s *sendBench) typedSync(n int) {
	for i := range n {
		_, err := s.topic.Send(s.ctx, s.value(i))
		s.note(err)
	}
}

func (s *sendBench) bareSync(n int) {
	for i := range n {
		s.note(s.bare.ProduceSync(s.ctx, &kgo.Record{Topic: s.topic.Name(), Value: s.value(i)}).FirstErr())
	}
}

func (s *sendBench) compare(b *testing.B, records int, typed, bare func(n int)) {
	sides := [2]func(int){typed, bare}
	typed(records) // both connect and fill their pools
	bare(records)
	var ratios []float64
	var total, cpu [2]time.Duration
	for b.Loop() {
		var took [2]time.Duration
		for turn := range sides {
			side, begin, used := (turn+len(ratios))%2, time.Now(), s.processorTime()
			sides[side](records)
			took[side] = time.Since(begin)
			total[side] += took[side]
			cpu[side] += s.processorTime() - used
		}
		ratios = append(ratios, took[1].Seconds()/took[0].Seconds())
	}
	if err := s.failed.Load(); err != nil {
		b.Fatal(*err)
	}
	slices.Sort(ratios)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(ratios[len(ratios)/2], "typed/bare")
	b.ReportMetric(cpu[1].Seconds()/cpu[0].Seconds(), "typed/bare-cpu")
	b.ReportMetric(float64(records*len(ratios))/total[0].Seconds(), "typed-records/s")
	b.ReportMetric(float64(records*len(ratios))/total[1].Seconds(), "bare-records/s")
}
