package app

import (
	"fmt"
	"log/slog"
)

// Logger returns the log of --log-level and --log-format: text for somebody who watches, JSON for
// whatever collects it.
func (a *App) Logger(levelName, format string) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(levelName)); err != nil {
		return nil, Usagef("--log-level %q is not one of debug, info, warn and error", levelName).WithHint("--log-level debug, info, warn or error")
	}
	switch {
	case format == "text", format == "auto" && a.ErrTerminal:
		return slog.New(slog.NewTextHandler(a.Err, &slog.HandlerOptions{Level: level})), nil
	case format == "json", format == "auto":
		return slog.New(slog.NewJSONHandler(a.Err, &slog.HandlerOptions{Level: level, ReplaceAttr: asInText})), nil
	}
	return nil, Usagef("--log-format %q is not one of auto, text and json", format).WithHint("leave it out for text on a terminal and JSON elsewhere")
}

// asInText keeps a duration from being a number without a unit, and an id from being a list of bytes.
func asInText(_ []string, a slog.Attr) slog.Attr {
	if named, ok := a.Value.Any().(fmt.Stringer); ok && a.Value.Kind() != slog.KindTime {
		return slog.String(a.Key, fmt.Sprint(named))
	}
	return a
}
