package logging

import (
	"fmt"
	"log/slog"
	"strings"
)

// maxValue is how many bytes of a text are logged. Clients choose names, such as group ids, of many
// kilobytes, and could fill the disk with them.
const maxValue = 2 << 10

// bound cuts the long texts in an attribute. A stack stays whole, since no client writes it.
func bound(a slog.Attr) slog.Attr {
	if a.Key == "stack" {
		return a
	}
	a.Value = a.Value.Resolve()
	switch v := a.Value.Any().(type) {
	case string:
		a.Value = slog.StringValue(cut(v))
	case []string:
		a.Value = slog.AnyValue(mapped(v, cut))
	case []slog.Attr:
		a.Value = slog.GroupValue(mapped(v, bound)...)
	case error:
		if text := fmt.Sprint(v); len(text) > maxValue { // unlike Error, safe on a nil pointer
			a.Value = slog.StringValue(cut(text))
		}
	}
	return a
}

// cut leaves out the middle of a long text, because an error has its cause at the end.
func cut(s string) string {
	if len(s) <= maxValue {
		return s
	}
	short := fmt.Sprintf("%s...(%d bytes in all)...%s", s[:maxValue/2], len(s), s[len(s)-maxValue/2:])
	return strings.ToValidUTF8(short, "")
}

// mapped returns a new slice, since the one that is logged belongs to the caller.
func mapped[T any](values []T, f func(T) T) []T {
	out := values[:0:0]
	for _, v := range values {
		out = append(out, f(v))
	}
	return out
}
