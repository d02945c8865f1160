package client

import (
	"errors"
	"fmt"
	"time"
)

// SendOption changes a record of a [TypedTopic]. The zero value does nothing.
type SendOption struct {
	// A struct, unlike a function, costs no allocation for each record.
	kind        sendOptionKind
	name, value string
	timestamp   time.Time
}

type sendOptionKind uint8

const (
	headerOption sendOptionKind = iota + 1
	keyOption
	timestampOption
)

// WithHeader adds a header to the record. The value may hold any bytes.
func WithHeader(name, value string) SendOption {
	return SendOption{kind: headerOption, name: name, value: value}
}

// WithKey sets the record's key in place of the topic's key function; "" means no key.
func WithKey(key string) SendOption { return SendOption{kind: keyOption, value: key} }

// WithTimestamp sets the record's timestamp, which is kept to the millisecond and must lie between
// the years 1970 and 2262. The default, also for the zero time, is when the record is sent.
func WithTimestamp(t time.Time) SendOption { return SendOption{kind: timestampOption, timestamp: t} }

// applySendOptions sets the record's headers and timestamp, and returns the key of WithKey. Its
// error names every fault.
func applySendOptions(r *Record, options []SendOption) (key string, hasKey bool, err error) {
	var faults []error
	for i := range options {
		switch o := &options[i]; o.kind {
		case headerOption:
			r.Headers = append(r.Headers, Header{Key: o.name, Value: []byte(o.value)})
		case keyOption:
			if hasKey && key != o.value {
				faults = append(faults, errors.New("the record is given two different keys; use WithKey once, and not for a tombstone"))
			}
			key, hasKey = o.value, true
		case timestampOption:
			switch t := o.timestamp; {
			case t.IsZero():
			case t.Unix() < 0 || !fitsNanoseconds(t):
				faults = append(faults, fmt.Errorf("WithTimestamp: the year %d is not between 1970 and 2262", t.Year()))
			case !r.Timestamp.IsZero() && !r.Timestamp.Equal(t):
				faults = append(faults, errors.New("WithTimestamp is given twice, with different times"))
			default:
				r.Timestamp = t
			}
		}
	}
	return key, hasKey, errors.Join(faults...)
}
