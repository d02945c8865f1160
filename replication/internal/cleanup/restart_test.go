package cleanup_test

import (
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
)

// TestSpaceOfAFormerRunIsFreed: a trim that was applied, and whose files were still
// there when the broker died, is carried out by the next run without another trim.
func TestSpaceOfAFormerRunIsFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := hosttest.New(t, 1)
		topic := c.Create("events", 1)
		for v := range uint64(3) {
			c.Produce(topic, 0, v)
		}
		n := c.Nodes[0]
		p, ok := n.Host.Partition(topic.ID, 0)
		if !ok {
			t.Fatal("no replica")
		}
		options, term := log.Options{Dir: p.Log().Dir()}, p.Leadership().Term
		n.Stop()

		// What raft and the broker did until they died: the trim is applied, and in a
		// checkpoint, so that no start sees it again.
		options.FS = n.FS.Mount()
		l, err := log.Open(options)
		testutil.Must(t, err)
		frame := segment.EncodeTrim(0, segment.Trim{Start: 3, Through: l.LastIndex()})
		a := l.Begin()
		segment.Stamp(frame, a.NextOffset(), term)
		testutil.Must(t, a.Stage(log.Entry{Index: a.NextIndex(), Term: term, Kind: segment.KindTrim, Frame: frame}))
		trimmed := a.NextIndex() - 1
		testutil.Must(t, a.Commit())
		_, err = l.Apply(trimmed)
		testutil.Must(t, err)
		testutil.Must(t, l.WriteCheckpoint())
		if l.FirstIndex() != 1 {
			t.Fatal("the files went with the trim")
		}
		n.FS.Crash(crashfs.CrashOptions{})
		_ = l.Close()

		n.Start()
		c.AwaitReady()
		testutil.Eventually(t, "the space to be freed", func() bool {
			p, ok := n.Host.Partition(topic.ID, 0)
			return ok && p.Log().StartOffset() == 3 && p.Log().FirstIndex() == trimmed
		})
	})
}
