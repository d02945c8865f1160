package doctor

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/credentials"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
)

// The tests in this file run against real brokers; those in verdicts_test.go against made-up facts.

const patient = 4 * time.Minute

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func examine(t *testing.T, bootstrap ...string) Report {
	healthy := func(context.Context, Route) (Health, error) { return Health{}, nil }
	return Run(t.Context(), Options{Bootstrap: bootstrap, Version: "v1", Timeout: patient, Health: healthy})
}

func lines(checks []Check) (page string) {
	for _, c := range checks {
		page += fmt.Sprintf("%s %s %s: %s | %s\n", c.Area, c.Name, c.Status, c.Message, c.Hint)
	}
	return page
}

// expect demands each text somewhere in the checks, or nowhere if it begins with "!".
func expect(t *testing.T, checks []Check, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if bare, absent := strings.CutPrefix(text, "!"); strings.Contains(lines(checks), bare) == absent {
			t.Errorf("want %q in:\n%s", text, lines(checks))
		}
	}
	for _, c := range checks {
		if (c.Status == Warning || c.Status == Failure) && c.Hint == "" {
			t.Errorf("%q does not say what to do", c.Message)
		}
	}
}

func TestSoundBroker(t *testing.T) {
	t.Parallel()
	b := testbroker.Start(t, nil, testbroker.WithHTTP, func(c *server.Config) { c.NodeID, c.Version = 7, "v1" })
	r := examine(t, b.KafkaAddr(), b.KafkaAddr())
	expect(t, r.Checks, "advertised ok: broker 7 answers at "+b.KafkaAddr(), "!bootstrap", "!failure", "topics ok: topics: 0 of 50000",
		"broker 7 may open", "broker 7 has ", "clocks this_machine", "ok: v1 on broker 7", "command_line ok")
	if !r.OK || len(r.Brokers) != 1 || r.Brokers[0].HTTP != b.Info().HTTP {
		t.Errorf("got %+v", r)
	}

	p := runProbe(t.Context(), b.KafkaAddr(), credentials.Credentials{}, patient)
	if p.clock.offset.Abs() > p.clock.margin+time.Millisecond {
		t.Errorf("one clock differs from itself: %+v", p.clock)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(b.KafkaAddr()))
	must(t, err)
	defer client.Close()
	old := &probe{node: unknownNode, advertised: []endpoint{{node: 3}, {node: 7}, {node: 9}}}
	if old.askIdentity(t.Context(), client.SeedBrokers()[0]); old.node != 7 {
		t.Errorf("without its status broker 7 is taken for %d", old.node)
	}
}

func TestBrokerSendsEveryFieldThatIsRead(t *testing.T) {
	t.Parallel()
	b := testbroker.Start(t, nil)
	p := runProbe(t.Context(), b.KafkaAddr(), credentials.Credentials{}, patient)
	if p.status == nil || p.clock == nil || len(p.status.Limits) == 0 || len(p.status.Brokers) == 0 {
		t.Fatalf("the broker sent the clock %v and the status %s", p.clock, p.statusText)
	}
	text, err := json.Marshal(p.status)
	must(t, err)
	var read, sent any
	must(t, json.Unmarshal(text, &read))
	must(t, json.Unmarshal(p.statusText, &sent))
	expectWithin(t, "status", read, sent)

	// No setting bounds the connections here, so the limit of open files does.
	if l := p.status.Limits[len(p.status.Limits)-1]; p.status.FileLimit != ownFileLimit() || l.Max < p.status.FileLimit && l.Key != tags.FileLimitKey {
		t.Errorf("with %d files the broker sent %s", ownFileLimit(), p.statusText)
	}
}

// expectWithin demands that each field of the JSON value part is in whole, with the same value.
func expectWithin(t *testing.T, path string, part, whole any) {
	t.Helper()
	switch part := part.(type) {
	case map[string]any:
		for name, value := range part {
			expectWithin(t, path+"."+name, value, whole.(map[string]any)[name])
		}
	case []any:
		for i, value := range part {
			expectWithin(t, fmt.Sprint(path, ".", i), value, whole.([]any)[i])
		}
	default:
		if part == nil || part != whole {
			t.Errorf("%s: the doctor reads %v, and the broker sent %v", path, part, whole)
		}
	}
}

