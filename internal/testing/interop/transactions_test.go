package interop

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// transactions: the client commits and aborts, around a transaction of the witness, until a second
// instance takes its id. Its reader begins within an aborted transaction.
func transactions(t *testing.T, s *stage, c client) string {
	const size, from = 30, 4
	topic := s.create(t, c.name+".transactions")
	var sent, committed []record
	next := func() []*kgo.Record {
		more := corpus(len(sent), size)
		sent = append(sent, recordsOf(more)...)
		return more
	}
	write := func(d *driver, end string) {
		chunk := recordsOf(next())
		if d.sendAnd(t, chunk, end); end == "commit" {
			committed = append(committed, chunk...)
		}
	}
	// visible waits until all that was sent is stored, and gives what is committed of it.
	visible := func(running ...*driver) (want []record) {
		eventually(t, func() error {
			for _, d := range running {
				d.read(t)
			}
			want = recordsOf(s.stored(t, topic))
			return judge(sent, want, placed)
		})
		return among(want, committed)
	}

	first := c.start(t, "transact", s.brokers, topic, topic)
	write(first, "abort")
	write(first, "commit")
	visible(first)
	reader := c.with(readCommitted).start(t, "offset", s.brokers, topic, from)
	other := s.witness(t, kgo.TransactionalID(topic+".witness"), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer other.Close()
	check(t, other.BeginTransaction())
	check(t, other.ProduceSync(t.Context(), next()...).FirstErr())
	if c.leaksAborts {
		check(t, other.EndTransaction(t.Context(), kgo.TryAbort))
	}
	for _, end := range []string{"commit", "abort", "abort", "commit", ""} {
		write(first, end)
	}
	want := visible(first)
	if !c.leaksAborts {
		check(t, other.EndTransaction(t.Context(), kgo.TryAbort))
	}
	await(t, want, reader)

	// These lie behind the open transaction, so they wait for the abort that the second instance causes.
	committed = append(committed, s.write(t, topic, plain, next())...)
	second := c.start(t, "transact", s.brokers, topic, topic)
	write(second, "commit")
	await(t, visible(second), reader)
	if first.sendAnd(t, nil, "commit"); first.exit(t) == nil || !strings.Contains(first.said(), c.fenced) {
		t.Errorf("the fenced instance has not failed with %q", c.fenced)
	}
	write(second, "abort")
	write(second, "commit")
	second.finish(t)
	want = visible()
	await(t, want, reader)
	c.hasRead(t, want, reader.finish(t))
	return "ok"
}

// among gives the stored records that have the content of a chosen one.
func among(stored, chosen []record) []record {
	contents := sorted(chosen, content)
	return slices.DeleteFunc(stored, func(r record) bool {
		_, found := slices.BinarySearch(contents, r.content)
		return !found
	})
}

// compactedTransactions: compaction leaves the last committed value of each key, and the client
// reads what remains of transactions: parts of batches, empty batches, and markers with or without
// their records.
func compactedTransactions(t *testing.T, s *stage, c client) string {
	const keys = 24
	values := func(value string, from, to int) (all []*kgo.Record) {
		for i := from; i < to; i++ {
			all = append(all, &kgo.Record{Partition: int32(i % partitions), Timestamp: epoch,
				Key: fmt.Appendf(nil, "key-%d", i), Value: []byte(value)})
		}
		return all
	}
	topic := s.create(t, c.name+".compacted", "cleanup.policy=compact", "max.compaction.lag.ms=1")
	d := c.start(t, "transact", s.brokers, topic, topic)
	d.sendAnd(t, recordsOf(values("replaced", 0, keys)), "commit")
	d.sendAnd(t, recordsOf(values("aborted", 0, keys)), "abort")
	d.sendAnd(t, recordsOf(values("second", 0, keys)), "commit")
	d.sendAnd(t, recordsOf(values("third", keys/2, keys)), "commit")
	d.sendAnd(t, recordsOf(values("aborted last", 0, keys)), "abort")
	d.finish(t)
	last := s.write(t, topic, plain, values("plain", keys, keys+partitions))
	left := slices.Concat(recordsOf(values("second", 0, keys/2)), recordsOf(values("third", keys/2, keys)), last)
	var stored []record
	eventually(t, func() error {
		stored = recordsOf(s.stored(t, topic))
		return judge(left, stored, placed)
	})
	c.with(readCommitted).consume(t, s, "offset", topic, 0, stored)
	return "ok"
}

// copies: the client copies one topic to another exactly once, and reads the copy as the member of
// a second group. The broker dies that coordinates the transactions and both groups, and leads a
// partition of each topic.
func (k *killing) copies(t *testing.T, s *stage, c client, ready, busy func()) string {
	c = c.with(readCommitted)
	from := s.create(t, c.name+"."+path.Base(t.Name()))
	to := s.create(t, from+".copy")
	group, readers := s.atVictim(t, from, s.admin.FindGroupCoordinators), s.atVictim(t, to, s.admin.FindGroupCoordinators)
	copier := c.start(t, "copy", s.brokers, from, group+","+s.atVictim(t, to, s.admin.FindTxnCoordinators))
	reader := c.start(t, "group", s.brokers, to, readers)
	source := s.witness(t, kgo.DefaultProduceTopic(from), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer source.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 4*patience)
	defer cancel()
	var sent []record
	send := func(count int) {
		chunk := corpus(len(sent), count)
		check(t, source.ProduceSync(ctx, chunk...).FirstErr())
		sent = append(sent, recordsOf(chunk)...)
	}
	read := func() int {
		copier.read(t)
		return len(distinct(reader.read(t), content))
	}
	arrived := func() error {
		if n := read(); n < len(sent) {
			return fmt.Errorf("%d of %d copies have arrived", n, len(sent))
		}
		return nil
	}
	const begin = 30
	send(begin)
	eventually(t, arrived)
	ready()
	k.ready.Wait()
	for limit, tick := time.Now().Add(patience), time.Tick(20*time.Millisecond); !k.done.Load(); <-tick {
		if send(partitions); read() > 2*begin {
			busy()
		} else if time.Now().After(limit) {
			t.Fatal("the stream does not arrive")
		}
	}
	send(begin)
	eventually(t, arrived)
	copier.finish(t)
	s.committed(t, group, from, sent)

	copies := s.readCommitted(t, to)
	check(t, judge(sent, copies, placed, timed))
	if len(s.stored(t, to)) == len(copies) {
		t.Error("no transaction was aborted")
	}
	// A member that joins anew goes back to what it could commit last.
	c.hasRead(t, copies, distinct(reader.finish(t), whole))
	return "exactly once"
}

// readCommitted waits until no transaction is open in a topic, and reads what is committed.
func (s *stage) readCommitted(t *testing.T, topic string) []record {
	t.Helper()
	eventually(t, func() error {
		end, err := s.admin.ListEndOffsets(t.Context(), topic)
		stable, stableErr := s.admin.ListCommittedOffsets(t.Context(), topic)
		for p := range int32(partitions) {
			if at, want := stable[topic][p].Offset, end[topic][p].Offset; at != want {
				err = errors.Join(err, fmt.Errorf("partition %d of %s is stable up to %d of %d", p, topic, at, want))
			}
		}
		return errors.Join(err, stableErr, end.Error(), stable.Error())
	})
	return recordsOf(s.stored(t, topic, kgo.FetchIsolationLevel(kgo.ReadCommitted())))
}
