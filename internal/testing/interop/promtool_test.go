//go:build interop

package interop

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testing/testbroker"
)

// promtoolPath finds promtool, or unpacks it from Debian's package: installing that would start a
// Prometheus server. Since Debian 13 it has a package of its own.
func promtoolPath(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs("../../../.interop/promtool")
	if err != nil {
		t.Fatal(err)
	}
	unpacked := filepath.Join(dir, "usr/bin/promtool")
	for _, name := range []string{"promtool", unpacked} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	unpack := exec.Command("sh", "-ec", `get() { apt-get download -qq promtool || apt-get download -qq prometheus; }
		get || { apt-get update -qq || sudo -n apt-get update -qq; get; }
		mkdir -p "$0"
		dpkg-deb --fsys-tarfile ./*.deb | tar -x -C "$0" ./usr/bin/promtool`, dir)
	unpack.Dir = t.TempDir()
	if out, err := unpack.CombinedOutput(); err != nil {
		os.Remove(unpacked)
		t.Fatalf("promtool is not on the PATH and could not be fetched: install Prometheus, then `make interop` again\n%v: %s", err, out)
	}
	return unpacked
}

func TestPromtoolAcceptsTheMetrics(t *testing.T) {
	promtool := promtoolPath(t)
	ok := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	broker := testbroker.Start(t, nil, testbroker.WithHTTP)
	producer, err := kgo.NewClient(kgo.SeedBrokers(broker.KafkaAddr()), kgo.AllowAutoTopicCreation())
	ok(err)
	defer producer.Close()
	ok(producer.ProduceSync(t.Context(), &kgo.Record{Topic: "events"}).FirstErr())
	ok(kadm.NewClient(producer).CommitAllOffsets(t.Context(), "odd \"\\\n\xff", kadm.OffsetsList{{Topic: "events"}}.Offsets()))

	defer http.DefaultClient.CloseIdleConnections()
	var page []byte
	for deadline := time.Now().Add(time.Minute); !bytes.Contains(page, []byte("millrace_consumer_group_lag_seconds{")); {
		if time.Now().After(deadline) {
			t.Fatalf("no lag in:\n%s", page)
		}
		response, err := http.Get("http://" + broker.Info().HTTP + "/metrics")
		ok(err)
		page, err = io.ReadAll(response.Body)
		response.Body.Close()
		ok(err)
	}
	for extra, sound := range map[string]bool{"": true, "# TYPE wrong_milliseconds counter\nwrong_milliseconds 1\n": false} {
		check := exec.Command(promtool, "check", "metrics")
		check.Stdin = bytes.NewBufferString(string(page) + extra)
		if out, err := check.CombinedOutput(); (err == nil) != sound {
			t.Errorf("promtool check metrics, with %q added: %v\n%s", extra, err, out)
		}
	}
}
