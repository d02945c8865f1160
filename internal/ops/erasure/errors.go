package erasure

import (
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/ops/scan"
)

// RefusedError is a request that cannot be carried out safely.
type RefusedError struct {
	Reason, Hint string
	// NeedsWholeKeys says that Request.WholeKeys is the remedy. Each front end has its own name for that.
	NeedsWholeKeys bool
}

// Error gives the reason.
func (e *RefusedError) Error() string { return e.Reason }

func refuse(hint, format string, args ...any) error {
	return &RefusedError{Reason: fmt.Sprintf(format, args...), Hint: hint}
}

// IncompleteError says that some topics may have chosen records which were not found.
type IncompleteError struct {
	Unfinished []scan.Unfinished
	// Denied are those that the user may not read.
	Denied []string
}

// Error names the topics and the reasons.
func (e *IncompleteError) Error() string {
	var reasons []string
	for _, u := range e.Unfinished {
		reasons = append(reasons, fmt.Sprintf("%s (%v)", strings.Join(u.Topics, ", "), u.Reason))
	}
	if len(e.Denied) > 0 {
		reasons = append(reasons, strings.Join(e.Denied, ", ")+" (you may not read it)")
	}
	return "the search is incomplete in " + strings.Join(reasons, "; ")
}

// Unwrap returns the reasons.
func (e *IncompleteError) Unwrap() (reasons []error) {
	for _, u := range e.Unfinished {
		reasons = append(reasons, u.Reason)
	}
	return reasons
}

// ErrChanged is within the error about a key that was written after the plan had read it. A tombstone would
// delete that later value.
var ErrChanged = errors.New("a chosen key was written again meanwhile")

func changedIn(topic string) error { return fmt.Errorf("in %s %w", topic, ErrChanged) }
