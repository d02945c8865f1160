package serve

import (
	"fmt"
	"log/slog"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// logger is the broker's: text for somebody who watches, JSON for whatever collects it.
func (o *serverOptions) logger() (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(o.logLevel)); err != nil {
		return nil, app.Usagef("--log-level %q is not one of debug, info, warn and error", o.logLevel).WithHint("--log-level debug, info, warn or error")
	}
	switch {
	case o.logFormat == "text", o.logFormat == "auto" && o.app.ErrTerminal:
		return slog.New(slog.NewTextHandler(o.app.Err, &slog.HandlerOptions{Level: level})), nil
	case o.logFormat == "json", o.logFormat == "auto":
		return slog.New(slog.NewJSONHandler(o.app.Err, &slog.HandlerOptions{Level: level, ReplaceAttr: asInText})), nil
	}
	return nil, app.Usagef("--log-format %q is not one of auto, text and json", o.logFormat).WithHint("leave it out for text on a terminal and JSON elsewhere")
}

// asInText keeps a duration from being a number without a unit, and an id from being a list of bytes.
func asInText(_ []string, a slog.Attr) slog.Attr {
	if named, ok := a.Value.Any().(fmt.Stringer); ok && a.Value.Kind() != slog.KindTime {
		return slog.String(a.Key, fmt.Sprint(named))
	}
	return a
}
