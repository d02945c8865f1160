package rest

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/server/internal/gateway"
)

// The outcomes of a write that has failed.
const (
	notWritten = "not_written"
	unknown    = "unknown"
	partial    = "partial"
)

// problem is the one form of all errors, which is that of the command line's JSON.
type problem struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Hint    string `json:"hint"`
	Outcome string `json:"outcome,omitempty"`

	status     int
	retryAfter time.Duration
}

func (p *problem) Error() string { return p.Message }

// problemf returns a problem whose code is the name of its status, such as NOT_FOUND.
func problemf(status int, format string, args ...any) *problem {
	return &problem{status: status, Code: strings.ToUpper(strings.ReplaceAll(http.StatusText(status), " ", "_")), Message: fmt.Sprintf(format, args...)}
}

func invalid(format string, args ...any) *problem {
	return problemf(http.StatusBadRequest, format, args...)
}

func (p *problem) hint(text string) *problem {
	p.Hint = text
	return p
}

// problemOf gives an error of the gateway its status. It keeps what was wrapped around the message.
func problemOf(err error) *problem {
	if p, ok := errors.AsType[*problem](err); ok {
		wrapped := *p
		wrapped.Message = err.Error()
		return &wrapped
	}
	p := problemf(http.StatusServiceUnavailable, "%v", err)
	failure, ok := errors.AsType[*gateway.Error](err)
	if !ok {
		return p
	}
	p.Code, p.retryAfter = failure.Code.Message, failure.RetryAfter
	switch code := failure.Code; {
	case failure.Unknown:
		p.status, p.Outcome, p.Hint = http.StatusGatewayTimeout, unknown, "it may have been written; to send it again may write it twice"
	case code == kerr.TopicAuthorizationFailed:
		p.status, p.Hint = http.StatusForbidden, "see: millrace acl --help"
	case code == kerr.UnknownTopicOrPartition:
		p.status, p.Hint = http.StatusNotFound, "the API creates no topic; see: millrace topic create --help"
	case code == kerr.MessageTooLarge:
		p.status = http.StatusRequestEntityTooLarge
	case code == kerr.ThrottlingQuotaExceeded:
		p.status, p.Hint = http.StatusTooManyRequests, "wait for the seconds in Retry-After"
	case code == kerr.InconsistentTopicID, code == kerr.OffsetOutOfRange:
		p.status = http.StatusConflict
	case code == kerr.UnknownServerError:
		p.status = http.StatusInternalServerError
	case code.Retriable:
		p.Hint = "try again; see: millrace cluster health"
	default:
		p.status = http.StatusBadRequest
	}
	return p
}

// fail responds with a problem, and with the result of each record if some were sent.
func (c *call) fail(p *problem, results *batchResult) {
	if c.r.Method == http.MethodPost {
		p.Outcome = cmp.Or(p.Outcome, notWritten)
	}
	if p.status == http.StatusTooManyRequests || p.status == http.StatusServiceUnavailable {
		c.w.Header().Set("Retry-After", strconv.Itoa(int(p.retryAfter/time.Second)+1))
		if c.r.Method == http.MethodGet && c.r.Header.Get("Last-Event-ID") != "" && strings.Contains(c.r.Header.Get("Accept"), eventStream) {
			c.w.Header().Set("Content-Type", eventStream) // a browser reconnects again only after a 200
			c.failStream(p)
			return
		}
	}
	c.respond(p.status, struct {
		Error *problem `json:"error"`
		*batchResult
	}{p, results})
}
