package webhook

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// maxRetryAfter bounds the pause that an endpoint can ask for.
const maxRetryAfter = time.Hour

// result is what a request means for its record.
type result int

const (
	// delivered finishes the record.
	delivered result = iota
	// unavailable says nothing about the record, and never uses an attempt.
	unavailable
	// failed may be the record's fault or the endpoint's. The policy decides.
	failed
	// rejected makes a dead letter at once.
	rejected
)

// outcome is what has come of a request.
type outcome struct {
	result result
	// cause is nil if the record is delivered. It has only our own words and the status code, since the
	// errors of net/http quote the host, its address, or what the endpoint has sent.
	cause error
	// retryAfter is the pause that the endpoint has asked for, or 0.
	retryAfter time.Duration
	// isOverload says that fewer requests at once might have succeeded.
	isOverload bool
}

// proxyError is the status with which a proxy has refused a tunnel.
type proxyError int

func (e proxyError) Error() string { return fmt.Sprintf("the proxy responds with status %d", int(e)) }

// outcomeOfResponse goes by the status and the headers alone.
func outcomeOfResponse(status int, header http.Header, now time.Time) outcome {
	if status >= 200 && status < 300 {
		return outcome{result: delivered}
	}

	o := outcome{
		cause:      fmt.Errorf("status %d", status),
		retryAfter: parseRetryAfter(header, now),
		isOverload: status == http.StatusBadGateway || status == http.StatusGatewayTimeout,
	}

	switch {
	case status >= 300 && status < 400:
		// Most redirects turn the POST into a GET, whose 200 would count as a delivery.
		o.result = unavailable
		o.cause = fmt.Errorf("status %d: redirects are not followed; put the new address into url", status)
	case isAboutEndpoint(status):
		o.result = unavailable
	case status == http.StatusRequestEntityTooLarge, status == http.StatusUnprocessableEntity:
		o.result = rejected
	default:
		o.result = failed
	}
	return o
}

// isAboutEndpoint reports whether any other record would get the same status.
func isAboutEndpoint(status int) bool {
	switch status {
	case http.StatusUnauthorized, http.StatusGone, http.StatusTooManyRequests, http.StatusServiceUnavailable:
		return true
	}
	return false
}

// parseRetryAfter returns the wait that a response asks for, in seconds or with a date, or else 0.
func parseRetryAfter(header http.Header, now time.Time) time.Duration {
	text := header.Get("Retry-After")

	if isSeconds(text) {
		seconds, _ := strconv.ParseFloat(text, 64) // too many digits give infinity
		seconds = min(seconds, maxRetryAfter.Seconds())
		return time.Duration(seconds * float64(time.Second))
	}

	until, err := http.ParseTime(text)
	if err != nil {
		return 0
	}

	// The date is by the endpoint's clock, which may differ from ours.
	if sent, err := http.ParseTime(header.Get("Date")); err == nil {
		now = sent
	}
	return min(max(until.Sub(now), 0), maxRetryAfter)
}

// isSeconds also takes a fraction, which HTTP does not allow but some rate limiters send.
func isSeconds(text string) bool {
	digits := strings.Replace(text, ".", "", 1)
	return digits != "" && strings.Trim(digits, "0123456789") == ""
}

// outcomeOfError is for a request without a response. connected says whether it had a connection, and so
// may have reached the endpoint.
func outcomeOfError(err error, connected bool) outcome {
	if !connected {
		return outcome{result: unavailable, cause: errors.New("no connection: " + whyNoConnection(err)), isOverload: isTimeout(err)}
	}
	return outcome{result: failed, cause: errors.New("no response: " + whyNoResponse(err)), isOverload: isTimeout(err)}
}

func whyNoConnection(err error) string {
	var errno syscall.Errno
	var refusal proxyError
	switch {
	case errors.As(err, &refusal):
		return refusal.Error()
	case errors.As(err, new(*net.DNSError)):
		return "the host's name cannot be resolved"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return whyUntrusted(err)
	case errors.As(err, new(tls.RecordHeaderError)):
		return "the port does not speak TLS"
	case isTimeout(err):
		return "timeout"
	case errors.As(err, &errno):
		return errno.Error()
	case isClosed(err):
		return "it was closed during the handshake"
	}
	return "the handshake with the endpoint or the proxy failed"
}

func whyUntrusted(err error) string {
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return "the TLS certificate is from an unknown authority; add that to the system's, or name it with SSL_CERT_FILE"
	case errors.As(err, new(x509.HostnameError)):
		return "the TLS certificate is for another host"
	case isInvalid && invalid.Reason == x509.Expired:
		return "the TLS certificate has expired, or is not valid yet"
	}
	return "the TLS certificate is not valid"
}

func whyNoResponse(err error) string {
	opError, isOpError := errors.AsType[*net.OpError](err)
	switch {
	case isTimeout(err):
		return "timeout"
	case isOpError && opError.Op == "remote error":
		// TLS 1.3 tells only after the handshake that it wants a client certificate. An alert has a fixed text.
		return opError.Err.Error()
	case isOpError, isClosed(err):
		return "the connection was closed"
	}
	return "the connection was closed, or what came is not HTTP"
}

func isTimeout(err error) bool {
	netError, isNetError := errors.AsType[net.Error](err)
	return errors.Is(err, context.DeadlineExceeded) || isNetError && netError.Timeout()
}

func isClosed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}
