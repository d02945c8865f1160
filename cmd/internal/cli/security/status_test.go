package security

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/internal/protocol/tags"
)

// TestSecurityStatusNamesEachStep follows the reports of two brokers through a migration.
func TestSecurityStatusNamesEachStep(t *testing.T) {
	reports := map[int32]*tags.BrokerStatus{1: nil, 2: nil}
	// report changes the fields that a status has, on the brokers given.
	report := func(status string, nodes ...int32) {
		for _, node := range nodes {
			if reports[node] == nil {
				reports[node] = &tags.BrokerStatus{HTTP: ":9644"}
			}
			if err := json.Unmarshal([]byte(strings.ReplaceAll(status, "OTHER", fmt.Sprint(3-node))), reports[node]); err != nil {
				t.Fatal(err)
			}
		}
	}
	const (
		plain  = `{"name":"PLAINTEXT","protocol":"PLAINTEXT","address":"0.0.0.0:9092","connections":12}`
		secure = `{"name":"SASL_SSL","protocol":"SASL_SSL","address":"0.0.0.0:9093","login":true}`
	)
	var page bytes.Buffer
	for _, step := range []struct {
		status string
		nodes  []int32
		whole  bool
	}{
		{`{}`, []int32{1}, true},
		{`{}`, []int32{2}, false},
		{`{"brokers":[{"node":1,"rpc":"a:33145"},{"node":2,"rpc":"b:33145"}],
			"security":{"listeners":[` + plain + `],"rpc":{"mode":"off","links":[{"node":OTHER,"protocol":"plaintext"}]}}}`, []int32{1, 2}, false},
		{`{"certificates_expire":"2031-01-02T03:04:05Z","security":{"rpc":{"mode":"optional"}}}`, []int32{1}, false},
		{`{"security":{"rpc":{"mode":"optional","problem":"its certificate is wrong"}}}`, []int32{2}, true},
		{`{"security":{"rpc":{"problem":"","links":[{"node":OTHER,"protocol":"tls"}]}}}`, []int32{1, 2}, false},
		{`{"security":{"rpc_tls_recorded":true,"rpc":{"mode":"required"}}}`, []int32{1, 2}, false},
		{`{"security":{"listeners":[` + plain + `,` + secure + `]}}`, []int32{1, 2}, false},
		{`{"security":{"has_superuser":true}}`, []int32{1, 2}, false},
		{`{"security":{"authorizer":"log"}}`, []int32{1, 2}, false},
		{`{"security":{"authorizer":"enforce"}}`, []int32{1}, false},
		{`{"security":{"authorizer":"enforce"}}`, []int32{2}, false},
		{`{"security":{"listeners":[` + secure + `]}}`, []int32{1, 2}, false},
		{`{"https":true}`, []int32{1, 2}, true},
	} {
		report(step.status, step.nodes...)
		if out := summarizeSecurity(reports); step.whole {
			page.WriteString("-----\n")
			out.write(&page)
			page.WriteString("-----\n")
		} else {
			fmt.Fprintln(&page, out.NextStep)
		}
	}
	clitest.Golden(t, "security-status.text", app.ExitOK, page.String(), "")
}
