package cli

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var searchMegabytes = flag.Int("search-mb", 100, "the size of the topic in BenchmarkSearchAgainstConsume")

// BenchmarkSearchAgainstConsume searches a topic of 1 kB events and consumes it, in turn, each in a
// process of its own. It reports the ratio of their rates, and on Linux each one's peak memory, which
// must not grow with -search-mb.
func BenchmarkSearchAgainstConsume(b *testing.B) {
	const topic = "searched"
	fillWithEvents(b, topic, *searchMegabytes*1000)

	for _, c := range []struct{ name, condition string }{{"key", "--key=o-7"}, {"text", "--text=refunded"}, {"everything", "--text=item"}} {
		b.Run(c.name, func(b *testing.B) {
			var searching, consuming cost
			for b.Loop() {
				searching.run(b, "search", topic, c.condition, "--max-time=0")
				consuming.run(b, "consume", topic, "-e")
			}

			b.ReportMetric(consuming.time.Seconds()/searching.time.Seconds(), "search/consume")
			b.ReportMetric(searching.peakMB, "search-MB")
			b.ReportMetric(consuming.peakMB, "consume-MB")
		})
	}
}

func fillWithEvents(b *testing.B, topic string, count int) {
	kafka, err := kgo.NewClient(kgo.SeedBrokers(brokerAddress), kgo.DefaultProduceTopic(topic))
	if err != nil {
		b.Fatal(err)
	}
	defer kafka.Close()
	if _, err := kadm.NewClient(kafka).CreateTopic(b.Context(), 6, 1, nil, topic); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { Main([]string{"topic", "delete", topic, "-y", "-b", brokerAddress}, backgroundEnvironment()) })

	random := rand.New(rand.NewPCG(1, 2))
	values := make([][]byte, 5000)
	for i := range values {
		for len(values[i]) < 1000 {
			values[i] = fmt.Appendf(values[i], `{"article":"item-%x","state":"ordered","price":%d}`, random.Uint32(), random.IntN(10_000))
		}
	}

	var produced kgo.FirstErrPromise
	for i := range count {
		kafka.Produce(b.Context(), &kgo.Record{Key: fmt.Append(nil, "o-", i), Value: values[i%len(values)]}, produced.Promise())
	}
	if err := produced.Err(); err != nil {
		b.Fatal(err)
	}
}

// cost is what the runs of a command have taken.
type cost struct {
	time   time.Duration
	peakMB float64
}

// run runs a command line in a process whose output is thrown away.
func (c *cost) run(b *testing.B, args ...string) {
	command := exec.Command(os.Args[0], append(args, "-b", brokerAddress)...)
	command.Env = append(os.Environ(), "MILLRACE_TEST_MAIN=1")

	began := time.Now()
	if err := command.Start(); err != nil {
		b.Fatal(err)
	}
	ended := make(chan error)
	go func() { ended <- command.Wait() }()

	samples := time.NewTicker(10 * time.Millisecond)
	defer samples.Stop()
	for {
		select {
		case <-samples.C:
			c.peakMB = max(c.peakMB, peakMegabytes(command.Process.Pid))
		case err := <-ended:
			if err != nil {
				b.Fatalf("millrace %s: %v", args[0], err)
			}
			c.time += time.Since(began)
			return
		}
	}
}

// peakMegabytes returns the most memory that a running process has had, or 0 if that is unknown.
func peakMegabytes(pid int) float64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	number, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
	kilobytes, _ := strconv.ParseFloat(number, 64)
	return kilobytes / 1000
}
