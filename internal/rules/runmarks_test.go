package rules

import (
	"slices"
	"testing"
)

func TestRunMarkSharesTheMetadata(t *testing.T) {
	mark := RunMark{DeadLetter: "orders.dead", Until: true}
	metadata := mark.AddTo(FirstPartitionsMetadata(3))
	if want := "millrace.first.partitions=3;millrace.dead-letter=orders.dead;until"; metadata != want {
		t.Fatalf("the metadata is %q, want %q", metadata, want)
	}

	if got := ParseRunMark(metadata); got != mark {
		t.Errorf("the mark is read as %+v", got)
	}
	if count, _ := FirstPartitions(metadata); count != 3 {
		t.Errorf("the first partitions are read as %d", count)
	}

	for _, kept := range []string{metadata, mark.AddTo("")} {
		if got := MetadataAfterSeek(kept); got != kept {
			t.Errorf("a seek makes %q of %q", got, kept)
		}
	}
}

func TestRunMarksOfAGroup(t *testing.T) {
	var marks RunMarks
	for _, foreign := range []string{"", "until", "kgo-1234", "millrace.dead-letter=", "not millrace.dead-letter=x"} {
		marks.Add("orders", foreign)
	}
	if len(marks.LetterTopics) > 0 || marks.OnlyUntil() {
		t.Fatalf("other programs' metadata counts as a mark: %+v", marks)
	}

	marks.Add("orders", "millrace.dead-letter=b;until")
	if !marks.OnlyUntil() {
		t.Error("a Run with Until is taken for one that reads retry topics")
	}

	marks.Add("orders", "millrace.dead-letter=a")
	marks.Add("orders", "millrace.dead-letter=b;until")
	if marks.OnlyUntil() || !slices.Equal(marks.LetterTopics, []string{"a", "b"}) {
		t.Errorf("with a service beside it, the marks are %+v", marks)
	}
}
