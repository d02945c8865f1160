//go:build unix

package webhook

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

var campaignSeed = flag.Uint64("seed", 1, "chooses the faults of TestWebhookCampaign")

const (
	campaignBrokers = 3
	campaignCopies  = 2
	campaignKeys    = 40
	// Each record with a number that this divides is rejected, until the end.
	rejectEvery = 500
	// Each with a number that this divides fails once.
	failEvery = 47
)

// campaign is brokers and copies of a connector as processes, a producer and a receiver.
type campaign struct {
	t      *testing.T
	random *rand.Rand
	binary string
	file   string

	outageLength time.Duration

	cluster  *localcluster.Cluster
	client   *client.Client
	receiver *receiver
	copies   [campaignCopies]*exec.Cmd
	log      syncBuffer // of all copies

	outageStatus atomic.Int32 // what every request gets; 0 outside an outage
	letThrough   atomic.Bool  // the next request succeeds in spite of an outage
	halfFails    atomic.Bool
	failedOnce   sync.Map    // by number
	isFixed      atomic.Bool // no record is rejected any more
}

// TestWebhookCampaign has each fault happen once, or eight times with MILLRACE_TEST_LONG, in random order.
func TestWebhookCampaign(t *testing.T) {
	t.Parallel()
	t.Logf("-seed %d", *campaignSeed)
	c := startCampaign(t)

	faults := []func(){c.killCopy, c.stopCopy, c.killBroker, c.failEndpoint, c.flapEndpoint, c.failHalf}
	rounds := 1
	if os.Getenv("MILLRACE_TEST_LONG") != "" {
		faults = append(faults, c.freezeCopy)
		c.outageLength = 2 * defaultTiming.patience
		rounds = 8
	}

	stopProducing := c.produce()
	for range rounds {
		for _, i := range c.random.Perm(len(faults)) {
			c.awaitProgress()
			faults[i]()
		}
	}
	produced := stopProducing()

	rejected := produced / rejectEvery
	c.awaitAccepted(produced - rejected)
	for i := range c.copies {
		c.terminate(i)
	}
	checkKeyOrder(t, c.receiver.all())
	checkKeyOrder(t, c.receiver.accepted())
	c.checkLetters()

	c.isFixed.Store(true)
	c.startCopy(0)
	out, err := c.command("group", "redrive", group, "-y").CombinedOutput()
	if err != nil {
		t.Fatalf("group redrive: %v\n%s", err, out)
	}
	c.awaitAccepted(produced)

	c.checkRequests()
	t.Logf("%d records, %d rejected at first, %d requests", produced, rejected, len(c.receiver.all()))
}

func startCampaign(t *testing.T) *campaign {
	dir := t.TempDir()
	c := &campaign{
		t:        t,
		random:   rand.New(rand.NewPCG(*campaignSeed, 0)),
		binary:   testbinary.Build(t),
		file:     filepath.Join(dir, "app.yaml"),
		receiver: newReceiver(t),

		outageLength: 2 * time.Second,
	}
	c.receiver.use(c.respond)

	ports, err := localcluster.FreePorts(campaignBrokers)
	must(t, err)
	c.cluster, err = localcluster.New(localcluster.Config{Binary: c.binary, Dir: dir, Ports: ports})
	must(t, err)
	t.Cleanup(func() { c.cluster.Close(t.Context()) }) // that context has ended, so it kills them
	must(t, c.cluster.Start(t.Context()))

	c.client, err = client.Open(t.Context(), c.cluster.Addrs(), client.WithLogger(quietLog))
	must(t, err)
	t.Cleanup(func() { c.client.Close() })
	must(t, c.client.Admin().Create(t.Context(), client.TopicSpec{Name: "orders", Partitions: 6, Replicas: campaignBrokers}))

	entry := fmt.Sprintf("connectors: {billing: {type: webhook, topic: orders, secret_file: secret, url: %q}}", c.receiver.url())
	must(t, os.WriteFile(c.file, []byte(entry), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "secret"), []byte(secretA), 0o600))

	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.log.String())
		}
	})
	for i := range c.copies {
		c.startCopy(i)
	}
	return c
}

// respond takes its time, so that faults find requests under way.
func (c *campaign) respond(r request, _ http.Header) int {
	time.Sleep(rand.N(10 * time.Millisecond))
	number, _ := strconv.Atoi(r.data())

	switch outage := c.outageStatus.Load(); {
	case outage != 0 && !c.letThrough.Swap(false):
		return int(outage)
	case c.halfFails.Load() && rand.N(2) == 0:
		return http.StatusInternalServerError
	case number%rejectEvery == 0 && !c.isFixed.Load():
		return http.StatusUnprocessableEntity
	case number%failEvery != 0:
		return http.StatusOK
	}

	if _, hasFailed := c.failedOnce.LoadOrStore(number, true); !hasFailed {
		return http.StatusInternalServerError
	}
	return http.StatusOK
}

// produce writes the numbers from 1 on. stop returns the last, which is at least rejectEvery.
func (c *campaign) produce() (stop func() int) {
	keys := rand.New(rand.NewPCG(*campaignSeed, 1))
	stopping, beginStop := context.WithCancel(c.t.Context())

	last := 0
	var producing sync.WaitGroup
	producing.Go(func() {
		for stopping.Err() == nil || last < rejectEvery {
			records := make([]*client.Record, 10)
			for i := range records {
				last++
				records[i] = &client.Record{Topic: "orders", Key: fmt.Append(nil, keys.IntN(campaignKeys)), Value: fmt.Append(nil, last)}
			}

			if err := c.client.Produce(c.t.Context(), records...); err != nil {
				c.t.Errorf("produce: %v", err)
				return
			}
			time.Sleep(20 * time.Millisecond)
		}
	})
	c.t.Cleanup(producing.Wait)

	return func() int {
		beginStop()
		producing.Wait()
		return last
	}
}

