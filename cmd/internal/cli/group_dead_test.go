package cli

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/app/probe"
	"github.com/millrace/millrace/internal/testing/testbroker"
)

// requestCounter is a hook that counts the requests of a client.
type requestCounter struct{ atomic.Int64 }

func (c *requestCounter) OnBrokerWrite(kgo.BrokerMetadata, int16, int, time.Duration, time.Duration, error) {
	c.Add(1)
}

func TestQueuesWithoutDeadLettersShareTheirRequests(t *testing.T) {
	t.Parallel()
	const queues = 20
	address := testbroker.Start(t, nil).KafkaAddr()

	// Half of the dead-letter topics are empty, and the default ones do not exist yet.
	file := "queues:\n"
	for i := range queues / 2 {
		file += fmt.Sprintf("  named%d: {dead_letter: dead%[1]d}\n  default%[1]d: {}\n", i)
	}
	must(t, file, "apply", "-f", "-", "-b", address)

	var requests requestCounter
	c, err := client.Open(t.Context(), []string{address}, client.WithKgo(kgo.WithHooks(&requests)))
	check(t, err)
	defer c.Close()
	groups, err := c.Admin().Lag(t.Context())
	check(t, err)

	requests.Store(0)
	counts := probe.StillDead(t.Context(), &app.App{Timeout: time.Minute}, c, groups)
	if len(counts) != queues || requests.Load() >= queues/2 {
		t.Errorf("%d queues took %d requests", len(counts), requests.Load())
	}
}
