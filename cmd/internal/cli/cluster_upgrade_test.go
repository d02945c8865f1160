package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server"
)

// TestUpgradeGolden finalizes a broker whose data directory is from a release of level 1.
func TestUpgradeGolden(t *testing.T) {
	const free = "127.0.0.1:0"
	config := server.Config{DataDir: t.TempDir(), NodeID: 1, KafkaAddr: free, RPCAddr: free, HTTPAddr: "none"}
	var broker *server.Broker
	for _, config.Version = range []string{metadata.JoinVersion("v0.1.0", 1), "v0.2.0"} {
		var err error
		if broker != nil {
			err = broker.Close()
		}
		if err == nil {
			broker, err = server.Open(t.Context(), config)
		}
		if err == nil {
			err = broker.WaitReady(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	defer broker.Close()
	var story outcome
	do := func(stdin any, line string) outcome {
		o := runIn(t, t.Context(), []string{"MILLRACE_BROKERS=" + broker.KafkaAddr()}, stdin, strings.Fields(line)...)
		story.out += fmt.Sprintf("$ millrace %s\n%s%s[exit %d]\n\n", line, o.err, o.out, o.code)
		return o
	}
	do("", "cluster upgrade status")
	do("", "cluster upgrade status --format json")
	do("", "cluster config set millrace.max.topics=5")
	do("", "consume t -g q --share")
	do("", "cluster upgrade finalize --dry-run")
	do("", "cluster upgrade finalize")
	do(terminal("n\n"), "cluster upgrade finalize")
	do("", "cluster upgrade status --format yaml")
	do(terminal("y\n"), "cluster upgrade finalize")
	do("", "cluster upgrade status")
	do("", "cluster upgrade finalize")
	do("", "cluster upgrade finalize --format json")
	do("", "cluster config set millrace.max.topics=5")
	golden(t, "cluster-upgrade-story.text", story)
}
