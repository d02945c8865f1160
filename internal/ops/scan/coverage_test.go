package scan_test

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/internal/ops/scan"
)

func TestAFewDeletedRecordsDoNotHideWhyATopicWasLeft(t *testing.T) {
	outOfTime := errors.New("out of time")

	var report scan.Coverage
	report.MarkDeleted("t", 0, 0, 5)
	report.MarkUnfinished("t", outOfTime)
	report.MarkUnfinished("t", outOfTime)

	got := report.Unfinished()
	if len(got) != 2 || !errors.Is(got[0].Reason, scan.ErrDeleted) || !errors.Is(got[1].Reason, outOfTime) {
		t.Errorf("want the deletion and then the time, got %v", got)
	}
}
