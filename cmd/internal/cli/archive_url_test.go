package cli

import (
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
)

func TestListAndVerifyFindTheClustersArchive(t *testing.T) {
	archive := t.TempDir()
	broker := testbroker.Start(t, map[string]string{"offsets.topic.num.partitions": "1"}, func(c *server.Config) { c.Archive = archive })
	b := ownBroker{t: t, address: broker.KafkaAddr()}
	b.want("", "topic create orders -p 1", app.ExitOK)
	b.want("", "archive sync", app.ExitOK)

	b.want("", "archive list", app.ExitOK, "orders")
	b.want("", "archive verify", app.ExitOK, "has all its objects")

	// With a URL no cluster is asked, so a profile that is missing stops nothing.
	b.want("", "archive list "+archive+" -P missing", app.ExitOK, "orders")

	wantOutcome(t, run(t, "", "archive", "list"), app.ExitUsage, "needs a directory or an s3:// or azure:// URL, since the cluster has no archive")
}
