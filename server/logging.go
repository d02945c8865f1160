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
	return slog.New(componentHandler{logger.Handler()}).With("node", node)
}

// componentHandler adds the name of the package that logs. Loggers are handed down from layer to
// layer, so that a key which each added by itself would be in a line several times.
type componentHandler struct{ slog.Handler }

// Handle implements slog.Handler.
func (h componentHandler) Handle(ctx context.Context, r slog.Record) error {
	caller, _ := runtime.CallersFrames([]uintptr{r.PC}).Next()
	component, _, _ := strings.Cut(path.Base(caller.Function), ".")
	r = r.Clone()
	r.AddAttrs(slog.String("component", component))
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h componentHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return componentHandler{h.Handler.WithAttrs(attrs)}
}

// WithGroup implements slog.Handler.
func (h componentHandler) WithGroup(name string) slog.Handler {
	return componentHandler{h.Handler.WithGroup(name)}
}
