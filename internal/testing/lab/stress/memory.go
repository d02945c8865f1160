package stress

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	floodTopic      = "load"
	floodPartitions = 48
	loadedFor       = 30 * time.Second
	// stalledClients is the size of each crowd that never reads, at each broker.
	stalledClients = 100
)

// load is one kind of client. run moves records until ctx ends, and reports their bytes or an error.
type load struct {
	name            string
	clients         int
	run             func(ctx context.Context, client int, report func(bytes int, err error))
	bytes, failures atomic.Int64
}

// withinMemory fails if a broker's peak passes its --memory, or if a kind of client gets nothing done.
func withinMemory(ctx context.Context, o options, c *localcluster.Cluster) (failures error) {
	if o.secure {
		return errors.New("this campaign has no -secure")
	}
	if err := errors.Join(createTopics(ctx, c), createTopic(ctx, c, floodTopic, floodPartitions, nil)); err != nil {
		return err
	}
	lines := func(size, count int) []byte {
		return bytes.Repeat(fmt.Appendf(nil, "{\"value\":\"%x\"}\n", noise(size/2)), count)
	}
	loads := []*load{
		{name: "producers", clients: 48, run: producing(c)},
		{name: "producers, acks=0", clients: 8, run: producing(c, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())},
		{name: "HTTP writers, 7 MB", clients: 16, run: requesting(c, http.MethodPost, lines(1000, 7000))},
		{name: "HTTP writers, 500 kB", clients: 64, run: requesting(c, http.MethodPost, lines(100, 4500))},
		{name: "HTTP readers", clients: 100, run: requesting(c, http.MethodGet, nil)},
	}
	var stalled crowd
	defer stalled.leave()
	for _, h := range behaviors(false) {
		for _, address := range c.Addrs() {
			if strings.HasPrefix(h.name, "unread") {
				failures = errors.Join(failures, stalled.arrive(ctx, address, stalledClients, h, c.Admin()))
			}
		}
	}
	loaded, cancel := context.WithTimeout(ctx, loadedFor)
	defer cancel()
	var clients sync.WaitGroup
	for _, l := range loads {
		for i := range l.clients {
			clients.Go(func() {
				l.run(loaded, i, func(bytes int, err error) {
					if err == nil {
						l.bytes.Add(int64(bytes))
					} else if loaded.Err() == nil && l.failures.Add(1) == 1 {
						fmt.Printf("%s: %v\n", l.name, err)
					}
				})
			})
		}
	}
	clients.Wait()
	for _, l := range loads {
		fmt.Printf("%3d %-22s %6d MB, %d errors\n", l.clients, l.name, l.bytes.Load()/1e6, l.failures.Load())
		if l.bytes.Load() == 0 {
			failures = errors.Join(failures, fmt.Errorf("%s got nothing done", l.name))
		}
	}
	for n := 1; n <= c.Nodes(); n++ {
		peak, err := memory(c.Pid(n), "VmHWM")
		peak = (peak + 1) << 20 / 1e6
		program, programErr := memory(c.Pid(n), "RssFile")
		fmt.Printf("broker %d: a peak of %d MB; %d MiB of the executable are resident\n", n, peak, program)

		failures = errors.Join(failures, err, programErr)
		if peak > o.megabytes {
			failures = errors.Join(failures, fmt.Errorf("broker %d has passed its %d MB", n, o.megabytes))
		}
	}
	return failures
}

// producing writes records that do not compress, as fast as the brokers take them.
func producing(c *localcluster.Cluster, opts ...kgo.Opt) func(context.Context, int, func(int, error)) {
	const size, count = 10_000, 400
	values := noise(size * count)
	opts = append(opts, kgo.SeedBrokers(c.Addrs()...), kgo.DefaultProduceTopic(floodTopic), kgo.MaxBufferedRecords(count),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	return func(ctx context.Context, _ int, report func(int, error)) {
		client, err := kgo.NewClient(opts...)
		if err != nil {
			report(0, err)
			return
		}
		defer client.Close()
		for i := 0; ctx.Err() == nil; i++ {
			client.Produce(ctx, kgo.SliceRecord(values[i%count*size:][:size]), func(_ *kgo.Record, err error) { report(size, err) })
		}
	}
}

// requesting sends one request to the HTTP API again and again, and pauses after an error.
func requesting(c *localcluster.Cluster, method string, body []byte) func(context.Context, int, func(int, error)) {
	send := func(ctx context.Context, address string) (int, error) {
		request, err := http.NewRequestWithContext(ctx, method, "http://"+address+"/api/v1/topics/"+floodTopic+"/records", bytes.NewReader(body))
		if err != nil {
			return 0, err
		}
		request.Header.Set("Content-Type", "application/x-ndjson")
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return 0, err
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %.300s", response.Status, bytes.TrimSpace(text))
		}
		return max(len(body), len(text)), err
	}
	return func(ctx context.Context, client int, report func(int, error)) {
		for ctx.Err() == nil {
			n, err := send(ctx, c.HTTPAddr(1+client%c.Nodes()))
			if report(n, err); err != nil {
				timeutil.Sleep(ctx, time.Second)
			}
		}
	}
}
