package server

import (
	"context"
	"log/slog"
	"path"
	"runtime"
	"strings"
)

// brokerLogger has every line say which node it is from, and which component. The other keys that
// operators filter by (topic, partition, err) are the callers', and TestLogKeys holds them.
func brokerLogger(logger *slog.Logger, node int32) *slog.Logger {
	return slog.New(componentHandler{logger.Handler(), newLogLevels(logger)}).With("node", node)
}

// componentHandler adds the name of the package that logs. Loggers are handed down from layer to
// layer, so that a key which each added by itself would be in a line several times.
// It also applies the levels that were altered while the broker runs.
type componentHandler struct {
	slog.Handler
	levels *logLevels
}

// levelsOf returns the levels that a broker's logger follows. Any other logger follows none.
func levelsOf(logger *slog.Logger) *logLevels {
	if h, ok := logger.Handler().(componentHandler); ok {
		return h.levels
	}
	return newLogLevels(logger)
}

// Enabled implements slog.Handler. The component is not known yet, so it reports whether any
// component logs at that level.
func (h componentHandler) Enabled(ctx context.Context, level slog.Level) bool {
	altered := h.levels.altered.Load()
	if altered == nil {
		return h.Handler.Enabled(ctx, level)
	}
	return level >= altered.lowest
}

// Handle implements slog.Handler.
func (h componentHandler) Handle(ctx context.Context, r slog.Record) error {
	caller, _ := runtime.CallersFrames([]uintptr{r.PC}).Next()
	component, _, _ := strings.Cut(path.Base(caller.Function), ".")
	if altered := h.levels.altered.Load(); altered != nil && r.Level < altered.named(component).level {
		return nil
	}
	r = r.Clone()
	r.AddAttrs(slog.String("component", component))
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h componentHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return componentHandler{h.Handler.WithAttrs(attrs), h.levels}
}

// WithGroup implements slog.Handler.
func (h componentHandler) WithGroup(name string) slog.Handler {
	return componentHandler{h.Handler.WithGroup(name), h.levels}
}
