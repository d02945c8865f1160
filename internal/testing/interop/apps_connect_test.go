//go:build interop

package interop

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// quickWorker shortens the timers of a Connect worker. Without the last setting, the worker that
// follows a killed one waits five minutes for that one to return.
var quickWorker = []string{
	"plugin.discovery=service_load",
	"offset.flush.interval.ms=1000",
	"session.timeout.ms=15000",
	"scheduled.rebalance.max.delay.ms=0",
}

// connect: a worker in distributed mode copies a file to a topic exactly once, and the topic to a
// file. The broker that coordinates the source's transactions is killed, and then the worker. The
// next worker has only what Connect keeps in Millrace: connectors, source offsets, committed offsets.
func connect(t *testing.T, s *stage) string {
	topic := s.create(t, "lines")
	file, listener := s.properties(t, "Kafka Connect", "", append(quickWorker, "consumer.session.timeout.ms=15000")...)
	dir := filepath.Dir(file)
	in, err := os.Create(filepath.Join(dir, "in.txt"))
	check(t, err)
	defer in.Close()
	var sent []*kgo.Record
	feed := func() int {
		for range 10 {
			line := fmt.Appendf(nil, "line %d", len(sent))
			_, err := fmt.Fprintf(in, "%s\n", line)
			check(t, err)
			sent = append(sent, &kgo.Record{Value: line})
		}
		return len(sent)
	}
	var sunk []record
	arrived := func() error {
		out, err := os.ReadFile(filepath.Join(dir, "out.txt"))
		if err != nil {
			return err
		}
		sunk = nil
		for line := range strings.Lines(string(out)) {
			sunk = append(sunk, recordsOf([]*kgo.Record{{Value: []byte(strings.TrimSuffix(line, "\n"))}})...)
		}
		return judge(recordsOf(sent), distinct(sunk, content))
	}

	const class = "org.apache.kafka.connect.cli.ConnectDistributed"
	worker := launch(t, dir, class, file)
	for _, connector := range recipes(t, "Kafka Connect", "json") {
		worker.until(t, func() error { return post("http://"+listener+"/connectors", connector) })
	}
	feed()
	worker.until(t, arrived)
	node := s.coordinatorOf(t, "connect-source-")
	s.flow(t, worker, topic, feed)
	check(t, s.nodes.Kill(node))
	s.flow(t, worker, topic, feed)
	worker.kill()
	worker = launch(t, dir, class, file)
	feed()
	worker.until(t, func() error { return s.hasCommitted(t, topic, len(sent)) })
	worker.until(t, arrived)

	check(t, judge(recordsOf(sent), s.readCommitted(t, topic)))
	return fmt.Sprintf("source: %d lines exactly once; sink: all of them, %d again", len(sent), len(sunk)-len(sent))
}

// post creates a connector. It may exist, from an attempt whose response was an error.
func post(url, connector string) error {
	client := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Post(url, "application/json", strings.NewReader(connector))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusCreated && !strings.Contains(string(body), "already exists") {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	return err
}
