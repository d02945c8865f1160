package archiver_test

import (
	"bytes"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/internal/archive/store/storetest"
	"github.com/millrace/millrace/internal/inprocess"
	"github.com/millrace/millrace/server"
)

// brokerLog collects what a broker logs.
type brokerLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *brokerLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *brokerLog) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.text.String(), text)
}

func TestOnlyLocksExpireBetweenPointsWithoutAWarning(t *testing.T) {
	for settings, wantWarning := range map[string]bool{
		"retention.ms=1 millrace.keyed=true": false,
		"retention.ms=1 segment.ms=1":        true,
	} {
		t.Run(settings, func(t *testing.T) {
			t.Parallel()
			logged := new(brokerLog)
			r := &rig{TB: t, store: new(storetest.Memory)}
			r.Cluster = got(inprocess.Listen(inprocess.Config{Dir: t.TempDir(), Nodes: 1, OnConfig: func(c *server.Config) {
				c.Archive = "memory"
				c.Logger = slog.New(slog.NewTextHandler(logged, nil))
				c.Settings = pairs("millrace.archive.interval.ms=3600000 log.retention.check.interval.ms=20")
			}}))
			defer r.Close()
			r.start()
			r.create(settings)
			r.produce("a")
			r.sync()

			r.produce("b")
			r.await("expiry", func() bool { return r.offset(earliest) == 2 })
			r.sync()

			if warned := logged.has("before the archive had them"); warned != wantWarning {
				t.Errorf("warned: %t, want %t", warned, wantWarning)
			}
		})
	}
}
