package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
)

// TestRetryOnDialError: only a broker that cannot be dialed makes a question worth asking again.
func TestRetryOnDialError(t *testing.T) {
	dead, refused := fmt.Errorf("unable to dial: %w", &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}), errors.New("denied")
	for _, test := range []struct {
		answers []error
		want    error
	}{{[]error{nil}, nil}, {[]error{dead, dead, nil}, nil}, {[]error{refused, nil}, refused}, {[]error{dead, refused, nil}, refused}} {
		asked := 0
		err := RetryOnDialError(t.Context(), func() error { asked++; return test.answers[asked-1] })
		if !errors.Is(err, test.want) {
			t.Errorf("%v: ends with %v after %d questions", test.answers, err, asked)
		}
	}
	ended, end := context.WithCancel(t.Context())
	end()
	if err := RetryOnDialError(ended, func() error { return dead }); !errors.Is(err, dead) {
		t.Errorf("after the end of its time: %v", err)
	}
}
