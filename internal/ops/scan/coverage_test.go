package scan

import (
	"errors"
	"testing"
)

func TestAFewDeletedRecordsDoNotHideWhyATopicWasLeft(t *testing.T) {
	outOfTime := errors.New("out of time")

	var report Coverage
	report.MarkDeleted("t", 0, 0, 5)
	report.MarkUnfinished("t", outOfTime)
	report.MarkUnfinished("t", outOfTime)

	got := report.Unfinished()
	if len(got) != 2 || !errors.Is(got[0].Reason, ErrDeleted) || !errors.Is(got[1].Reason, outOfTime) {
		t.Errorf("want the deletion and then the time, got %v", got)
	}
}
