package testutil

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs/crashfs"
)

// Timeout bounds every wait of these tests.
const Timeout = time.Minute

// Must fails the test if any error is not nil.
func Must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// pollInterval is no round number, so that a look does not fall on a timer of the product.
const pollInterval = 2*time.Millisecond + 7*time.Nanosecond

// Eventually polls until done says so. It waits before the first look, too: in a synctest
// bubble time passes only when every goroutine is blocked, so each look sees a state that has
// come to rest, and what the test does next overtakes no message that is under way.
//
// A test of a cluster belongs in a bubble, where no pause of the machine is taken for the death
// of a leader. Real time is for those in which time would stand still: under a workload that
// never rests, or while a goroutine waits for a mutex.
func Eventually(t *testing.T, what string, done func() bool) {
	t.Helper()
	deadline := time.Now().Add(Timeout)
	for <-time.After(time.Nanosecond); !done(); <-time.After(pollInterval) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// AppliedAll reports whether a replica has applied all of its log that the state
// machine sees, trims and voids included, which the high watermark does not show: raft
// applies no-ops, configurations and barriers alone.
func AppliedAll(l *log.Log) bool {
	for i := l.LastIndex(); i > l.Applied(); i-- {
		info, err := l.Info(i)
		if err != nil {
			return false
		}
		switch info.Kind {
		case segment.KindRecords, segment.KindVoid, segment.KindTrim, segment.KindHorizon:
			return false
		}
	}
	return true
}

// Batch builds a batch of one record that holds value.
func Batch(producer int64, epoch int16, sequence int32, value uint64) []byte {
	var options segment.BuildOptions
	if producer >= 0 {
		options.Producer = &segment.Producer{ID: producer, Epoch: epoch, Sequence: sequence}
	}
	return segment.Build([]segment.Record{{Value: binary.BigEndian.AppendUint64(nil, value)}}, options)
}

// Values reads every record of a replica up to its high watermark.
func Values(t *testing.T, l *log.Log) map[segment.Offset]uint64 {
	t.Helper()
	found := map[segment.Offset]uint64{}
	for from, end := l.StartOffset(), l.HighWatermark(); from < end; {
		slice, err := l.Read(from, end, 1<<20, true)
		Must(t, err)
		data := slice.Bytes
		if slice.File != nil {
			data = make([]byte, slice.Length)
			_, err := slice.File.ReadAt(data, slice.Position)
			Must(t, err)
		}
		for len(data) > 0 {
			header, err := segment.DecodeHeader(data)
			Must(t, err)
			records, err := segment.Records(data[:header.FrameSize()], 1<<20)
			Must(t, err)
			for _, r := range records {
				found[r.Offset] = binary.BigEndian.Uint64(r.Value)
			}
			data = data[header.FrameSize():]
		}
		if slice.Next <= from {
			t.Fatalf("a read at offset %d made no progress", from)
		}
		from = slice.Next
		slice.Release()
	}
	return found
}

// LogBuffer keeps what a node logs.
type LogBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *LogBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *LogBuffer) Has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.b.String(), text)
}

func (l *LogBuffer) Count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), text)
}

// Discard is a logger for what a test does not look at.
func Discard() *slog.Logger { return slog.New(slog.NewTextHandler(io.Discard, nil)) }

// Stall makes what changes the files whose paths contain a text hang until release.
func Stall(t *testing.T, fsys *crashfs.FS, path string) (release func()) {
	back := make(chan struct{})
	fault := fsys.Inject(crashfs.Fault{Op: crashfs.OpChange, PathContains: path, Repeat: true, Stall: back})
	release = sync.OnceFunc(func() {
		fault.Remove()
		close(back)
	})
	t.Cleanup(release) // or the replica could not be stopped
	return release
}

// String returns everything that was logged so far.
func (l *LogBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func IsOnDisk(disk *crashfs.FS, name string) bool {
	_, err := disk.Stat(name)
	return !errors.Is(err, fs.ErrNotExist)
}
