package webhook

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
)

const (
	benchRecords = 50_000
	benchKeys    = 1000
)

// countingServer responds at once, and times a round from its first request to its last.
type countingServer struct {
	count atomic.Int64
	began atomic.Pointer[time.Time]
	took  chan time.Duration
}

func (s *countingServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	w.WriteHeader(http.StatusNoContent)

	switch s.count.Add(1) % benchRecords {
	case 1:
		s.began.Store(new(time.Now()))
	case 0:
		s.took <- time.Since(*s.began.Load())
	}
}

// BenchmarkWebhookRatio drains a backlog, in turns with a bare loop that posts a finished body of the same
// size, unsigned and without a timeout. The goal is a ratio of 0.7.
func BenchmarkWebhookRatio(b *testing.B) {
	counter := &countingServer{took: make(chan time.Duration, 1)}
	server := httptest.NewServer(counter)
	defer server.Close()

	r := newRig(b, 0)
	r.url = server.URL
	value := fmt.Appendf(nil, `{"id":12345,"status":"paid","note":%q}`, strings.Repeat("x", 200))

	var bare, connector time.Duration
	for round := 0; b.Loop(); round++ {
		r.topic = fmt.Sprint("orders-", round)
		r.CreateTopic(r.topic, 4)

		records := make([]*client.Record, benchRecords)
		for i := range records {
			records[i] = &client.Record{Topic: r.topic, Key: fmt.Append(nil, "k", i%benchKeys), Value: value}
		}
		r.SendRecords(records...)

		postInLoop(b, server.URL, bodyOf(records[0]))
		bare += <-counter.took

		c := r.start()
		connector += <-counter.took
		c.stop()
	}

	requests := float64(b.N * benchRecords)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(requests/bare.Seconds(), "bare/s")
	b.ReportMetric(requests/connector.Seconds(), "webhooks/s")
	b.ReportMetric(bare.Seconds()/connector.Seconds(), "ratio")
}

func postInLoop(b *testing.B, url string, body []byte) {
	bareClient := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: defaultConcurrency}}
	defer bareClient.CloseIdleConnections()

	var sent atomic.Int64
	var workers sync.WaitGroup
	for range defaultConcurrency {
		workers.Go(func() {
			for sent.Add(1) <= benchRecords {
				response, err := bareClient.Post(url, "application/json", bytes.NewReader(body))
				if err != nil {
					b.Error(err)
					return
				}
				response.Body.Close()
			}
		})
	}
	workers.Wait()

	if b.Failed() {
		b.FailNow()
	}
}
