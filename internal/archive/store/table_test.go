package store

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const mockBucket = "s3://bucket/p?endpoint=http://store.invalid"

// openTable returns the store of a table that has taken one object.
func openTable(t *testing.T, location string, transport http.RoundTripper) Store {
	t.Helper()
	s, err := Open(location, Options{Table: true, Getenv: staticKeys, Transport: transport})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Put(t.Context(), "metadata/hint", []byte("1")); err != nil {
		t.Fatal(err)
	}
	return s
}

func acceptAll(http.ResponseWriter, *http.Request) {}

func TestCanonicalIsTheStoresName(t *testing.T) {
	dir := t.TempDir()
	for _, location := range []string{dir + "/a/../b/", "file://" + dir, "S3://bucket//p/?endpoint=http://store.invalid"} {
		want := openTable(t, location, mock(acceptAll)).String()
		got, err := Canonical(location, Options{Table: true, Credentials: "file:missing"})
		if got != want || err != nil {
			t.Errorf("%s: got %q and %v, want %q", location, got, err, want)
		}
	}
}

func TestATablesMessagesNameItsKeys(t *testing.T) {
	for _, location := range []string{"", "~/lake", "gs://b", "s3:/b", "s3://id:SECRET!@bucket", "s3://bucket?x=1", "s3://bucket?endpoint=a", "s3://bucket?sse=1"} {
		_, err := Canonical(location, Options{Table: true})
		fails(t, err, "the location")
		if strings.Contains(fmt.Sprint(err), "archive") {
			t.Error(err)
		}
	}

	_, err := Canonical(mockBucket, Options{Table: true, Credentials: "SECRET!"})
	fails(t, err, `"credentials": want env`)

	fails(t, CheckWritable(t.Context(), openTable(t, mockBucket, mock(acceptAll)), "probe"), "a table needs conditional writes")
}

// breakable is a transport that accepts every request until it has a fault.
type breakable struct {
	fault func(*http.Request) (*http.Response, error)
}

func (b *breakable) RoundTrip(r *http.Request) (*http.Response, error) {
	if b.fault != nil {
		return b.fault(r)
	}
	return mock(acceptAll).RoundTrip(r)
}

func TestATableLearnsOfAnOutageWithinSeconds(t *testing.T) {
	// The limit, the pause that crosses it, and the random waits of the library.
	const lastRepeat = 10 * time.Second

	type fault = func(*http.Request) (*http.Response, error)
	responds := func(status int, code string) fault {
		return mock(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
		}).RoundTrip
	}
	refuses := func(*http.Request) (*http.Response, error) { return nil, syscall.ECONNREFUSED }
	hangs := func(r *http.Request) (*http.Response, error) {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}

	for _, c := range []struct {
		fault    fault
		isOutage bool
		within   time.Duration
	}{
		{refuses, true, lastRepeat},
		{hangs, true, 21 * time.Second},
		{responds(503, "SlowDown"), true, lastRepeat},
		{responds(400, "ExpiredToken"), false, lastRepeat},
		{responds(400, "BadDigest"), true, lastRepeat},
		{responds(403, "AccessDenied"), false, 0},
		{responds(404, "NoSuchBucket"), false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			transport := &breakable{}
			s := openTable(t, mockBucket, transport)
			transport.fault = c.fault

			start := time.Now()
			err := s.PutNew(t.Context(), "x", []byte{1})
			if err == nil || IsOutage(err) != c.isOutage || time.Since(start) > c.within {
				t.Errorf("after %s: %v; want an error within %s, outage: %t", time.Since(start), err, c.within, c.isOutage)
			}
		})
	}
}

func TestAFullOrUnmountedDirectoryIsAnOutage(t *testing.T) {
	d := openTable(t, t.TempDir(), nil).(*directory)
	for cause, want := range map[error]bool{syscall.ENOSPC: true, syscall.EROFS: false, syscall.EEXIST: false} {
		d.link = func(string, string) error { return cause }
		if err := d.PutNew(t.Context(), "x", []byte{1}); IsOutage(err) != want {
			t.Errorf("%v: want outage: %t", err, want)
		}
	}

	os.RemoveAll(d.path("metadata"))
	if _, err := d.List(t.Context(), "metadata/"); !errors.Is(err, ErrNoLocation) || !IsOutage(err) {
		t.Errorf("the listing after an unmount: %v", err)
	}
}

func TestATablesModesFollowTheUmask(t *testing.T) {
	root := t.TempDir()
	openTable(t, root, nil)
	os.Mkdir(filepath.Join(root, "dir"), 0o777)
	os.WriteFile(filepath.Join(root, "file"), nil, 0o666)

	for name, like := range map[string]string{"metadata": "dir", "metadata/hint": "file"} {
		got, _ := os.Stat(filepath.Join(root, name))
		want, _ := os.Stat(filepath.Join(root, like))
		if got.Mode() != want.Mode() {
			t.Errorf("%s has the mode %s, want %s", name, got.Mode(), want.Mode())
		}
	}
}

func TestPutReplacesAFileInOneStep(t *testing.T) {
	d := openTable(t, t.TempDir(), nil).(*directory)

	// A second name keeps the old file, as a reader does that has it open.
	os.Link(d.path("metadata/hint"), d.path("opened"))
	if err := d.Put(t.Context(), "metadata/hint", []byte("22")); err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]string{"opened": "1", "metadata/hint": "22"} {
		if got, _ := os.ReadFile(d.path(name)); string(got) != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
}
