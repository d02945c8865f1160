package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server"
)

// TestUpgradeGolden finalizes a broker whose data directory is from the previous release.
func TestUpgradeGolden(t *testing.T) {
	data := testbroker.In(t.TempDir())
	old := testbroker.Start(t, nil, data, func(c *server.Config) { c.Version = metadata.JoinVersion("v0.1.0", metadata.MinLevel) })
	check(t, old.Close())
	broker := testbroker.Start(t, nil, data, func(c *server.Config) { c.Version = "v0.2.0" })
	var story outcome
	do := func(stdin any, line string) outcome {
		o := runIn(t, t.Context(), []string{"MILLRACE_BROKERS=" + broker.KafkaAddr()}, stdin, strings.Fields(line)...)
		story.out += fmt.Sprintf("$ millrace %s\n%s%s[exit %d]\n\n", line, o.err, o.out, o.code)
		return o
	}
	do("", "cluster upgrade status")
	do("", "cluster upgrade status --format json")
	do("", "cluster upgrade finalize --dry-run")
	do("", "cluster upgrade finalize")
	do(terminal("n\n"), "cluster upgrade finalize")
	do("", "cluster upgrade status --format yaml")
	do(terminal("y\n"), "cluster upgrade finalize")
	do("", "cluster upgrade status")
	do("", "cluster upgrade finalize")
	do("", "cluster upgrade finalize --format json")
	golden(t, "cluster-upgrade-story.text", story)
}
