// Package logging builds a broker's logger. It adds the keys "node" and "component" to every line,
// cuts long values, and filters lines by the [Levels] that an operator sets while the broker runs.
//
//	logger := logging.New(slog.Default(), 1)
//	logger.Info("started") // node=1 component=server
//	logging.LevelsOf(logger).Set(map[string]string{"replication": "DEBUG"})
//
// The broker passes this one logger down to all layers, and the handler derives the component from
// the calling package. Callers add the other keys that operators filter by (topic, partition, err),
// and must spell them as TestLogKeys demands.
package logging

import (
	"context"
	"log/slog"
	"path"
	"runtime"
	"strings"
)

// New returns a logger that writes to logger's handler and adds the node and the component.
func New(logger *slog.Logger, node int32) *slog.Logger {
	return slog.New(handler{logger.Handler(), &Levels{initial: logger}}).With("node", node)
}

// ownComponents are the internal packages, with those below them, that do not log as their top folder.
var ownComponents = map[string]string{
	"internal/configs":                           "server", // the command line reads its table too, but only a broker logs
	"server/internal/coordinator":                "groups",
	"server/internal/groups":                     "groups",
	"replication/internal/network/transport":     "transport",
	"replication/internal/raftadapter/raftgroup": "transport",
}

// componentOf returns the component of the package with that import path. It is the package's name,
// except that an internal package belongs to the package that it is internal to. Operators filter
// and set levels by component, so code that moves keeps its value through ownComponents.
func componentOf(importPath string) string {
	for dir, component := range ownComponents {
		if strings.Contains(importPath+"/", "/"+dir+"/") {
			return component
		}
	}

	owner, _, _ := strings.Cut(importPath, "/internal/")
	return path.Base(owner)
}

// packageOf returns the import path in a function's name as the runtime reports it.
func packageOf(function string) string {
	last := strings.LastIndexByte(function, '/') + 1
	name, _, _ := strings.Cut(function[last:], ".")
	return function[:last+len(name)]
}

// handler adds the component and applies the dynamic levels. If each layer added its own component
// with Logger.With, a line would carry the key once for every layer above the one that logs.
type handler struct {
	slog.Handler
	levels *Levels
}

// Enabled implements slog.Handler. The component is not known yet, so it reports whether any
// component logs at that level.
func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	altered := h.levels.altered.Load()
	if altered == nil {
		return h.Handler.Enabled(ctx, level)
	}
	return level >= altered.lowest
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	caller, _ := runtime.CallersFrames([]uintptr{r.PC}).Next()
	component := componentOf(packageOf(caller.Function))
	if altered := h.levels.altered.Load(); altered != nil && r.Level < altered.of(component).level {
		return nil
	}
	line := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		line.AddAttrs(bound(a))
	}
	line.AddAttrs(slog.String("component", component))
	return h.Handler.Handle(ctx, line)
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(mapped(attrs, bound)), h.levels}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.levels}
}
