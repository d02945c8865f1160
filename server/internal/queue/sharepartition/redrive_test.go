package sharepartition

import (
	"testing"
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
	"github.com/millrace/millrace/server/internal/routing"
)

// unevenLog is a testLog with a different obstacle in each of some batches.
type unevenLog struct{ *testLog }

const (
	corruptAt, intactAt, compactedAt, loadingAt, archiveFailsAt = 0, 10, 20, 30, 40
	openTransactionAt, logEndAt                                 = 50, 60
)

func (unevenLog) Watermarks() (high, stable segment.Offset) { return logEndAt, openTransactionAt }

func (l unevenLog) ReadCommitted(from, limit segment.Offset, size int64, minOne bool) (log.Slice, []segment.AbortedTransaction, error) {
	switch from {
	case compactedAt:
		from = loadingAt // the next record that is left
	case loadingAt:
		return log.Slice{}, nil, routing.ErrLoading
	case archiveFailsAt:
		return log.Slice{}, nil, routing.ErrArchive
	}
	slice, err := l.Read(from, limit, size, minOne)
	return slice, nil, err
}

func TestWhatARedriveFindsInTheLog(t *testing.T) {
	p, l := failedPartition(t, 1, sharestate.Reject)
	l.corrupt = true
	right, wrong := tags.ContentHash(nil, make([]byte, 1000)), tags.ContentHash([]byte{0}, make([]byte, 999))
	compare := func(originals ...tags.Original) []tags.RedriveOutcome {
		records := &reader{log: unevenLog{l}, memory: p.manager.memory, committed: true}
		outcomes, failure := p.compareOriginals(t.Context(), records, Redrive{Originals: originals, ReadUntil: time.Unix(1, 0)})
		if failure != nil {
			t.Fatal(failure)
		}
		return outcomes
	}

	for name, c := range map[string]struct {
		original tags.Original
		want     tags.RedriveOutcome
	}{
		"the same record":            {tags.Original{Offset: intactAt, Hash: right[:]}, intact},
		"no hash":                    {tags.Original{Offset: intactAt}, intact},
		"a byte moved into the key":  {tags.Original{Offset: intactAt, Hash: wrong[:]}, tags.OriginalGone},
		"compacted":                  {tags.Original{Offset: compactedAt}, tags.OriginalGone},
		"beyond the end":             {tags.Original{Offset: logEndAt}, tags.OriginalGone},
		"corrupt":                    {tags.Original{Offset: corruptAt}, tags.OriginalUnreadable},
		"in an archive that fails":   {tags.Original{Offset: archiveFailsAt}, tags.OriginalUnreadable},
		"being downloaded":           {tags.Original{Offset: loadingAt}, tags.NotReadYet},
		"behind an open transaction": {tags.Original{Offset: openTransactionAt}, tags.NotReadYet},
	} {
		if got := compare(c.original)[0]; got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}

	if got := compare(tags.Original{Offset: intactAt}, tags.Original{Offset: intactAt + 1}); got[1] != tags.NotReadYet {
		t.Errorf("after the time for reading: got %q", got)
	}
}
