package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/server"
)

// Errors of requests are worth an alert, so asking whether all is well must not cause one.
func TestLookingAtBrokersCountsNoError(t *testing.T) {
	const free = "127.0.0.1:0"
	broker, err := server.Open(t.Context(), server.Config{DataDir: t.TempDir(), NodeID: 1, KafkaAddr: free, RPCAddr: free, HTTPAddr: free})
	check(t, err)
	defer func() { check(t, broker.Close()) }()
	awaitReady(t, broker)
	for _, command := range []string{"health", "brokers"} {
		run(t, "", "cluster", command, "-b", broker.KafkaAddr(), "--timeout", "1m")
	}
	defer http.DefaultClient.CloseIdleConnections()
	var page []byte
	clitest.PollUntil(t, func() bool { // a scrape leaves out what is late
		response, err := http.Get("http://" + broker.Info().HTTP + "/metrics")
		check(t, err)
		defer response.Body.Close()
		page, err = io.ReadAll(response.Body)
		check(t, err)
		return strings.Contains(string(page), `millrace_kafka_request_duration_seconds_count{api="DescribeCluster"}`)
	})
	for line := range strings.Lines(string(page)) {
		if strings.HasPrefix(line, "millrace_kafka_requests_total{") && strings.Contains(line, `error="INVALID_REQUEST"`) {
			t.Error(line)
		}
	}
}
