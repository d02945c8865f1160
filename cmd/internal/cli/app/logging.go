package app

import (
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app/logqueue"
)

// Logger returns the log of --log-level and --log-format: text for somebody who watches, JSON for
// whatever collects it.
func (a *App) Logger(levelName, format string) (*slog.Logger, error) {
	return a.loggerTo(a.Err, levelName, format)
}

// QueuedLogger is Logger for a broker, which must go on when nobody reads its log. The caller must
// call flush before it ends.
func (a *App) QueuedLogger(levelName, format string) (logger *slog.Logger, flush func(), err error) {
	const flushLimit = 2 * time.Second

	queue := logqueue.New(a.Err, func(lines int) {
		logger.Error("lines of this log were dropped, because nothing read them", "lines", lines)
	})
	logger, err = a.loggerTo(queue, levelName, format)
	return logger, func() { queue.Flush(flushLimit) }, err
}

func (a *App) loggerTo(out io.Writer, levelName, format string) (*slog.Logger, error) {
	var level slog.Level
	if err := level.UnmarshalText([]byte(levelName)); err != nil {
		return nil, Usagef("--log-level %q is not one of debug, info, warn and error", levelName).WithHint("--log-level debug, info, warn or error")
	}
	switch {
	case format == "text", format == "auto" && a.ErrTerminal:
		return slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{Level: level})), nil
	case format == "json", format == "auto":
		return slog.New(slog.NewJSONHandler(out, &slog.HandlerOptions{Level: level, ReplaceAttr: asInText})), nil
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
