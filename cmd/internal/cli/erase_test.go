package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/cmd/internal/cli/clitest"
	"github.com/millrace/millrace/cmd/internal/doctor"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
)

// erasing is a broker of one test, since the numbers of erasures and their dead letters are the whole cluster's.
type erasing struct {
	t            *testing.T
	dir, address string
	log          clitest.SafeBuffer
}

func startErasing(t *testing.T, alter ...func(*server.Config)) *erasing {
	t.Parallel()
	e := &erasing{t: t, dir: t.TempDir()}

	logsAll := func(c *server.Config) {
		c.Logger = slog.New(slog.NewTextHandler(&e.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}
	settings := map[string]string{"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}
	e.address = testbroker.Start(t, settings, append(alter, testbroker.In(e.dir), logsAll)...).KafkaAddr()
	return e
}

func (e *erasing) runIn(ctx context.Context, stdin any, line string) outcome {
	e.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	return runIn(e.t, ctx, []string{"MILLRACE_BROKERS=" + e.address, "MILLRACE_TIMEOUT=1m"}, stdin, strings.Fields(line)...)
}

// want runs a command, and checks its exit code and that its output has some texts.
func (e *erasing) want(stdin any, line string, code int, texts ...string) outcome {
	e.t.Helper()
	o := e.runIn(e.t.Context(), stdin, line)
	if o.code != code {
		e.t.Fatalf("%s: exit code %d, want %d\n%s%s", line, o.code, code, o.out, o.err)
	}

	for _, text := range texts {
		if !strings.Contains(o.out+o.err, text) {
			e.t.Errorf("%s: the output lacks %q:\n%s%s", line, text, o.out, o.err)
		}
	}
	return o
}

// filesWith returns the files of the data directory that have a text.
func (e *erasing) filesWith(text string) (paths []string) {
	check(e.t, filepath.WalkDir(e.dir, func(path string, _ fs.DirEntry, _ error) error {
		// A directory cannot be read, and the broker may have removed a file meanwhile.
		if content, _ := os.ReadFile(path); bytes.Contains(content, []byte(text)) {
			paths = append(paths, path)
		}
		return nil
	}))
	return paths
}

func TestEraseRemovesAKeyFromTheDisk(t *testing.T) {
	const key = "c-7f3a9"
	e := startErasing(t)
	e.want("", "topic create shop.orders -p 1", 0)
	e.want("first\nsecond\n", "produce shop.orders --compression none -k "+key, 0)
	e.want("stays\n", "produce shop.orders -k c-8", 0)
	if len(e.filesWith(key)) == 0 {
		t.Fatal("no file has the key before the erasure")
	}

	const erase = "erase shop.* --key " + key + " --key unknown-" + key
	outcomes := []outcome{
		e.want("", erase+" --dry-run", 0, "shop.orders        2", "would erase 2 records from 1 topic", "1 key (--key number 2)"),
		e.want("", erase, app.ExitUsage, "needs a confirmation"),
		e.want(terminal("n\n"), erase, app.ExitError, "Erase 2 records from 1 topic? This cannot be undone. [y/N]"),
		e.want("", "erase status 1", app.ExitError, "there is no erasure 1"),
		e.want(terminal("y\n"), erase+" --wait", 0, "erasure 1 has begun", "1 of 1 is clean", "not reached"),
		e.want("", "erase list", 0, "shop.orders"),
		e.want("", "consume shop.orders -e -f %o:%v,", 0, "2:stays,"),
	}

	for _, o := range outcomes {
		if strings.Contains(o.out+o.err, key) {
			t.Errorf("the key is in the output:\n%s%s", o.out, o.err)
		}
	}
	if strings.Contains(e.log.String(), key) {
		t.Error("the key is in the broker's log")
	}
	if paths := e.filesWith(key); len(paths) > 0 {
		t.Errorf("the key is still in %q", paths)
	}

	check(t, os.MkdirAll(filepath.Join(e.dir, "quarantine", "old"), 0o700))
	e.want("", "erase status 1 --wait", app.ExitError, "leftover", filepath.Join("quarantine", "old"))

	e.want("", "security status", 0, "ERASURES   not finished: erasure 1 (remove", "segment files are not encrypted")
	wantItem(t, e.want("", "doctor --production --format json", app.ExitError), "erasures", doctor.ToDo, "erase status 1")

	check(t, os.Remove(filepath.Join(e.dir, "quarantine", "old")))
	e.want("", "security status", 0, "ERASURES   finished: 1 erasure")
}

func TestEraseFindsAKeyWithASchema(t *testing.T) {
	e := startErasing(t)
	inFile := &secureBroker{dir: t.TempDir()}
	inFile.write(t, "key.avsc", `"string"`)
	inFile.write(t, "keys", "\ufeffc-7\r\n\r\nc-9\r\n")

	e.want("", "topic create t -p 1 -c cleanup.policy=compact", 0)
	e.want("", "schema register t-key "+inFile.path("key.avsc"), 0)
	e.want("000000000106632d37,secret\n000000000106632d38,stays\n", `produce t -f %k{hex},%v\n`, 0)

	o := e.want("", "erase t -y --wait --format json --keys-from "+inFile.path("keys"), 0)
	var out struct {
		Erasure, Records int
		KeysNotFound     []string `json:"keys_not_found"`
		Status           struct{ Clean bool }
	}
	check(t, json.Unmarshal([]byte(o.out), &out))
	if out.Erasure != 1 || out.Records != 1 || out.Status.Clean || strings.Join(out.KeysNotFound, ",") != "line 3" {
		t.Errorf("the output is %s", o.out)
	}
	e.want("", "erase status 1", app.ExitError, "1 of 1 is clean", "have the keys until")

	got := e.want("", "consume t -e -f %k{hex}=%v,", 0).out
	if want := "000000000106632d38=stays,000000000106632d37=,"; got != want {
		t.Errorf("the topic has %s, want %s", got, want)
	}
}

func TestEraseCoversAQueuesDeadLetters(t *testing.T) {
	e := startErasing(t)
	e.want("", "topic create jobs -p 1", 0)
	e.want("", "group config queue workers --dead-letter failed", 0)
	e.want("", "group config set workers share.delivery.count.limit=2 millrace.share.redelivery.backoff.ms=0", 0)
	e.want("", "group seek workers --share --to start --topics jobs -y", 0)
	e.want("secret\nstays\n", "produce jobs", 0)

	worker, err := kgo.NewClient(kgo.SeedBrokers(e.address), kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	check(t, err)
	defer worker.Close()
	for rejected := 0; rejected < 2; {
		fetches := worker.PollFetches(t.Context())
		check(t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckReject) })
		rejected += fetches.NumRecords()
	}
	check(t, worker.FlushAcks(t.Context()))
	e.want("", "consume failed -o start -n 2", 0)

	e.want("", "erase --record jobs/0/0 -y --wait", 0, "dead letters of jobs")
	if got := e.want("", "consume failed -e", 0).out; got != "stays\n" {
		t.Errorf("the dead letters are %q", got)
	}
}

func TestEraseSaysWhatHasBegunWhenItIsStopped(t *testing.T) {
	e := startErasing(t)
	e.want("", "topic create t -p 1", 0)

	// The open transaction keeps the leader from becoming clean.
	producer, err := kgo.NewClient(kgo.SeedBrokers(e.address), kgo.TransactionalID("open"), kgo.TransactionTimeout(2*time.Minute))
	check(t, err)
	defer producer.Close()
	check(t, producer.BeginTransaction())
	check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("secret")}).FirstErr())

	ctx, interrupt := context.WithCancelCause(t.Context())
	defer interrupt(nil)
	stopped := make(chan outcome, 1)
	go func() { stopped <- e.runIn(ctx, "", "erase t --text secret -y") }()

	clitest.PollUntil(t, func() bool {
		return strings.Contains(e.runIn(t.Context(), "", "erase status 1").out, "a transaction is open")
	})
	interrupt(app.ErrInterrupted)

	o := <-stopped
	if o.code != app.ExitInterrupted || !strings.Contains(o.err, "erasure 1 has begun; dead letters") || !strings.Contains(o.err, "erase status 1") {
		t.Errorf("exit code %d, and\n%s", o.code, o.err)
	}
	e.want("", "erase status 1", app.ExitError, "0 of 1 are clean")
}

