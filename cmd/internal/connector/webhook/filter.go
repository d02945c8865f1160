package webhook

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/recordfilter"
)

// filter selects the records to send. It is safe for concurrent use.
type filter struct {
	source string // is empty to select all
	// noteFailure gets each record on which the expression fails.
	noteFailure func(*client.Record)
	compiled    sync.Pool
}

// selects fails only if the record may match: the expression has run out of time, or has failed on a value
// that could not be decoded.
func (f *filter) selects(r *client.Record) (bool, error) {
	if f.source == "" {
		return true, nil
	}

	compiled, found := f.compiled.Get().(*recordfilter.Filter)
	if !found {
		compiled, _ = recordfilter.Compile(f.source, time.Now) // readFilter has checked it
	}

	matches, err := compiled.Match(r)
	if errors.Is(err, recordfilter.ErrTooSlow) {
		// It may still be running, so it is not used again.
		return false, fmt.Errorf("filter: %w", err)
	}
	f.compiled.Put(compiled)

	if err == nil {
		return matches, nil
	}
	if framingOfPart(r, schemas.Value) == framed && !json.Valid(r.Value) {
		return false, fmt.Errorf("filter: %w", errSchemaUnusable)
	}

	f.noteFailure(r)
	return false, nil
}
