package ops

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Rejection is one of Kafka's errors, in the broker's own words.
type Rejection struct {
	Code    *kerr.Error
	Message string
}

// Error gives the message, and the name of the code.
func (e *Rejection) Error() string {
	return fmt.Sprintf("%s (%s)", strings.TrimSuffix(e.Message, "."), e.Code.Message)
}

// Unwrap returns the code.
func (e *Rejection) Unwrap() error { return e.Code }
