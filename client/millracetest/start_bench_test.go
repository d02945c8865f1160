package millracetest_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
)

// scope is a test that ends earlier than the one around it.
type scope struct {
	testing.TB
	cleanups []func()
}

func (s *scope) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

func (s *scope) end() {
	for _, f := range slices.Backward(s.cleanups) {
		f()
	}
}

// BenchmarkStart reports the median time from the call of Start until the brokers are ready, a
// topic is created, a record is acknowledged, a group has read it, and everything has ended; and
// the longest time until they were ready.
func BenchmarkStart(b *testing.B) {
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprintf("nodes=%d", nodes), func(b *testing.B) {
			times := map[string][]float64{}
			for b.Loop() {
				begin := time.Now()
				firstSteps(b, nodes, func(step string) { times[step] = append(times[step], time.Since(begin).Seconds()*1000) })
			}
			for step, all := range times {
				slices.Sort(all)
				b.ReportMetric(all[len(all)/2], step+"-ms")
			}
			b.ReportMetric(slices.Max(times["1-ready"]), "worst-ready-ms")
			b.ReportMetric(0, "ns/op")
		})
	}
}

func firstSteps(b *testing.B, nodes int, reached func(step string)) {
	t := &scope{TB: b}
	defer reached("5-ended")
	defer t.end()
	cluster := millracetest.Start(t, millracetest.Nodes(nodes))
	reached("1-ready")
	cluster.CreateTopic("orders", 3)
	reached("2-created")
	cluster.Send("orders", "tea")
	reached("3-acked")
	sub, err := cluster.Client().Subscribe(b.Context(), client.Topics("orders"), client.Group("billing"))
	if err != nil {
		b.Fatal(err)
	}
	for _, err := range sub.Records(b.Context()) {
		if err != nil {
			b.Fatal(err)
		}
		reached("4-group-read")
		break
	}
}
