package cli

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
)

func TestQueueCommands(t *testing.T) {
	t.Parallel()
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create t", app.ExitOK)
	b.want("a\nb\nc\nd\ne\n", "produce t", app.ExitOK)
	b.want("", "consume t --share", app.ExitUsage, "needs -g")
	b.want("", "consume t --share -g q --grep a", app.ExitUsage, "--grep cannot be used with --share")
	b.want("", "consume tt --share -g q", app.ExitError, `"tt" does not exist`)
	b.want("", "group config queue q --backoff 0", app.ExitUsage, "group config delete q millrace.share.redelivery.backoff.ms")
	b.want("", "group config queue q --dead-letter dead --isolation-level all", app.ExitError, "read_committed")
	b.want("", "topic describe dead", app.ExitError)
	// With a backoff, a record that was fetched and not printed would be missing from the next run.
	b.want("", "group config queue q --backoff 1h --delivery-limit 2", app.ExitOK, "3600000")
	b.wantExactly("consume t --share -g q -n 1", "a\n", "")
	b.wantExactly("consume t --share -g q -n 3", "b\nc\nd\n", "")
	b.wantExactly("consume t -g g -n 1", "a\n", "")
	b.want("", "consume t --share -g g", app.ExitError, "a consumer group, not a queue", "choose another name")
	b.want("", "consume t -g q", app.ExitError, "is a queue", "--share")
	b.want("", "consume t -g q --group-protocol consumer", app.ExitError, "is a queue")
	b.want("", "group list", app.ExitOK, "classic\n", "share\n", "QUEUE  WAITING  IN-FLIGHT  DELAYED  DEAD\nq            1          0        0     0\n")
	b.want("", "group describe q --format json", app.ExitOK, `"type": "share"`, `"waiting": 1`, `"committed": 4`)

	worker := b.start("consume t --share -g q")
	clitest.PollUntil(t, func() bool { return worker.out.String() == "e\n" })
	b.want("", "group describe q", app.ExitOK, "WORKERS   1\n", "millrace-cli", "IN-FLIGHT")
	b.want("", "group seek q --to start -y", app.ExitError, "NON_EMPTY_GROUP")
	b.want("", "group delete q -y", app.ExitError, "NON_EMPTY_GROUP")
	worker.cancel(app.ErrTerminated)
	wantOutcome(t, worker.wait(), app.ExitOK)

	b.want("", "group seek q --shift -2 --dry-run", app.ExitOK, "also those that are finished or dead")
	b.want("", "group seek q --shift -2 -y", app.ExitOK, "moved group q")
	b.wantExactly("consume t --share -g q -e", "d\ne\n", "")
	b.want("", "group seek g --share --to start --dry-run", app.ExitError, "not a queue")
	b.want("", "group seek new --share --to-group g -y", app.ExitOK)
	b.want("", "group config queue new", app.ExitOK, "dlq.new", "read_committed")
	b.want("", "group config queue later --delivery-limit 20 --dead-letter mails.dead", app.ExitOK, "250", "read_committed")
	b.wantExactly("consume t --share -g new -n 1", "b\n", "")
	b.want("", "group offset-delete new t -y", app.ExitOK)
	b.wantExactly("consume t --share -g new -n 1", "a\n", "")
	b.want("", "group delete q new -y", app.ExitOK, "deleted group q")
	b.want("", "group describe q", app.ExitError, "GROUP_ID_NOT_FOUND")
}

func (b ownBroker) quietClient() *client.Client {
	c, err := client.Open(b.t.Context(), []string{b.address}, client.WithLogger(slog.New(slog.DiscardHandler)))
	check(b.t, err)
	b.t.Cleanup(func() { c.Close() })
	return c
}

// oneLineOutput fails after its first write.
type oneLineOutput struct{ written bool }

func (o *oneLineOutput) Write(p []byte) (int, error) {
	if o.written {
		return 0, errors.New("disk full")
	}
	o.written = true
	return len(p), nil
}

func TestQueueAcceptsOnlyWhatWasWritten(t *testing.T) {
	t.Parallel()
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create t", app.ExitOK)
	b.want("a\nb\nc\nd\n", "produce t", app.ExitOK)
	var said strings.Builder
	env := backgroundEnvironment()
	env.Out, env.Err = &oneLineOutput{}, &said
	code := Main(strings.Fields("consume t --share -g q -b "+b.address), env)
	outcome{code: code, err: said.String()}.expect(t, app.ExitError, "disk full")
	if got := b.run("", "consume t --share -g q -e"); !slices.Equal(slices.Sorted(strings.FieldsSeq(got.out)), []string{"b", "c", "d"}) {
		t.Error(got)
	}
}

func TestQueueDeadLetters(t *testing.T) {
	t.Parallel()
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create t", app.ExitOK)
	rejectOne := func(then string) {
		b.want("bad\n", "produce t", app.ExitOK)
		check(t, b.quietClient().RunQueue(t.Context(), func(context.Context, *client.Record) error { return client.Permanent(errors.New("no")) },
			client.Topics("t"), client.Group("q"), client.StopAfter(1)))
		clitest.PollUntil(t, func() bool { return strings.Contains(b.run("", "group list --format json").out, then) })
	}
	b.want("", "topic create dlq.t", app.ExitOK)
	b.want("", "group config set q errors.deadletterqueue.topic.name=dlq.t", app.ExitOK)
	rejectOne("does not allow them")
	b.want("", "group describe q", app.ExitOK, `note: queue "q", topic "t" partition 0: dead letters cannot be written`)
	if got := b.run("", "group describe q"); !strings.Contains(got.out, "DELAYED  ARCHIVING") || strings.Contains(got.err, "not fully known") {
		t.Error(got)
	}
	b.want("", "group config queue q --dead-letter t", app.ExitError, "need another topic")
	b.want("", "group config queue q --dead-letter dlq.t", app.ExitOK, "dead letters expire")
	b.wantExactly("consume dlq.t -n 1", "bad\n", "")
	doctorSays := func(text string) {
		clitest.PollUntil(t, func() bool { return strings.Contains(b.run("", "doctor").out, text) })
	}
	doctorSays(`queue "q" has 1 dead record`)
	b.want("", "topic redrive dlq.t -y", app.ExitOK, "redrove 1 record to topic t", "every group")
	doctorSays("no group has dead or missed records")
	b.wantExactly(`consume t --share -g q -e -f %o:%v%h{%k}`, "1:bad", "")

	b.want("", "group config set q errors.deadletterqueue.copy.record.enable=false", app.ExitOK)
	rejectOne(`"archiving": 0`)
	b.want("", "topic redrive dlq.t -y", app.ExitError, "nothing was redriven", "no copy")
	b.want("", "topic redrive dlq.t -y --to t", app.ExitError, "no copy")
	b.want("", `topic redrive dlq.t -y --start-over --filter (headers["__dlq.errors.copied"]??"")!="false"`, app.ExitOK, "redrove 1 record")

	b.want("", "group seek g --topics t --to start -y", app.ExitOK)
	b.want("", "topic trim t --offset end -y", app.ExitOK)
	doctorSays(`group "g" has missed up to 4`)
	doctorSays(`queue "q" has missed up to 1`)
}
