package web

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/server/internal/http/gateway"
)

// The outcomes of a write that has failed.
const (
	NotWritten = "not_written"
	Unknown    = "unknown"
	Partial    = "partial"
)

// Problem is the one form of all errors, which is that of the command line's JSON.
type Problem struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Hint    string `json:"hint"`
	Outcome string `json:"outcome,omitempty"`
	// Found is the key's version in a conflict.
	Found *int64 `json:"found,omitempty"`

	Status int `json:"-"`
	// RetryAfter is exported so that gob carries it from the broker that has a consumer.
	RetryAfter time.Duration `json:"-"`
}

func (p *Problem) Error() string { return p.Message }

// Errorf returns a problem whose code is the name of its status, such as NOT_FOUND.
func Errorf(status int, format string, args ...any) *Problem {
	return &Problem{Status: status, Code: strings.ToUpper(strings.ReplaceAll(http.StatusText(status), " ", "_")), Message: fmt.Sprintf(format, args...)}
}

// Invalid returns a problem with the status 400.
func Invalid(format string, args ...any) *Problem {
	return Errorf(http.StatusBadRequest, format, args...)
}

// WithHint adds what to do.
func (p *Problem) WithHint(text string) *Problem {
	p.Hint = text
	return p
}

// ProblemOf gives an error of the gateway its status. It keeps what was wrapped around the message.
func ProblemOf(err error) *Problem {
	if p, ok := errors.AsType[*Problem](err); ok {
		wrapped := *p
		wrapped.Message = err.Error()
		return &wrapped
	}
	if rejection, ok := errors.AsType[*schemas.Error](err); ok {
		return Errorf(rejection.Status(), "%v", err)
	}
	p := Errorf(http.StatusServiceUnavailable, "%v", err)
	failure, ok := errors.AsType[*gateway.Error](err)
	if code, coded := errors.AsType[*kerr.Error](err); !ok && coded {
		failure = &gateway.Error{Code: code}
	} else if !ok {
		return p
	}
	p.Code, p.RetryAfter = failure.Code.Message, failure.RetryAfter
	switch code := failure.Code; {
	case failure.Unknown:
		p.Status, p.Outcome, p.Hint = http.StatusGatewayTimeout, Unknown, "it may have been written; to send it again may write it twice"
	case failure.Found != nil:
		p.Status, p.Found, p.Hint = http.StatusConflict, failure.Found, "read the key again, and decide anew"
	case code == kerr.TopicAuthorizationFailed, code == kerr.GroupAuthorizationFailed, code == kerr.ClusterAuthorizationFailed:
		p.Status, p.Hint = http.StatusForbidden, "see: millrace acl --help"
	case code == kerr.UnknownTopicOrPartition:
		p.Status = http.StatusNotFound
	case code == kerr.MessageTooLarge:
		p.Status = http.StatusRequestEntityTooLarge
	case code == kerr.ThrottlingQuotaExceeded:
		p.Status, p.Hint = http.StatusTooManyRequests, fmt.Sprintf("try again in %d s", p.retrySeconds())
	case code == kerr.InconsistentTopicID, code == kerr.OffsetOutOfRange:
		p.Status = http.StatusConflict
	case code == kerr.InvalidRecordState:
		p.Status, p.Hint = http.StatusConflict, "a record that is not finished is delivered again, with a new receipt"
	case code == kerr.UnknownServerError:
		p.Status = http.StatusInternalServerError
	case code.Retriable:
		p.Hint = "try again; see: millrace cluster health"
	default:
		p.Status = http.StatusBadRequest
	}
	return p
}

func (p *Problem) retrySeconds() int { return int(p.RetryAfter/time.Second) + 1 }

func (p *Problem) mayPass() bool {
	return p.Status == http.StatusTooManyRequests || p.Status == http.StatusServiceUnavailable
}

// AdviseRetry sets Retry-After if the same request may succeed later, and reports that.
func (c *Call) AdviseRetry(p *Problem) bool {
	if p.mayPass() {
		c.W.Header().Set("Retry-After", strconv.Itoa(p.retrySeconds()))
	}
	return p.mayPass()
}
