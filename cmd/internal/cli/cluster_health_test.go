package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/internal/testing/testbroker"
)

// Errors of requests are worth an alert, so asking whether all is well must not cause one.
func TestLookingAtBrokersCountsNoError(t *testing.T) {
	broker := testbroker.Start(t, nil, testbroker.WithHTTP)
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
