package records

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/cmd/internal/cli/app"
)

func TestPace(t *testing.T) {
	for _, perSecond := range []float64{0.5, 10, 5000} {
		synctest.Test(t, func(t *testing.T) {
			pace, begin := newPace(perSecond), time.Now()
			for range int(4*perSecond) + 1 {
				awaitTurn(t.Context(), pace)
			}
			if took := time.Since(begin); took < 3950*time.Millisecond || took > 4001*time.Millisecond {
				t.Errorf("%v a second: the records of 4 s took %v", perSecond, took)
			}
		})
	}
}

func TestRecordWithoutOutcomeIsAnError(t *testing.T) {
	p := production{}
	p.give()
	if err := p.outcome(t.Context(), nil); err == nil {
		t.Error("no error")
	}
}

// TestStalledBeforeSending: records that were cancelled because nothing moved have not
// failed by themselves: time was up.
func TestStalledBeforeSending(t *testing.T) {
	p := production{}
	p.give()
	p.done(fmt.Errorf("no producer id: %w; the last answer: %w", context.Canceled, client.Typed(kerr.LeaderNotAvailable)), func() { t.Error("it counts as a failure") })
	err := p.outcome(t.Context(), errStalled)
	if code, name := app.Classify(err); code != app.ExitUnreachable || name != "LEADER_NOT_AVAILABLE" || !strings.Contains(err.Error(), "for 1 record") {
		t.Errorf("exit code %d, %s: %v", code, name, err)
	}
	p.doubt = context.Canceled
	if code, name := app.Classify(p.outcome(t.Context(), errStalled)); code != app.ExitUnreachable || name != "TIMEOUT" {
		t.Errorf("without an answer: exit code %d, %s", code, name)
	}
}

func TestRateLeavesNoGapAfterASignal(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if awaitTurn(ctx, newPace(1000)) {
		t.Error("a record got its turn after the end")
	}
}

// TestAbortSettlesRecordsInDoubt: the error must not say that records may have been written.
func TestAbortSettlesRecordsInDoubt(t *testing.T) {
	err := new(produceOptions).explainAbort(client.ErrAborted, errors.Join(errStalled, client.ErrOutcomeUnknown))
	if code, name := app.Classify(err); code != app.ExitUnreachable || name != app.CodeTimeout {
		t.Errorf("exit code %d, %s: %v", code, name, err)
	}
}
