package routing

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/server/internal/apierror"
)

// The isolation levels of Fetch and ListOffsets.
const (
	readUncommitted = 0
	readCommitted   = 1
)

// ReadsCommitted reports whether a log ends at its last stable offset for a request with that
// isolation level. Otherwise it ends at its high watermark.
func ReadsCommitted(isolationLevel int8) (bool, *apierror.Error) {
	if isolationLevel != readUncommitted && isolationLevel != readCommitted {
		return false, apierror.New(kerr.InvalidRequest, "the isolation level must be 0 (read_uncommitted) or 1 (read_committed)")
	}
	return isolationLevel == readCommitted, nil
}
