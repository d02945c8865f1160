package client_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
)

// sendAgain produces words at fixed times, so that a new topic can be a copy of the old one.
func (p *wordCount) sendAgain(words string) {
	p.t.Helper()
	if p.sentAt.IsZero() {
		p.sentAt = time.Now()
	}

	for w := range strings.FieldsSeq(words) {
		p.must(p.client.Produce(limited(p.t), &client.Record{Topic: p.source, Value: []byte(w), Timestamp: p.sentAt}))
	}
}

// countOneByOne has the projection commit after each word, from an empty table on.
func (p *wordCount) countOneByOne(words string) {
	defer p.start(countWord)()

	want := map[string]int{}
	for w := range strings.FieldsSeq(words) {
		p.sendAgain(w)
		want[w]++
		p.await(want)
	}
}

func (p *wordCount) check() error {
	source, table := p.topics()
	return client.CheckProjection(limited(p.t), source, table, client.Group(p.group))
}

// writeAsProjection produces a row with the projection's header. Only the last of a transaction has a position.
func (p *wordCount) writeAsProjection(key, value string, position []byte) {
	header := client.Header{Key: "millrace.projection", Value: position}
	p.must(p.client.Produce(limited(p.t), &client.Record{Topic: p.table, Key: []byte(key), Value: []byte(value), Headers: []client.Header{header}}))
}

// A failover leaves a copy of the source that lacks the last records, and to which producers may have gone on writing.
func TestATableGoesBackToWhereItsSourceEnds(t *testing.T) {
	for name, c := range map[string]struct {
		copied string
		want   map[string]int
		folds  int64
	}{
		"shorter":     {"a b a", map[string]int{"a": 2, "b": 1}, 0},
		"grown-again": {"a b a x x x x", map[string]int{"a": 2, "b": 1, "x": 4}, 4},
	} {
		t.Run(name, func(t *testing.T) {
			p := newWordCount(t, 1)
			p.countOneByOne("a b a c a d")

			p.recreateSource(1)
			p.sendAgain(c.copied)
			p.must(p.check())

			var folds atomic.Int64
			stop := p.start(func(ctx context.Context, m word, rows counts) error {
				folds.Add(1)
				return countWord(ctx, m, rows)
			})
			p.await(c.want)
			stop()
			if folds.Load() != c.folds {
				t.Errorf("%d records were folded, want %d", folds.Load(), c.folds)
			}

			p.send("a")
			c.want["a"]++
			p.catchUp(c.want)
		})
	}
}

func TestATableThatEndsInsideATransactionGoesBack(t *testing.T) {
	p := newWordCount(t, 1)
	p.countOneByOne("a b")

	p.writeAsProjection("a", "2", nil)
	p.writeAsProjection("c", "1", nil)
	p.must(p.check())
	p.catchUp(map[string]int{"a": 1, "b": 1})
}

// A copy can miss a version of a row, which compaction has removed in favor of one that was not copied either.
func TestATableWithAStaleRowGoesBack(t *testing.T) {
	p := newWordCount(t, 1)
	p.countOneByOne("a b a")

	var position []byte
	last, err := p.client.Subscribe(limited(t), client.Topics(p.table), client.Until(client.End()))
	p.must(err)
	for record, err := range last.Records(limited(t)) {
		p.must(err)
		position = record.Headers[0].Value
	}

	p.writeAsProjection("a", "1", position)
	p.catchUp(map[string]int{"a": 2, "b": 1})
}

func TestANewSourceNeverEmptiesATable(t *testing.T) {
	p := newWordCount(t, 1)

	// From has the table begin with a position before any record.
	stop := p.start(countWord, client.From(client.End()))
	p.await(map[string]int{})
	awaitEnd(t, p.client, p.table, 2)
	stop()
	p.countOneByOne("a b")

	p.recreateSource(1)
	p.wantStop(countWord, "ends at offset 0")
	p.await(map[string]int{"a": 1, "b": 1})
}

// Someone exports a topic, corrects a record, and imports all with their timestamps.
func TestASourceThatIsCreatedAgainIsNoCopy(t *testing.T) {
	p := newWordCount(t, 1)
	p.countOneByOne("a b c")

	p.replaceSource(client.TopicSpec{Name: p.source, Partitions: 1})
	p.sendAgain("a x c")
	p.wantStop(countWord, "was created again, and not by a restore")
}

// A partition that has had only aborted records has no last record by which to know a copy. A failover may lose
// those offsets, and producers then use them again.
func TestRecordsAtTheOffsetsOfLostAbortedOnesCount(t *testing.T) {
	p := newWordCount(t, 1)
	p.passOverAbortedRecord()

	p.recreateSource(1)
	p.send("a b c")
	p.catchUp(map[string]int{"a": 1, "b": 1, "c": 1})
}

func TestDeletedAbortedRecordsAreNoGap(t *testing.T) {
	p := newWordCount(t, 1)
	p.passOverAbortedRecord()

	p.trim(p.source, 2)
	p.send("a")
	p.catchUp(map[string]int{"a": 1})
}

func TestATableKeepsItsBeginningUntilItHasARecord(t *testing.T) {
	p := newWordCount(t, 1)
	p.send("early")

	stop := p.start(countWord, client.From(client.End()))
	p.await(map[string]int{})
	awaitEnd(t, p.client, p.table, 2)
	stop()

	p.send("a")
	p.catchUp(map[string]int{"a": 1})
}

// passOverAbortedRecord leaves a table without rows, whose position is after an aborted record and its marker.
func (p *wordCount) passOverAbortedRecord() {
	tr := transactor(p.t, p.client, p.source)
	wantOutcome(p.t, tr.Transact(limited(p.t), sending(p.client, p.source, "aborted", errChangedMind)), client.ErrAborted)
	awaitEnd(p.t, p.client, p.source, 2)

	defer p.start(countWord)()
	p.await(map[string]int{})
	awaitEnd(p.t, p.client, p.table, 2)
}
