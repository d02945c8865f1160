package bundle

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestItemsFailAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		released := make(chan struct{})
		defer close(released)
		follower, feed := io.Pipe()
		defer feed.Close()
		go fmt.Fprintln(feed, "so far")
		var out bytes.Buffer
		m, err := Write(t.Context(), &out, "b", time.Now(), 10*time.Second, []Item{
			{"hangs", func(context.Context) ([]byte, error) { <-released; return nil, nil }},
			Unavailable("fails", "no, token=abc"), LogStream("follows", follower), JSON("fine", 1),
		})
		must(t, err)
		want := []Missing{{"fails", `no, token="[redacted]"`}, {"follows", "incomplete: not finished within 10s"}, {"hangs", "not finished within 10s"}}
		if diff := cmp.Diff(want, m.Missing); diff != "" {
			t.Error(diff)
		}
		archive, err := zip.NewReader(bytes.NewReader(out.Bytes()), int64(out.Len()))
		must(t, err)
		for name, want := range map[string]string{"fine": "1\n", "follows": "so far\n", ManifestName: string(Encode(m))} {
			if got, err := fs.ReadFile(archive, "b/"+name); string(got) != want {
				t.Errorf("%s holds %q (%v), want %q", name, got, err, want)
			}
		}
		if len(archive.File) != 3 {
			t.Errorf("%d files, want 3", len(archive.File))
		}
	})
}

func TestTimeIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		items := make([]Item, 1000)
		for i := range items {
			items[i] = Item{fmt.Sprint(i), func(ctx context.Context) ([]byte, error) { <-ctx.Done(); return nil, ctx.Err() }}
		}
		begin := time.Now()
		m, err := Write(t.Context(), io.Discard, "b", begin, time.Second, items)
		if took := time.Since(begin); err != nil || len(m.Missing) != len(items) || took != timeouts*time.Second {
			t.Errorf("%v after %s, with %d missing", err, took, len(m.Missing))
		}
	})
}

func TestSizeIsBounded(t *testing.T) {
	a := archive{zip: zip.NewWriter(io.Discard), room: 10}
	for _, name := range []string{"whole", "cut", "left out"} {
		must(t, a.add(name, []byte("1234567"), nil))
	}
	if got := fmt.Sprint(a.manifest.Files, len(a.manifest.Missing)); got != "[{whole 7} {cut 3}] 2" {
		t.Error(got)
	}
}

func TestFailedOutputIsAnError(t *testing.T) {
	reader, broken := io.Pipe()
	reader.Close()
	if _, err := Write(t.Context(), broken, "b", time.Now(), time.Minute, []Item{JSON("a", 1)}); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v", err)
	}
}

func TestRedact(t *testing.T) {
	for text, want := range map[string]string{
		`{"ssl.key.password":"hun\"ter2","node":1}`:                      `{"ssl.key.password":"[redacted]","node":1}`,
		`{"err":"bad {\"API_KEY\":\"hunter2\"}"}`:                        `{"err":"bad {\"API_KEY\":"[redacted]"`,
		"sasl.jaas.config=Plain required user=a pass=hunter2;\nnode=1\n": "sasl.jaas.config=\"[redacted]\"\nnode=1\n",
		"AZURE_STORAGE_KEY=hunter2":                                      `AZURE_STORAGE_KEY="[redacted]"`,
		"archive: azure://a/b?sv=1&sig=hunter2":                          `archive: azure://a/b?sv=1&sig="[redacted]"`,
		"Authorization: Bearer hunter2":                                  `Authorization: "[redacted]"`,
		"dial postgres://app:hun@ter2@db:5432/x failed":                  "dial postgres://app:[redacted]@db:5432/x failed",
		`topic=tokens key=k url=http://b1:9644/metrics`:                  `topic=tokens key=k url=http://b1:9644/metrics`,
	} {
		if got := string(Redact([]byte(text))); got != want {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
	got := string(Encode(settings([]config{
		{Name: "ssl.key.password", Value: new("hunter2")}, {Name: "odd", Value: new("hunter2"), IsSensitive: true},
		{Name: "url", Value: new("https://a:hunter2@b")}, {Name: "retention.ms", Value: new("1234")}, {Name: "unset"},
	}, func(config) bool { return true })))
	if strings.Contains(got, "hunter2") || !strings.Contains(got, "1234") {
		t.Error(got)
	}
}

func TestLogFiles(t *testing.T) {
	const clean = "one\nsecret=\"[redacted]\"\ntwo\n"
	for _, c := range []struct{ content, want, failure string }{
		{"one\nsecret=x\ntwo\n", clean, ""},
		{"\ufeffone\r\nsecret=x\r\ntwo", clean, ""},
		{"one\rsecret=x\rtwo\r", clean, ""},
		{"\xff\xfeo\x00n\x00e\x00", "", "UTF-16"},
		{"\x1f\x8b\x08", "", "compressed"},
		{"\x00\x00\x00\x00\x00\x00\x00\x01a record", "", "partition"},
		{"", "", "empty"},
		{"secret=" + strings.Repeat("x", maxLogBytes) + "\nlast\n", "last\n", "last 16 MiB"},
	} {
		file := filepath.Join(t.TempDir(), "log")
		must(t, os.WriteFile(file, []byte(c.content), 0o600))
		for _, item := range []Item{LogFile("file", file), LogStream("stream", strings.NewReader(c.content))} {
			got, err := item.Collect(t.Context())
			if string(got) != c.want || (err == nil) != (c.failure == "") || !strings.Contains(fmt.Sprint(err), c.failure) {
				t.Errorf("%s %.30q: got %.60q, %v", item.Name, c.content, got, err)
			}
		}
	}
}

func TestJournal(t *testing.T) {
	bin := t.TempDir()
	t.Setenv("PATH", bin)
	for _, c := range [][2]string{
		{"", "there is no journalctl"},
		{`echo "$1 password=x"`, `--unit=a b password="[redacted]"`},
		{"true", "nothing of the unit a b"},
		{"echo denied >&2; exit 1", "journalctl: denied"},
	} {
		if c[0] != "" {
			must(t, os.WriteFile(filepath.Join(bin, "journalctl"), []byte("#!/bin/sh\n"+c[0]), 0o700))
		}
		if text, err := Journal("j", "a b").Collect(t.Context()); !strings.Contains(fmt.Sprint(string(text), err), c[1]) {
			t.Errorf("%s: got %q, %v", c[0], text, err)
		}
	}
}

func TestHTTPFollowsNoRedirect(t *testing.T) {
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/elsewhere":
			t.Error("a redirect was followed")
		case "/readyz":
			http.Error(w, "not ready", http.StatusServiceUnavailable)
		case "/debug/pprof/heap":
			w.WriteHeader(http.StatusForbidden)
		default:
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		}
	}))
	defer web.Close()
	want := map[string]string{"b/readyz.json": "not ready\n<nil>", "b/heap.pprof": "on its machine", "b/metrics.txt": "302"}
	for _, item := range HTTP("b", Site{Address: web.Listener.Addr().String()}) {
		if text, err := item.Collect(t.Context()); !strings.Contains(fmt.Sprint(string(text), err), want[item.Name]) {
			t.Errorf("%s: got %q, %v", item.Name, text, err)
		}
	}
}