func TestEraseFindsTieredRecordsAndWaitsForTheArchive(t *testing.T) {
	archive := t.TempDir()
	e := startErasing(t, func(c *server.Config) {
		c.Archive = archive
		c.Settings["log.retention.check.interval.ms"] = "20"
	})
	e.want("", "topic create t -p 1 -c remote.storage.enable=true -c local.retention.ms=1", 0)
	e.want("first\nsecret\nlast\n", "produce t", 0)

	clitest.PollUntil(t, func() bool {
		e.want("", "archive sync", 0)
		return !slices.ContainsFunc(e.filesWith("secret"), func(path string) bool { return strings.HasSuffix(path, ".log") })
	})
	e.want("", "search t --text secret --since all", 0, "secret")

	// The command has nothing left to wait for, but the older points are not clean.
	const expiring = "new points are clean; older ones expire by 20"
	e.want("", "erase t --text secret -y --wait", 0, "1 of 1 is clean", expiring)
	e.want("", "erase status 1", app.ExitError, expiring)
	e.want("", "erase t --text secret --dry-run", 0, "no record matches")
	e.want("", "search t --text st --since all", 0, "first", "last")
}

func TestEraseRejectsBadInput(t *testing.T) {
	e := startErasing(t)
	e.want("", "topic create t -p 1 --keyed", 0)
	e.want("secret\n", "produce t -k a", 0)

	for line, text := range map[string]string{
		"erase t":                         "nothing is chosen",
		"erase --key a":                   "no topic is named",
		"erase t --key=":                  "--key is empty",
		"erase t --text=":                 "--text is empty",
		"erase t --key a --text b":        "cannot be combined",
		"erase t --record t/0/0 --text b": "cannot be combined",
		"erase --record t/0":              "is not TOPIC/PARTITION/OFFSET",
		"erase --record t/0/-1":           "is not TOPIC/PARTITION/OFFSET",
		"erase t --filter (":              "--filter",
		"erase t --keys-from missing":     "--keys-from missing",
		"erase t --keys-from -":           "line 2 has a tab, or a space",
		"erase status x":                  "not the number of an erasure",
	} {
		e.want("a\nb \n", line, app.ExitUsage, text)
	}

	e.want("id\n\"a\"\n", "erase t --keys-from - -y", app.ExitUsage, "line 2 has quotes")
	e.want("a,Ada\n", "erase t --keys-from - -y", app.ExitUsage, "line 1 has quotes, a comma")
	e.want("", "erase t --filter value.usr.id==7 -y", app.ExitUnreachable, "matches none")
	e.want("", "erase finish 1", app.ExitError, "there is no erasure 1")
	e.want("", "erase u* --key a -y", app.ExitError, "no topic that you may describe matches")
	e.want("", "erase --record t/0/1 -y", app.ExitError, "there is no record at t/0/1; nothing has begun")
	e.want("", "erase t --text secret -y", app.ExitError, "add --whole-keys")
	e.want("", "erase t --text other -y", 0, "no record matches; nothing was changed")
	e.want("", "erase list --format json", 0, "[]")
}