// command returns one that is killed when the test ends.
func (c *campaign) command(args ...string) *exec.Cmd {
	args = append(args, "--brokers", strings.Join(c.cluster.Addrs(), ","))
	return exec.CommandContext(c.t.Context(), c.binary, args...)
}

func (c *campaign) startCopy(i int) {
	process := c.command("connector", "run", "-f", c.file)
	process.Stderr = &c.log
	must(c.t, process.Start())

	c.t.Cleanup(func() { process.Wait() })
	c.copies[i] = process
}

func (c *campaign) terminate(i int) {
	must(c.t, c.copies[i].Process.Signal(syscall.SIGTERM))
	must(c.t, c.copies[i].Wait())
}

// sleepUpTo lets a fault last for a random time.
func (c *campaign) sleepUpTo(longest time.Duration) {
	time.Sleep(time.Duration(c.random.Int64N(int64(longest))))
}

func (c *campaign) killCopy() {
	i := c.random.IntN(campaignCopies)
	c.t.Logf("kill copy %d", i)

	must(c.t, c.copies[i].Process.Kill())
	c.copies[i].Wait()
	c.sleepUpTo(time.Second)
	c.startCopy(i)
}

func (c *campaign) stopCopy() {
	i := c.random.IntN(campaignCopies)
	c.t.Logf("stop copy %d", i)

	c.terminate(i)
	c.sleepUpTo(time.Second)
	c.startCopy(i)
}

// freezeCopy outlasts the group's session, so the copy wakes with records that another has taken over.
func (c *campaign) freezeCopy() {
	i := c.random.IntN(campaignCopies)
	c.t.Logf("freeze copy %d", i)

	must(c.t, c.copies[i].Process.Signal(syscall.SIGSTOP))
	time.Sleep(12 * time.Second)
	c.sleepUpTo(5 * time.Second)
	must(c.t, c.copies[i].Process.Signal(syscall.SIGCONT))
}

func (c *campaign) killBroker() {
	node := 1 + c.random.IntN(campaignBrokers)
	c.t.Logf("kill broker %d", node)

	must(c.t, c.cluster.Kill(node))
	c.sleepUpTo(3 * time.Second)
	must(c.t, c.cluster.StartNode(node))
	must(c.t, c.cluster.WaitReady(c.t.Context(), node))
}

func (c *campaign) failEndpoint() {
	statuses := []int32{http.StatusServiceUnavailable, http.StatusBadGateway}
	status := statuses[c.random.IntN(len(statuses))]
	c.t.Logf("respond with %d", status)

	c.outageStatus.Store(status)
	c.sleepUpTo(c.outageLength)
	c.outageStatus.Store(0)
}

func (c *campaign) failHalf() {
	c.t.Log("respond to half of all requests with 500")
	c.halfFails.Store(true)
	c.sleepUpTo(c.outageLength)
	c.halfFails.Store(false)
}

// flapEndpoint has an outage in which a few requests succeed.
func (c *campaign) flapEndpoint() {
	const successes = 3
	c.t.Logf("respond with 502, but for %d requests", successes)

	c.outageStatus.Store(http.StatusBadGateway)
	for range successes {
		c.sleepUpTo(c.outageLength / successes)
		c.letThrough.Store(true)
	}

	time.Sleep(c.outageLength)
	c.checkLetters()
	c.outageStatus.Store(0)
}

// awaitProgress lets the next fault hit a connector that works.
func (c *campaign) awaitProgress() {
	c.sleepUpTo(time.Second)
	c.receiver.awaitRequests(len(c.receiver.all()) + 100)
}

func (c *campaign) awaitAccepted(records int) {
	c.t.Helper()
	var logged time.Time
	waitUntil(c.t, fmt.Sprint("the delivery of ", records, " records"), func() bool {
		time.Sleep(100 * time.Millisecond)

		numbers := map[string]bool{}
		for _, r := range c.receiver.accepted() {
			numbers[r.data()] = true
		}

		// If the wait fails, this tells a slow connector from one that has stopped.
		if time.Since(logged) > patience/10 {
			logged = time.Now()
			c.t.Logf("%d of %d records are delivered", len(numbers), records)
		}
		return len(numbers) >= records
	})
}

// checkLetters fails if a record that the receiver has not rejected is a dead letter.
func (c *campaign) checkLetters() {
	letters, err := c.client.Subscribe(c.t.Context(), client.Topics(letterTopic), client.Until(client.End()))
	must(c.t, err)

	for letter, err := range letters.Records(c.t.Context()) {
		must(c.t, err)
		number, _ := strconv.Atoi(string(letter.Value))
		if number%rejectEvery != 0 {
			c.t.Errorf("%d is a dead letter: %s", number, letter.Headers)
		}
	}
}

// checkRequests fails unless all requests are signed, and those of a record have one id and one body.
func (c *campaign) checkRequests() {
	firstOfNumber := map[string]request{}
	ids := map[string]bool{}

	for _, r := range c.receiver.all() {
		if _, seen := firstOfNumber[r.data()]; !seen {
			firstOfNumber[r.data()] = r
		}
		ids[r.id()] = true

		first := firstOfNumber[r.data()]
		if !r.isSignedWith(secretA) || r.id() != first.id() || string(r.body) != string(first.body) {
			c.t.Fatalf("%s %s came first, and then %v %s", first.id(), first.body, r.header, r.body)
		}
	}

	if len(ids) != len(firstOfNumber) {
		c.t.Errorf("%d records have %d ids", len(firstOfNumber), len(ids))
	}
	if strings.Contains(c.log.String(), private) {
		c.t.Error("the log shows the URL or a response")
	}
}
