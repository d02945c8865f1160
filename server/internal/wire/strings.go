package wire

import (
	"math"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MaxStringBytes is the length of the longest string in Kafka's protocol. For a message with a longer
// one, kmsg's AppendTo returns nil.
const MaxStringBytes = math.MaxInt16

// AppendResponseBody appends a response to b, and cuts each of its strings to MaxStringBytes. Only
// a string that repeats or quotes a client's overlong name is longer, and the client still gets the
// error that says so.
func AppendResponseBody(b []byte, response kmsg.Response) []byte {
	encoded := response.AppendTo(b)
	if encoded != nil {
		return encoded
	}

	ReplaceStrings(response, cut)
	return response.AppendTo(b)
}

func cut(s string) string {
	if len(s) <= MaxStringBytes {
		return s
	}
	return strings.ToValidUTF8(s[:MaxStringBytes], "")
}

// ReplaceStrings passes each string of a kmsg message through a function.
func ReplaceStrings(message any, replace func(string) string) {
	replaceIn(reflect.ValueOf(message), replace)
}

func replaceIn(value reflect.Value, replace func(string) string) {
	switch value.Kind() {
	case reflect.String:
		// A string that stays is not written, since other responses may share it.
		replacement := replace(value.String())
		if replacement != value.String() {
			value.SetString(replacement)
		}

	case reflect.Pointer:
		replaceIn(value.Elem(), replace)

	case reflect.Struct:
		for _, field := range value.Fields() {
			replaceIn(field, replace)
		}

	case reflect.Slice:
		if value.Type().Elem().Kind() == reflect.Uint8 {
			return
		}
		for i := range value.Len() {
			replaceIn(value.Index(i), replace)
		}
	}
}