func TestLimitsAndFullDisk(t *testing.T) {
	t.Parallel()
	b := testbroker.Start(t, map[string]string{"offsets.topic.num.partitions": "1",
		"millrace.max.topics": "2", "millrace.max.partitions": "6", "millrace.max.committed.offsets": "10", "max.connections": "900"})
	client, err := kgo.NewClient(kgo.SeedBrokers(b.KafkaAddr()))
	must(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 4, 1, nil, "t")
	must(t, err)
	must(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), "g", kadm.OffsetsList{{Topic: "t"}, {Topic: "t", Partition: 1}}.Offsets()))
	r := examine(t, b.KafkaAddr())
	expect(t, r.Checks, "failure: topics: 2 of 2", "raise millrace.max.topics", "warning: partitions: 5 of 6",
		"ok: groups: 1 of", "ok: committed offsets: 2 of 10", "ok: transactional ids: 0 of", "ok: open transactions: 0 of")
	if r.OK || r.Failures != 1 || runProbe(t.Context(), b.KafkaAddr(), credentials.Credentials{}, patient).status.Replicas != 5 {
		t.Errorf("got %+v", r)
	}

	full := testbroker.Start(t, map[string]string{"millrace.disk.reserve": fmt.Sprint(int64(1) << 60)},
		func(c *server.Config) { c.NodeID = 0 })
	expect(t, examine(t, full.KafkaAddr()).Checks, "free_space failure: broker 0 rejects records")
}

func TestAddressesOfAnotherCluster(t *testing.T) {
	t.Parallel()
	other := testbroker.Start(t, nil)
	wrong := testbroker.Start(t, nil, func(c *server.Config) { c.Advertise = other.KafkaAddr() })
	r := examine(t, wrong.KafkaAddr())
	expect(t, r.Checks, "bootstrap ok: "+wrong.KafkaAddr()+" answers as broker 1", "where a broker of another cluster", "broker 1 may open")
	if _, err := r.Route.Dial(t.Context(), "tcp", other.KafkaAddr()); err == nil {
		t.Error("the route leads into the other cluster")
	}
	expect(t, examine(t, other.KafkaAddr(), wrong.KafkaAddr()).Checks, "bootstrap failure: "+wrong.KafkaAddr()+" belongs to cluster "+wrong.Info().Cluster)
}

func TestAddressesWithoutBroker(t *testing.T) {
	t.Parallel()
	hangsUp := listen(t, func(net.Conn) {})
	r := examine(t, hangsUp)
	expect(t, r.Checks, "not the Kafka protocol", "clocks brokers not_checked: no broker answered", "local_open_files")
	if r.OK || len(r.Route.Seeds) > 0 {
		t.Errorf("got %+v", r)
	}
	mute := listen(t, func(c net.Conn) { io.Copy(io.Discard, c) })
	if p := runProbe(t.Context(), mute, credentials.Credentials{}, 50*time.Millisecond); !strings.Contains(cause(p), "in time") {
		t.Errorf("a listener that never answers: %s (%v)", cause(p), p.err)
	}
}

func listen(t *testing.T, serve func(net.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			serve(c)
			c.Close()
		}
	}()
	return l.Addr().String()
}

func TestDataDir(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	check := func(dir string) []Check { return Run(t.Context(), Options{DataDir: dir, Timeout: patient}).Checks }
	expect(t, check(dir), "is writable", "file_system", "a sync takes", "local_free_space", "!addresses")
	expect(t, check(filepath.Join(dir, "a", "b")), "does not exist yet, and can be created in "+dir)
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("the check left %v behind", left)
	}
	file := filepath.Join(dir, "file")
	must(t, os.WriteFile(file, nil, 0o600))
	expect(t, check(file), "failure: "+file+" is not a directory")
	expect(t, check(filepath.Join(file, "below")), "directory failure")
	expect(t, check(""), "not_checked: no directory was named")
	expect(t, []Check{checkFileSystem("tmpfs"), checkFileSystem("xfs"), checkFileSystem("nfs"), checkSync(slowSync), checkOwnFileLimit(1024)},
		"warning: its file system is tmpfs", "ok: its file system is xfs", "warning: its file system is nfs", "sync warning", "only 1024 files")
}
