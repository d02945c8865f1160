package cli

import (
	"encoding/json"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/doctor"
	"github.com/millrace/millrace/internal/fstype"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
)

// wantItem demands the status of an item in the JSON of doctor --production, and a text in its checks.
func wantItem(t *testing.T, o outcome, name string, status doctor.Status, text string) {
	t.Helper()
	var list doctor.Checklist
	check(t, json.Unmarshal([]byte(o.out), &list))

	for _, item := range list.Items {
		if item.Name != name {
			continue
		}
		checks, err := json.Marshal(item.Checks)
		check(t, err)
		if item.Status != status || !strings.Contains(string(checks), text) {
			t.Errorf("%s is %s, want %s with %q: %s", name, item.Status, status, text, checks)
		}
		return
	}
	t.Errorf("the checklist lacks %s", name)
}

// TestDoctorProductionFollowsItsAdvice covers the facts that come from a real broker.
func TestDoctorProductionFollowsItsAdvice(t *testing.T) {
	data := t.TempDir()
	broker := testbroker.Start(t, map[string]string{"allow.everyone.if.no.acl.found": "true", "millrace.http.metrics.login": "false"}, testbroker.In(data),
		func(c *server.Config) { c.HTTPAddr = "0.0.0.0:0" })
	on := func(line string) outcome {
		return run(t, "", append(strings.Fields(line), "-b", broker.KafkaAddr(), "--timeout=4m")...)
	}
	wantOutcome(t, on("topic create orders -c millrace.durability=replicated"), app.ExitOK)

	before := on("doctor --production --format=json")
	wantOutcome(t, before, app.ExitError)
	wantItem(t, before, "replicas", doctor.ToDo, "only 1 broker")
	wantItem(t, before, "durability", doctor.ToDo, "topic orders")
	wantItem(t, before, "retention", doctor.ToDo, "millrace topic alter orders --set retention.bytes=SIZE")
	wantItem(t, before, "security", doctor.ToDo, "millrace security init")
	wantItem(t, before, "security", doctor.ToDo, "has no ACL")
	wantItem(t, before, "http", doctor.ToDo, "to anybody")
	wantItem(t, before, "metrics", doctor.ToDo, "since the start")
	wantOutcome(t, before, app.ExitError, "broker 1: its file system is "+fstype.Of(data))

	wantOutcome(t, on("topic alter orders --set retention.bytes=1MB -y"), app.ExitOK)
	_, port, err := net.SplitHostPort(broker.Info().HTTP)
	check(t, err)
	scrape, err := http.Get("http://127.0.0.1:" + port + "/metrics")
	check(t, err)
	scrape.Body.Close()

	after := on("doctor --production --format=json")
	wantItem(t, after, "retention", doctor.OK, "fill 0%")
	wantItem(t, after, "metrics", doctor.OK, "are being read")

	// The items that depend on this machine are skipped too.
	const skip = "health,replicas,racks,membership,durability,archive,encryption,disk,limits,clocks,versions,security,http,clients"
	wantOutcome(t, on("doctor --production --skip "+skip), app.ExitOK, "racks       skipped", "4 ok, 14 skipped, 3 by hand")
	wantOutcome(t, on("doctor"), app.ExitOK, "0 failures")
}

func TestDoctorProductionRefusals(t *testing.T) {
	dead := noBroker(t)
	doctorWith := func(flags string) outcome {
		return run(t, "", append(strings.Fields("doctor "+flags), "-b", dead, "--timeout=4m")...)
	}
	wantOutcome(t, doctorWith("--production --skip zones"), app.ExitUsage, `"zones" is no item`, "racks")
	wantOutcome(t, doctorWith("--skip racks"), app.ExitUsage, "add --production")
	wantOutcome(t, doctorWith("--production --local"), app.ExitUsage, "leave one out")
	wantOutcome(t, doctorWith("--production"), app.ExitUnreachable, "security    not checked  no broker answered")
}
