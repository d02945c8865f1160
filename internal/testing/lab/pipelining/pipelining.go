// Package pipelining shows that a campaign has exercised pipelined replication, which brokers use
// only on a link with a delay (docs/internals/pipelining.md).
package pipelining

import (
	"context"
	"errors"
	"regexp"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/timeutil"
)

const (
	metric = "millrace_replication_pipelined_requests_total"

	// scrapeInterval is short, since a broker that is killed takes its counts with it.
	scrapeInterval = time.Second
	// scrapeTimeout bounds the wait for a broker that is paused or unplugged.
	scrapeTimeout = 2 * time.Second
)

// ErrNone is the failure of a run with a delay in which no request was pipelined.
var ErrNone = errors.New("the links had a delay, but " + metric + " shows no request, so pipelining was not tested; use -rtt 0 for a build without it")

var sample = regexp.MustCompile(`(?m)^` + metric + `\{.*\bpeer="(\d+)".*\} (\S+)$`)

// Counter adds up the pipelined requests of a cluster's brokers, across their restarts. It misses
// those of a process's last second.
type Counter struct {
	cancel   context.CancelFunc
	scraping sync.WaitGroup

	mu       sync.Mutex
	requests map[series]int64
}

// series is the requests of one process to one broker.
type series struct{ pid, peer int }

// Watch scrapes the brokers' metrics until Close.
func Watch(cluster *localcluster.Cluster) *Counter {
	ctx, cancel := context.WithCancel(context.Background())
	c := &Counter{cancel: cancel, requests: map[series]int64{}}

	for n := 1; n <= cluster.Nodes(); n++ {
		c.scraping.Go(func() {
			for timeutil.Sleep(ctx, scrapeInterval) {
				c.scrape(ctx, cluster, n)
			}
		})
	}
	return c
}

// Close stops the scraping. The counts stay.
func (c *Counter) Close() {
	c.cancel()
	c.scraping.Wait()
}

// scrape reads the metrics of broker n, if it responds.
func (c *Counter) scrape(ctx context.Context, cluster *localcluster.Cluster, n int) {
	ctx, cancel := context.WithTimeout(ctx, scrapeTimeout)
	defer cancel()

	pid := cluster.Pid(n)
	page, err := cluster.Admin().Get(ctx, cluster.HTTPAddr(n), "/metrics")
	if err != nil || cluster.Pid(n) != pid { // a fault has hit the broker
		return
	}
	c.record(pid, string(page))
}

// record keeps the counts on a process's page of metrics.
func (c *Counter) record(pid int, page string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, match := range sample.FindAllStringSubmatch(page, -1) {
		peer, peerErr := strconv.Atoi(match[1])
		count, countErr := strconv.ParseFloat(match[2], 64)
		if peerErr == nil && countErr == nil {
			c.requests[series{pid, peer}] = int64(count)
		}
	}
}

// Total returns the number of all pipelined requests.
func (c *Counter) Total() int64 {
	return c.sum(func(series) bool { return true })
}

// To returns the number of pipelined requests to one broker.
func (c *Counter) To(peer int) int64 {
	return c.sum(func(s series) bool { return s.peer == peer })
}

func (c *Counter) sum(counts func(series) bool) (total int64) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for s, requests := range c.requests {
		if counts(s) {
			total += requests
		}
	}
	return total
}
