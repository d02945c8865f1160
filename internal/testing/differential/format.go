package differential

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// APIName is Kafka's name of an API.
func APIName(key kmsg.Key) string {
	switch key {
	case kmsg.InitProducerID:
		return "InitProducerId"
	case kmsg.AlterPartitionAssignments:
		return "AlterPartitionReassignments"
	}
	return key.Name()
}

func codeName(v reflect.Value) string {
	if v.Int() == 0 {
		return "NONE"
	}
	if known := kerr.TypedErrorForCode(int16(v.Int())); int64(known.Code) == v.Int() {
		return known.Message
	}
	return text(v)
}

// text is a value in full, as it is compared and as the table spells it.
func text(v reflect.Value) string {
	switch kind := v.Kind(); {
	case (kind == reflect.Pointer || kind == reflect.Slice) && v.IsNil():
		return "null"
	case kind == reflect.Pointer:
		return text(v.Elem())
	case kind == reflect.String && (v.Len() == 0 || v.String() == "null" || v.String()[0] == '"'):
		return strconv.Quote(v.String())
	case kind == reflect.Array:
		return fmt.Sprintf("%x", v.Interface())
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return strconv.Quote(string(v.Bytes()))
	}
	return fmt.Sprint(v.Interface())
}

// shorten cuts a text to a length that suits a report.
func shorten(s string) string {
	const limit = 160
	if len(s) <= limit {
		return s
	}
	return fmt.Sprintf("%s... (%d bytes)", strings.ToValidUTF8(s[:limit], ""), len(s))
}

// Format prints a request or response on one line, with long values cut and without the fields
// that have their default.
func Format(message any) string {
	if message == nil {
		return "connection closed"
	}
	return format("", reflect.ValueOf(message))
}

func format(field string, v reflect.Value) string {
	var parts []string
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		return format(field, v.Elem())
	case strings.HasSuffix(field, "ErrorCode"):
		return codeName(v)
	case v.Kind() == reflect.String:
		return shorten(strconv.Quote(v.String()))
	case v.Kind() == reflect.Struct:
		defaults := reflect.New(v.Type())
		if d, ok := defaults.Interface().(interface{ Default() }); ok {
			d.Default()
		}
		for f, value := range v.Fields() {
			if f.IsExported() && !reflect.DeepEqual(value.Interface(), defaults.Elem().FieldByIndex(f.Index).Interface()) {
				parts = append(parts, f.Name+":"+format(f.Name, value))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		if batches := decodeBatches(v.Bytes()); len(batches) > 0 && strings.HasPrefix(field, "Record") {
			return format("", reflect.ValueOf(batches))
		}
	case v.Kind() == reflect.Slice && !v.IsNil():
		const limit = 8
		for i := range min(v.Len(), limit) {
			parts = append(parts, format("", v.Index(i)))
		}
		if v.Len() > limit {
			parts = append(parts, fmt.Sprintf("... (%d entries)", v.Len()))
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return shorten(text(v))
}
