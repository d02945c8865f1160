package transport

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/replication/internal/network/rpctls"
)

// Errors of a call. Test with errors.Is.
var (
	// ErrPeerDown means that a call was never sent: the peer has no known address, is unreachable,
	// or rejects us (then the error is also ErrRefusedIdentity). No handler saw the request.
	ErrPeerDown = errors.New("peer is down")
	// ErrConnectionLost means that the connection broke before the response arrived. The peer may
	// or may not have acted on the request.
	ErrConnectionLost = errors.New("connection lost before the answer")
	// ErrClosed means that the mux is closed or closing. A request in flight at that moment may
	// have been acted on.
	ErrClosed = errors.New("transport is closed")
	// ErrRefusedIdentity means that one side of a handshake rejected the other's identity. The
	// error chain contains a *RefusedError.
	ErrRefusedIdentity = errors.New("identity refused")
	// ErrTooLarge means that a body exceeds Config.MaxFrame, or 256 KiB in CallAddress or between
	// nodes of which one has no cluster yet. Nothing was sent.
	ErrTooLarge = errors.New("larger than a frame may be")
	// ErrFrame means that a peer sent bytes that are not a valid frame or handshake. The error
	// chain contains a *FrameError, and the connection is closed.
	ErrFrame = errors.New("not a valid frame")
	// ErrNoHandshake means that an address accepted the connection, and then closed it, sent nothing
	// or sent something else than a handshake. So does the port of another protocol.
	ErrNoHandshake = errors.New("no handshake")
)

// noHandshakeError makes an error count as ErrNoHandshake too, and keeps its text.
type noHandshakeError struct{ error }

// Unwrap returns ErrNoHandshake and the cause.
func (e noHandshakeError) Unwrap() []error { return []error{ErrNoHandshake, e.error} }

// FrameError says what was wrong with bytes from a peer.
type FrameError struct {
	// Detail names the field and its value.
	Detail string
}

// Error implements error.
func (e *FrameError) Error() string { return ErrFrame.Error() + ": " + e.Detail }

// Unwrap makes errors.Is(err, ErrFrame) true.
func (e *FrameError) Unwrap() error { return ErrFrame }

// badFrame returns a *FrameError with a formatted detail.
func badFrame(format string, args ...any) error {
	return &FrameError{Detail: fmt.Sprintf(format, args...)}
}

// RefusedError describes a handshake that one side rejected.
type RefusedError struct {
	// Reason is the numbered reason.
	Reason Refusal
	// Text is the reason in words, with both identities.
	Text string
	// Peer is the other side's identity, as far as it was received.
	Peer Peer
	// Own is the identity that this node sent. It may have changed since.
	Own Identity
	// ByPeer is true if the other side rejected us, false if we rejected it.
	ByPeer bool

	cause *rpctls.Error // of RefusedTLS, unless the peer sent the text
}

// Error implements error.
func (e *RefusedError) Error() string {
	who := "refused"
	if e.ByPeer {
		who = "refused by the peer"
	}
	return fmt.Sprintf("%s: %s", who, e.Text)
}

// Unwrap makes errors.Is(err, ErrRefusedIdentity) true.
func (e *RefusedError) Unwrap() error { return ErrRefusedIdentity }

// Code identifies the error that a handler responded with. It is sent in the frame, so a number
// never changes its meaning.
type Code uint16

// The mux's own codes are below 64. Those of package raftgroup begin at FirstGroupCode, those of the
// metadata group and of bootstrap at FirstMetaCode, and all others at FirstHostCode.
const (
	// CodeInternal is an error that has no code of its own.
	CodeInternal Code = 1
	// CodeUnknownMethod is a request for a method this node has no handler for.
	CodeUnknownMethod Code = 2
	// CodePanic is a handler that panicked; its connection is closed.
	CodePanic Code = 3
	// CodeTooLarge is a response that exceeds the size limit of a request; see ErrTooLarge.
	CodeTooLarge Code = 4
	// CodeBadRequest is a request body that a handler could not decode.
	CodeBadRequest Code = 5

	// FirstGroupCode is the lowest code of package raftgroup.
	FirstGroupCode Code = 64
	// FirstMetaCode is the lowest code of the metadata group and of bootstrap.
	FirstMetaCode Code = 128
	// FirstHostCode is the lowest code of the higher layers.
	FirstHostCode Code = 192
)

// maxErrorText bounds the text of a RemoteError on the wire, in bytes.
const maxErrorText = 4 << 10

// RemoteError is the error that the peer's handler responded with. A handler that
// replies with one (anywhere in the chain) decides code and message.
type RemoteError struct {
	// Code is the numbered kind.
	Code Code
	// Message is a human-readable text, truncated at 4 KiB.
	Message string
}

// Error implements error.
func (e *RemoteError) Error() string {
	return fmt.Sprintf("peer answered: %s (code %d)", e.Message, e.Code)
}

// asRemote returns the code and the message with which err is sent.
func asRemote(err error) *RemoteError {
	var remote *RemoteError
	switch {
	case err == nil:
		remote = &RemoteError{Code: CodeInternal, Message: "a handler replied with a nil error"}
	case errors.As(err, &remote):
		remote = &RemoteError{Code: remote.Code, Message: remote.Message}
	default:
		remote = &RemoteError{Code: CodeInternal, Message: err.Error()}
	}
	if remote.Code == 0 {
		remote.Code = CodeInternal
	}
	if len(remote.Message) > maxErrorText {
		remote.Message = remote.Message[:maxErrorText]
	}
	return remote
}
