package logging

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// Root is the logger whose level applies to every logger without a level of its own.
const Root = "root"

// Loggers returns the names of the loggers, sorted: Root and the values of the key "component".
func Loggers() []string { return []string{"groups", "log", "replication", Root, "server", "transport"} }

// namedLevel is a level with the name that Kafka's tools use.
type namedLevel struct {
	name  string
	level slog.Level
}

// namedLevels is in ascending order. The broker logs nothing below DEBUG or above ERROR.
var namedLevels = []namedLevel{
	{"TRACE", slog.LevelDebug - 4}, {"DEBUG", slog.LevelDebug}, {"INFO", slog.LevelInfo},
	{"WARN", slog.LevelWarn}, {"ERROR", slog.LevelError}, {"FATAL", slog.LevelError + 4},
}

// LevelNames returns the names of the levels in ascending order.
func LevelNames() []string {
	names := make([]string, len(namedLevels))
	for i, named := range namedLevels {
		names[i] = named.name
	}
	return names
}

// Levels holds the levels of one broker's loggers. It is safe for concurrent use.
type Levels struct {
	initial *slog.Logger             // its handler filters until the first Set
	mu      sync.Mutex               // serializes Set
	altered atomic.Pointer[levelSet] // nil until the first Set
}

// LevelsOf returns the levels that filter a logger made by [New]. For any other logger it returns
// levels that filter nothing.
func LevelsOf(logger *slog.Logger) *Levels {
	if h, ok := logger.Handler().(handler); ok {
		return h.levels
	}
	return &Levels{initial: logger}
}

// Get returns the name of each logger's effective level.
func (l *Levels) Get() map[string]string {
	current, names := l.current(), map[string]string{}
	for _, logger := range Loggers() {
		names[logger] = current.of(logger).name
	}
	return names
}

// Set changes the levels of several loggers at once. The caller must have checked the keys against
// [Loggers] and the values against [LevelNames]. An empty value returns a logger other than Root to
// the level of Root.
func (l *Levels) Set(changes map[string]string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := &levelSet{byLogger: maps.Clone(l.current().byLogger)}
	for logger, name := range changes {
		delete(next.byLogger, logger)
		if i := slices.Index(LevelNames(), name); i >= 0 {
			next.byLogger[logger] = namedLevels[i]
		}
	}
	next.lowest = next.byLogger[Root].level
	for _, named := range next.byLogger {
		next.lowest = min(next.lowest, named.level)
	}
	l.altered.Store(next)
}

// current returns the effective levels.
func (l *Levels) current() *levelSet {
	if altered := l.altered.Load(); altered != nil {
		return altered
	}
	root := namedLevels[len(namedLevels)-1]
	for _, named := range slices.Backward(namedLevels) {
		if l.initial.Enabled(context.Background(), named.level) {
			root = named
		}
	}
	return &levelSet{map[string]namedLevel{Root: root}, root.level}
}

// levelSet is an immutable snapshot of the levels.
type levelSet struct {
	byLogger map[string]namedLevel // always contains Root
	lowest   slog.Level
}

// of returns the effective level of a logger.
func (s *levelSet) of(logger string) namedLevel {
	if level, ok := s.byLogger[logger]; ok {
		return level
	}
	return s.byLogger[Root]
}
