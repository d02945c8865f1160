package rpccode

import (
	"context"
	"errors"
	"net"

	"github.com/millrace/millrace/replication/internal/network/transport"
)

// Reason returns the cause of a failed call without the context that wraps it, for a message that
// names the address and the operation itself.
func Reason(err error) string {
	var remote *transport.RemoteError
	var rejected *transport.RefusedError
	var network *net.OpError
	switch {
	case errors.As(err, &remote):
		return remote.Message
	case errors.As(err, &rejected):
		return rejected.Text
	case errors.As(err, &network):
		return network.Err.Error()
	case errors.Is(err, context.DeadlineExceeded):
		return "timed out"
	}
	return err.Error()
}
