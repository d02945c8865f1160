package client

import (
	"context"
	"errors"
)

// Handler handles one record of [Client.Run]. Returning nil finishes the record; an error or a
// panic fails this attempt. It may keep the record and set its fields, but must not write into the
// bytes of its key, value or headers: a later attempt gets those again.
type Handler func(ctx context.Context, record *Record) error

// BatchHandler handles consecutive records of one partition for [Client.RunBatches], as a [Handler]
// does one. Returning nil finishes all of them.
type BatchHandler func(ctx context.Context, records []*Record) error

// Middleware wraps a handler; see [Use].
type Middleware func(next Handler) Handler

// BatchMiddleware wraps a batch handler; see [UseBatch].
type BatchMiddleware func(next BatchHandler) BatchHandler

// Permanent marks an error of a handler as one that another attempt would not mend, so the record
// is not retried. The result wraps err; for nil it is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return permanentError{err}
}

// IsPermanent reports whether err, or an error that it wraps, comes from [Permanent].
func IsPermanent(err error) bool { return errors.As(err, new(permanentError)) }

type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }
