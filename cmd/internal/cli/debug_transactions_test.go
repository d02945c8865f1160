package cli

import (
	"fmt"
	"os"
	"testing"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// TestDebugShowsTransactions dumps a commit and an abort, and then repairs the abort's marker, with
// and without the checkpoint that knows of it.
func TestDebugShowsTransactions(t *testing.T) {
	dir, find := firstFolder(t)
	l, err := log.Open(log.Options{FS: vfs.OS(), Dir: find("topics/codecs/*")})
	check(t, err)
	const at = 1_700_000_000_000
	data := func(producer int64) []byte {
		return segment.Build([]segment.Record{{Timestamp: at, Value: []byte("v")}},
			segment.BuildOptions{Transactional: true, Producer: &segment.Producer{ID: producer}})
	}
	commit := segment.EncodeMarker(segment.Marker{ProducerID: 71, Epoch: 1, Commit: true, Stamp: segment.TxnStamp{Term: 3, Offset: 40}}, at)
	abort, last := segment.EncodeMarker(segment.Marker{ProducerID: 72}, at), data(73)
	term, a := l.LastTerm(), l.Begin()
	for _, frame := range [][]byte{data(71), data(72), commit, abort, last} {
		segment.Stamp(frame, a.NextOffset(), term)
		check(t, a.Stage(log.Entry{Index: a.NextIndex(), Term: term, Frame: frame}))
	}
	check(t, a.Commit())
	_, err = l.Apply(l.LastIndex())
	size, end := int(l.Size()), int64(l.NextOffset())
	check(t, err, l.Close())

	file := find("topics/codecs/*/*.log")
	goldenIn(t, dir, "debug-dump-transactions.text", "debug", "dump-log", file, "--records", "-o", fmt.Sprint(end-4))
	goldenIn(t, dir, "debug-dump-transactions.json", "debug", "dump-log", file, "-o", fmt.Sprint(end-4), "-n", "2")
	must(t, "", "debug", "verify", dir)
	flipBytes(t, file, size-len(last)-1)
	goldenIn(t, dir, "debug-repair-aborted.json", "debug", "repair", dir, "--dry-run")
	check(t, os.Remove(find("topics/codecs/*/checkpoint")))
	goldenIn(t, dir, "debug-repair-open.text", "debug", "repair", dir, "-y", "--accept-data-loss")
}
