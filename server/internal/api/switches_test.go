package api

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func (n *testNode) wantAltered(t *testing.T, resource, want string, edits ...string) {
	t.Helper()
	if code, message := n.altered(t, apitest.EditRequest(resource, edits...)); !strings.Contains(code+": "+message, want) {
		t.Errorf("%v: %s: %s, want %s", edits, code, message, want)
	}
}

func (n *testNode) wantDescribed(t *testing.T, resource, key, want string) {
	t.Helper()
	w := apitest.Dial(t, n.Addr)
	defer w.Close()
	if got, _, _ := strings.Cut(w.Config(t, resource, key), " "); got != want {
		t.Errorf("%s of broker %q is %q, want %q", key, resource, got, want)
	}
}

func TestSecurityMarks(t *testing.T) {
	const authorizer, rpc, revoked = "millrace.authorizer", "millrace.rpc.tls", "millrace.revoked.serials"
	n := newTestNode(t, 1, map[string]string{"super.users": "User:ANONYMOUS"})
	n.wantAltered(t, "1", "belongs to the whole cluster", authorizer+"=log")
	n.wantAltered(t, "", "want one of off, log, enforce", authorizer+"=on")
	n.wantAltered(t, "", "is no list", authorizer+"+=log")
	n.wantAltered(t, "", "together with other keys", authorizer+"=log", "max.connections=9")
	n.wantAltered(t, "", "values of a broker's --rpc-tls", rpc+"=optional")
	n.wantAltered(t, "", "no serial number", revoked+"+=node.crt")
	n.wantDescribed(t, "1", authorizer, "off@default")

	n.wantAltered(t, "", "OK", authorizer+"=enforce")
	n.Cluster.MustChange(&metadata.SetSwitches{Switches: metadata.Switches{RPCTLSRequired: true}, OnlyStricter: true})
	n.wantAltered(t, "", "cannot be taken back", rpc)
	n.wantAltered(t, "", "cannot be taken back", rpc+"=off")
	for _, step := range [][2]string{{"+=0A:1B, 02", "2,a1b"}, {"+=3", "2,3,a1b"}, {"-=0003,4", "2,a1b"}, {"=2,5", "2,5"}} {
		n.wantAltered(t, "", "OK", revoked+step[0])
		n.wantDescribed(t, "", revoked, step[1]+"@cluster")
	}

	// Replacing all keys erases no mark, and may repeat one.
	whole := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker,
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "max.connections", Value: new("9")}, {Name: rpc, Value: new("required")}}}}}
	if got := n.Call(t, whole).(*kmsg.AlterConfigsResponse).Resources[0]; got.ErrorCode != 0 {
		t.Fatal(apitest.Text(got.ErrorMessage))
	}
	for key, want := range map[string]string{authorizer: "enforce", rpc: "required", revoked: "2,5", "max.connections": "9"} {
		n.wantDescribed(t, "", key, want+"@cluster")
		n.wantDescribed(t, "1", key, want+"@cluster")
	}
	for _, key := range []string{authorizer, revoked} {
		n.wantAltered(t, "", "OK", key)
		n.wantDescribed(t, "", key, "")
	}
}

func TestEnforcingNeedsASuperuser(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.wantAltered(t, "", "would lock everybody out", "millrace.authorizer=enforce")
	n.wantAltered(t, "", "OK", "millrace.authorizer=log")
}

func TestStricterSettingWins(t *testing.T) {
	for key, value := range map[string]string{
		"millrace.authorizer": "enforce", "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	} {
		n := newTestNode(t, 1, map[string]string{key: value, "super.users": "User:ANONYMOUS"})
		n.wantAltered(t, "", "OK", "millrace.authorizer=log")
		n.wantDescribed(t, "", "millrace.authorizer", "log@cluster")
		n.wantDescribed(t, "1", "millrace.authorizer", "enforce@static")
	}
}
