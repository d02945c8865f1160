package cli

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
)

// startWithStranger starts a broker whose authorizer is in a mode. It has the topic t, and two
// clients: a superuser, and one without a login.
func startWithStranger(t *testing.T, mode string) (asAdmin func(line string) outcome, stranger ownBroker) {
	s := &secureBroker{dir: t.TempDir()}
	s.write(t, "bootstrap", "user=admin\npassword=admin-"+marked+"\n")
	s.write(t, "password", "admin-"+marked+"\n")
	b := testbroker.Start(t, map[string]string{
		"listeners":                            "SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0",
		"millrace.authorizer":                  mode,
		"transaction.state.log.num.partitions": "1",
	}, func(c *server.Config) { c.BootstrapUserFile = s.path("bootstrap") })
	admin := ownBroker{t: t, address: b.ListenerAddr("SASL_PLAINTEXT")}
	asAdmin = func(line string) outcome {
		t.Helper()
		o := admin.run("", line+" --user admin --password-file "+s.path("password"))
		wantOutcome(t, o, app.ExitOK)
		return o
	}
	asAdmin("topic create t")
	return asAdmin, ownBroker{t: t, address: b.ListenerAddr("PLAINTEXT")}
}

func TestSuggestionServesTheNextTransactionalRun(t *testing.T) {
	t.Parallel()
	asAdmin, stranger := startWithStranger(t, "enforce")
	asAdmin("acl add ANONYMOUS --producer --topic t")
	for _, flag := range []string{"--transactional", "--transactional", "--transactional-id till"} {
		stranger.want("one\n", "produce t "+flag, app.ExitDenied)
	}
	const grant = "acl add ANONYMOUS --operation write --transactional-id-prefix millrace-tmp-\n"
	got := asAdmin("acl suggest").out
	if !strings.Contains(got, grant) || strings.Count(got, protocol.TemporaryIDPrefix) != 1 || !strings.Contains(got, "--transactional-id till\n") {
		t.Fatalf("suggested:\n%s", got)
	}
	asAdmin(grant)
	stranger.want("one\n", "produce t --transactional", app.ExitOK)
	if got := asAdmin("acl suggest").out; strings.Contains(got, protocol.TemporaryIDPrefix) {
		t.Errorf("still suggested:\n%s", got)
	}
}

func TestCheckTellsOfARightOnTheCluster(t *testing.T) {
	t.Parallel()
	asAdmin, stranger := startWithStranger(t, "enforce")
	asAdmin("acl add ANONYMOUS --operation all --cluster --topic t")
	asAdmin("acl add ANONYMOUS --deny --operation delete --topic t")

	const check = "acl check ANONYMOUS --operation delete --topic t"
	stranger.want("", check, app.ExitError, `can delete topic "t" all the same`, "All on the cluster")

	stranger.want("", "topic delete t -y", app.ExitOK)

	asAdmin("acl delete ANONYMOUS --operation all --cluster -y")
	asAdmin("acl add ANONYMOUS --operation describe --cluster")
	without := stranger.run("", check)
	wantOutcome(t, without, app.ExitError)
	if strings.Contains(without.err, "all the same") {
		t.Errorf("the right is gone, but it said:\n%s", without.err)
	}
}

func TestEnforcingCountsMissingRights(t *testing.T) {
	t.Parallel()
	asAdmin, stranger := startWithStranger(t, "log")
	asAdmin("acl add ANONYMOUS --operation describe,describe-configs --topic t --cluster")
	if o := asAdmin("security enforce acls --dry-run"); strings.Contains(o.err, "acl suggest") {
		t.Errorf("nothing is missing, but it said:\n%s", o.err)
	}
	stranger.want("one\n", "produce t", app.ExitOK)
	wantOutcome(t, asAdmin("security enforce acls -y"), app.ExitOK, "1 permission that they still lack", "millrace acl suggest")
}
