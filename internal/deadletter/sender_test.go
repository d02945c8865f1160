package deadletter

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"pgregory.net/rapid"
)

// testLetter is a dead letter, and what has become of it.
type testLetter struct {
	group    string
	target   int32   // the partition that it goes to
	outcome  Outcome // of an attempt to write it alone
	attempts int     // that wrote it, or may have
}

// testCluster has one partition of dead letters. As a broker does, it fails the records for a
// partition together.
type testCluster struct {
	letters     []testLetter
	committed   Offset
	maxMetadata int
}

func (*testCluster) CheckLock(context.Context) error { return nil }

func (c *testCluster) Write(_ context.Context, records []*kgo.Record) (results []Result) {
	outcomes := map[int32]Outcome{}
	for _, r := range records {
		outcomes[r.Partition] = max(outcomes[r.Partition], c.letters[r.Offset].outcome)
	}

	for _, r := range records {
		result := Result{Outcome: outcomes[r.Partition]}
		if result.Outcome != Written {
			result.Err = errors.New("the reason")
		}
		if result.Outcome == Written || result.Outcome == Unknown {
			c.letters[r.Offset].attempts++
		}
		results = append(results, result)
	}
	return results
}

func (c *testCluster) Commit(_ context.Context, offsets map[int32]Offset) error {
	if len(offsets[0].Metadata) > c.maxMetadata {
		return kerr.OffsetMetadataTooLarge
	}
	c.committed = offsets[0]
	return nil
}

func (c *testCluster) progress() Progress {
	p, err := ParseProgress(c.committed.At, c.committed.Metadata)
	if err != nil {
		panic(err)
	}
	return p
}

// redrive sends the letters of a group, or all for "".
func (c *testCluster) redrive(group string, tally *Tally) error {
	ctx, progress := context.Background(), c.progress()
	sender := Run{Cluster: c, Selection: Selection{Group: group}, Tally: tally}.Sender(0, progress)

	for i, letter := range c.letters {
		offset := int64(i)
		next, _ := progress.Next(letter.group)
		if offset < next || progress.SentAhead(offset) {
			continue
		}
		if group != "" && group != letter.group {
			sender.Leave(offset)
			continue
		}

		record := &kgo.Record{Partition: letter.target, Offset: offset}
		if err := sender.Add(ctx, Letter{Offset: offset, Record: record}); err != nil {
			return err
		}
	}
	return sender.Flush(ctx, int64(len(c.letters)))
}

// TestEachLetterIsWrittenOnce plays runs with any selections, between which topics come to take the
// letters that they have rejected.
func TestEachLetterIsWrittenOnce(t *testing.T) {
	anyLetter := rapid.Custom(func(t *rapid.T) testLetter {
		return testLetter{
			group:   rapid.SampledFrom([]string{"a", "b"}).Draw(t, "group"),
			target:  rapid.Int32Range(0, 2).Draw(t, "target"),
			outcome: rapid.SampledFrom([]Outcome{Written, Written, Written, Written, Written, Rejected}).Draw(t, "outcome"),
		}
	})

	rapid.Check(t, func(t *rapid.T) {
		c := &testCluster{letters: rapid.SliceOfN(anyLetter, 10, 60).Draw(t, "letters"), maxMetadata: math.MaxInt}
		var tally Tally

		for range 10 {
			group := rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "selection")
			want := slices.IndexFunc(c.letters, func(l testLetter) bool { return l.outcome == Rejected && (group == "" || group == l.group) })

			got := -1
			if failed, ok := errors.AsType[*SendError](c.redrive(group, &tally)); ok {
				got = int(failed.Offset)
			}
			if got != want {
				t.Fatalf("the run stopped at offset %d, want %d", got, want)
			}

			if got >= 0 && rapid.Bool().Draw(t, "the topic takes it now") {
				c.letters[got].outcome = Written
			}
		}

		for i := range c.letters {
			c.letters[i].outcome = Written
		}
		if err := c.redrive("", &tally); err != nil {
			t.Fatal(err)
		}

		for offset, letter := range c.letters {
			if letter.attempts != 1 {
				t.Fatalf("offset %d was written %d times", offset, letter.attempts)
			}
		}
		if tally.Sent.Load() != int64(len(c.letters)) || tally.Repeats != 0 {
			t.Fatalf("%d are counted as sent and %d as repeats, want %d and 0", tally.Sent.Load(), tally.Repeats, len(c.letters))
		}
		if want := (Offset{At: int64(len(c.letters))}); c.committed != want {
			t.Fatalf("the progress is %+v, want %+v", c.committed, want)
		}
	})
}

func TestWhatAFailedBatchCommits(t *testing.T) {
	const withAhead = `redriven:[{"until":5,"ahead":[6,1]}]`

	for _, row := range []struct {
		name          string
		outcome       Outcome
		maxMetadata   int
		wantMetadata  string
		repeats, left int64
	}{
		{name: "a rejected letter", outcome: Rejected, maxMetadata: 4096, wantMetadata: withAhead, left: 3},
		{name: "a partition without a leader", outcome: Unavailable, maxMetadata: 4096, wantMetadata: withAhead, left: 3},
		{name: "a lost response", outcome: Unknown, maxMetadata: 4096, wantMetadata: withAhead, repeats: 1, left: 3},
		{name: "no room in the metadata", outcome: Rejected, maxMetadata: 10, repeats: 2, left: 5},
	} {
		t.Run(row.name, func(t *testing.T) {
			// The fourth batch has the offsets 4 to 7.
			c := &testCluster{letters: make([]testLetter, 10), maxMetadata: row.maxMetadata}
			c.letters[5] = testLetter{target: 1, outcome: row.outcome}

			var tally Tally
			failed, ok := errors.AsType[*SendError](c.redrive("", &tally))
			if !ok || failed.Offset != 5 || failed.Outcome != row.outcome {
				t.Fatalf("the run stopped at %+v, want offset 5", failed)
			}

			if want := (Offset{At: 5, Metadata: row.wantMetadata}); c.committed != want {
				t.Errorf("the progress is %+v, want %+v", c.committed, want)
			}
			if tally.Sent.Load() != 7 || tally.Repeats != row.repeats {
				t.Errorf("%d are counted as sent and %d as repeats, want 7 and %d", tally.Sent.Load(), tally.Repeats, row.repeats)
			}
			if left := c.progress().Left("", 10); left != row.left {
				t.Errorf("%d letters are left, want %d", left, row.left)
			}
			if attempts := c.letters[5].attempts; attempts > 1 {
				t.Errorf("offset 5 may have been written %d times", attempts)
			}
		})
	}
}
