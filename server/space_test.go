package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/unsynced"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// gaugedFS is a volume of a gigabyte, of which a test says what is free.
type gaugedFS struct {
	vfs.FS
	free atomic.Int64
}

func (g *gaugedFS) Space(string) (vfs.Space, error) {
	return vfs.Space{Total: 1e9, Free: g.free.Load()}, nil
}

// DescribeLogDirs, /healthz and /metrics all report a broker that starts with less free space than
// its reserve.
func TestDiskSpaceIsReported(t *testing.T) {
	config, disk := testConfig(t), &gaugedFS{FS: unsynced.OS()}
	hook.Of(&config).FS = disk
	disk.free.Store(4e7)
	b := openBroker(t, config)
	client := apitest.NewClient(t, []string{b.KafkaAddr()})
	says := func(h http.HandlerFunc, text string) bool {
		recorder := httptest.NewRecorder()
		h(recorder, httptest.NewRequest("GET", "/", nil))
		return strings.Contains(recorder.Body.String(), text)
	}
	for _, free := range []int64{4e7, 7e8} {
		disk.free.Store(free)
		low := free < 5e7
		answer, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(t.Context(), client.Broker(1))
		if err != nil {
			t.Fatal(err)
		}
		d := answer.Dirs[0]
		saysLow := len(tags.Get(&d.UnknownTags, tags.LowSpace)) > 0
		reserve := string(tags.Get(&d.UnknownTags, tags.Reserve))
		if d.TotalBytes != 1e9 || d.UsableBytes != free || saysLow != low || reserve != "50000000" {
			t.Errorf("%d bytes free: %+v", free, d)
		}
		healthz := serving(b, "/healthz")
		if says(healthz, `"disks_full":[1]`) != low || says(healthz, `"healthy":false`) != low {
			t.Errorf("%d bytes free: /healthz is wrong", free)
		}
		for name, want := range map[string]float64{"free": float64(free), "total": 1e9, "reserve": 5e7} {
			if line := fmt.Sprintf("millrace_storage_disk_%s_bytes %g\n", name, want); !says(serving(b, "/metrics"), line) {
				t.Errorf("/metrics lacks %q", line)
			}
		}
	}
}

// TestLogDirIsAbsolute: as in Kafka, whose tools hand the path back in reassignments.
func TestLogDirIsAbsolute(t *testing.T) {
	config := testConfig(t)
	t.Chdir(t.TempDir())
	config.DataDir = "data"
	client := apitest.NewClient(t, []string{openBroker(t, config).KafkaAddr()})
	answer, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(t.Context(), client.Broker(1))
	if err != nil {
		t.Fatal(err)
	}
	if dir := answer.Dirs[0].Dir; !filepath.IsAbs(dir) || filepath.Base(dir) != "data" {
		t.Errorf("the folder is %s", dir)
	}
}

// serving returns a handler that serves one path of a broker, whatever it is asked for.
func serving(b *Broker, path string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		b.http.ServeHTTP(w, localRequest(path))
	}
}
