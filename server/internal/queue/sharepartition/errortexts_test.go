package sharepartition

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
)

func TestOnlyDeadRecordsKeepTheirErrors(t *testing.T) {
	p, _ := failedPartition(t, 3, sharestate.Release)
	p.keepErrors([]HandlerError{{Last: 2, Text: "down"}})

	if p.errors.byOffset != nil || p.manager.errorBytes.Load() != 0 {
		t.Errorf("it keeps %v", p.errors.byOffset)
	}
}

func TestErrorsAreBoundedAndFreed(t *testing.T) {
	const size = tags.MaxErrorText + errorOverhead
	const others = maxErrorBytes - 2*size
	p, _ := failedPartition(t, 3, sharestate.Reject)
	p.manager.errorBytes.Store(others)
	wantKept := func(when string, texts int) {
		t.Helper()
		if bytes := p.manager.errorBytes.Load() - others; len(p.errors.byOffset) != texts || bytes != int64(texts*size) {
			t.Errorf("%s: %d texts count as %d bytes, want %d", when, len(p.errors.byOffset), bytes, texts)
		}
	}

	p.keepErrors([]HandlerError{{Last: 2, Text: strings.Repeat("x", tags.MaxErrorText)}})
	wantKept("at the limit", 2)

	dead := p.state.Archiving(2)
	p.state.Archived(2, dead[1])
	p.dropErrors(dead)
	wantKept("after one letter and one unreadable record", 1)

	p.errors.removeAll()
	wantKept("at the end", 0)
}
