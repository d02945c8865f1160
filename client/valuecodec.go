package client

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
)

// ValueCodec turns the values of a [TypedTopic] into bytes and back. Its methods are called from
// many goroutines. A panic in one of them becomes an error that wraps a [*PanicError].
type ValueCodec[T any] interface {
	// Append appends the encoding of v to dst and returns the result. It must not keep dst.
	Append(dst []byte, v T) ([]byte, error)
	// Decode reads a value. It is never given a tombstone. The result may refer to data, which
	// Decode must not change.
	Decode(data []byte) (T, error)
}

// NewValueCodec makes a codec from its two functions; see [ValueCodec] for their rules. A
// [TypedTopic] passes an empty dst, so encode may also ignore it and return bytes of its own, which
// are then copied.
func NewValueCodec[T any](encode func(dst []byte, v T) ([]byte, error), decode func(data []byte) (T, error)) ValueCodec[T] {
	return funcCodec[T]{encode, decode}
}

type funcCodec[T any] struct {
	encode func([]byte, T) ([]byte, error)
	decode func([]byte) (T, error)
}

func (c funcCodec[T]) Append(dst []byte, v T) ([]byte, error) { return c.encode(dst, v) }
func (c funcCodec[T]) Decode(data []byte) (T, error)          { return c.decode(data) }

// builtinCodec marks the codecs that are known to return nothing but dst or a new array.
type builtinCodec struct{}

func (builtinCodec) onlyAppends() {}

// Bytes is the codec that leaves values as they are. A nil slice is sent as an empty value, not as
// a tombstone. A decoded value is the record's own Value.
func Bytes() ValueCodec[[]byte] { return bytesCodec{} }

type bytesCodec struct{ builtinCodec }

func (bytesCodec) Append(dst, v []byte) ([]byte, error) { return append(dst, v...), nil }
func (bytesCodec) Decode(data []byte) ([]byte, error)   { return data, nil }

// String is the codec of text. It keeps every byte, valid UTF-8 or not.
func String() ValueCodec[string] { return stringCodec{} }

type stringCodec struct{ builtinCodec }

func (stringCodec) Append(dst []byte, v string) ([]byte, error) { return append(dst, v...), nil }
func (stringCodec) Decode(data []byte) (string, error)          { return string(data), nil }

// JSON is the codec of encoding/json, without its escapes for HTML. Unknown fields are ignored, so
// producers may add some. The text null is an error where T cannot be nil, since it would pass as
// T's zero value.
func JSON[T any]() ValueCodec[T] {
	_, takesNull := any(new(T)).(json.Unmarshaler)
	switch reflect.TypeFor[T]().Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map, reflect.Interface:
		takesNull = true
	}
	return jsonCodec[T]{takesNull: takesNull}
}

type jsonCodec[T any] struct {
	builtinCodec
	takesNull bool
}

func (jsonCodec[T]) Append(dst []byte, v T) ([]byte, error) {
	out := bytes.NewBuffer(dst)
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	// The pointer lets encoding/json find a MarshalJSON on *T, where UnmarshalJSON is too.
	if err := encoder.Encode(&v); err != nil {
		return dst, err
	}
	return out.Bytes()[:out.Len()-1], nil // the encoder ends with a newline
}

func (c jsonCodec[T]) Decode(data []byte) (v T, err error) {
	if !c.takesNull && string(bytes.TrimSpace(data)) == "null" {
		return v, fmt.Errorf("json: null is not a %T", v)
	}
	err = json.Unmarshal(data, &v)
	return v, err
}
