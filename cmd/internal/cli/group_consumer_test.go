package cli

import (
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

func TestGroupOfTheConsumerProtocol(t *testing.T) {
	t.Parallel()
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create t", app.ExitOK)
	b.want("a\nb\n", "produce t", app.ExitOK)
	b.want("", "consume t --group-protocol consumer", app.ExitUsage, "needs -g")
	b.want("", "consume t -g g --group-protocol new", app.ExitUsage, "not classic or consumer")
	member := b.start("consume t -g g --group-protocol consumer")
	clitest.PollUntil(t, func() bool { return member.out.String() == "a\nb\n" })
	b.want("", "group describe g", app.ExitOK, "ASSIGNOR  uniform\n", "TYPE      consumer\nEPOCH     ", "PARTITIONS  EPOCH\n")
	b.want("", "group list --format json", app.ExitOK, `"type": "consumer"`, `"assignor": "uniform"`)
	b.want("", "group seek g --to start -y", app.ExitError, "NON_EMPTY_GROUP")
	member.cancel(app.ErrTerminated)
	wantOutcome(t, member.wait(), app.ExitOK)

	saved := b.run("", "group describe g --format json").out
	b.want("", "group seek g --to 1 -y", app.ExitOK)
	b.wantExactly("consume t -e -g g --group-protocol consumer", "b\n", "")
	b.want(saved, "group seek g --to-file - -y", app.ExitOK, "moved group g")

	const key = "consumer.session.timeout.ms"
	b.want("", "group config set g "+key+"=55s --dry-run", app.ExitOK, "45s to 55s", "nothing was changed")
	b.want("", "group config set g "+key+"=1m", app.ExitOK, "45s to 1m")
	b.golden("group-config-list.text", "group config list g")
	b.golden("group-config-get.json", "group config get g "+key+" --format json")
	b.want("", "group config set g "+key+"=1s", app.ExitError, "from 6000 to 1800000", "group config get g "+key)
	b.want("", "group config set g session.timeout.ms=1m", app.ExitError, `did you mean "`+key)
	b.want("", "group config set g", app.ExitUsage, "KEY=VALUE")
	b.want("", "__complete group config set g consumer.s", app.ExitOK, key+"=\n")
	b.want("", "group config delete g "+key, app.ExitOK, "default  1m to 45s")
	b.want("", "group delete g -y", app.ExitOK)
	b.want("", "group config get g "+key, app.ExitOK, "45000  default", `group "g" does not exist yet`)
}
