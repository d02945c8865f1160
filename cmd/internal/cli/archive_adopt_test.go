package cli

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
)

func TestAdoptSaysWhenItEndsTheArchive(t *testing.T) {
	t.Parallel()
	disk := testbroker.In(t.TempDir())

	broker := testbroker.Start(t, nil, disk, func(c *server.Config) { c.Archive = t.TempDir() })
	must(t, "", "archive", "sync", "-b", broker.KafkaAddr())
	withStore := must(t, "", "archive", "adopt", "--dry-run", "-b", broker.KafkaAddr())
	if !strings.Contains(withStore, "would adopt the archive") {
		t.Errorf("with a store: %s", withStore)
	}
	check(t, broker.Close())

	broker = testbroker.Start(t, nil, disk)
	without := run(t, terminal("y\n"), "archive", "adopt", "-b", broker.KafkaAddr())
	without.expect(t, app.ExitOK, "End the archive?")
	if !strings.HasSuffix(without.out, "ended the archive\n") {
		t.Errorf("without a store: %s", without.out)
	}
}

func TestAdoptOnASecureClusterSaysThatItNeedsASuperuser(t *testing.T) {
	t.Parallel()
	cluster := millracetest.Start(t, millracetest.Secure())
	user := cluster.CreateUser("ops")

	login := []string{"MILLRACE_USER=" + user.Name, "MILLRACE_PASSWORD=" + user.Password}
	o := runIn(t, t.Context(), login, "", "archive", "adopt", "-b", cluster.String(), "--tls-ca", cluster.CAFile())
	if o.code == app.ExitOK || !strings.Contains(o.err, "needs a superuser") {
		t.Errorf("got %+v", o)
	}
}
