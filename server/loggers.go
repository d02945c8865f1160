package server

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Broker loggers (KIP-412) are a resource of DescribeConfigs and IncrementalAlterConfigs whose keys
// are loggers and whose values are levels. As in Kafka, a level holds for one broker until it
// stops, and only that broker can be asked.

// rootLogger gives its level to every logger that has none of its own.
const rootLogger = "root"

// loggerNames are the root and the values of the log's key "component".
var loggerNames = []string{"groups", "log", "replication", rootLogger, "server", "transport"}

// namedLevel is a level under the name that Kafka's tools use.
type namedLevel struct {
	name  string
	level slog.Level
}

// namedLevels ascend. The broker logs nothing below DEBUG or above ERROR.
var namedLevels = []namedLevel{
	{"TRACE", slog.LevelDebug - 4}, {"DEBUG", slog.LevelDebug}, {"INFO", slog.LevelInfo},
	{"WARN", slog.LevelWarn}, {"ERROR", slog.LevelError}, {"FATAL", slog.LevelError + 4},
}

// logLevels are the levels of one broker's loggers. It may be used concurrently.
type logLevels struct {
	started *slog.Logger // whose handler decides until a level is altered
	mu      sync.Mutex   // serializes alterations
	altered atomic.Pointer[levelSet]
}

// levelSet holds the levels at one time, and never changes.
type levelSet struct {
	byName map[string]namedLevel // always has the root
	lowest slog.Level
}

func newLogLevels(started *slog.Logger) *logLevels { return &logLevels{started: started} }

// named returns the level that holds for a logger.
func (s *levelSet) named(logger string) namedLevel {
	if level, ok := s.byName[logger]; ok {
		return level
	}
	return s.byName[rootLogger]
}

// current returns the levels in force.
func (l *logLevels) current() *levelSet {
	if altered := l.altered.Load(); altered != nil {
		return altered
	}
	root := namedLevels[len(namedLevels)-1]
	for _, named := range slices.Backward(namedLevels) {
		if l.started.Enabled(context.Background(), named.level) {
			root = named
		}
	}
	return &levelSet{map[string]namedLevel{rootLogger: root}, root.level}
}

// alter sets the levels of loggers; a nil level returns a logger to that of the root.
func (l *logLevels) alter(changes map[string]*namedLevel) {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := &levelSet{byName: maps.Clone(l.current().byName)}
	for logger, level := range changes {
		if delete(next.byName, logger); level != nil {
			next.byName[logger] = *level
		}
	}
	next.lowest = next.byName[rootLogger].level
	for _, named := range next.byName {
		next.lowest = min(next.lowest, named.level)
	}
	l.altered.Store(next)
}

// describeLoggers lists the loggers of the broker with that id, which must be this one.
func (n *node) describeLoggers(broker string) (all []describedKey, _ *failure) {
	if !n.isSelf(broker) {
		return nil, n.askItself(broker)
	}
	levels := n.levels.current()
	for _, logger := range loggerNames {
		c := kmsg.NewDescribeConfigsResponseResourceConfig()
		c.Name, c.Value, c.Source = logger, new(levels.named(logger).name), kmsg.ConfigSourceDynamicBrokerLoggerConfig
		c.Documentation = new("") // as in Kafka, whether it is asked for or not
		all = append(all, c)
	}
	return all, nil
}

// alterLoggers makes all edits of a resource of loggers or none, or only checks them.
func (n *node) alterLoggers(c *client, a alteration, validate bool) *failure {
	if a.whole {
		return fail(kerr.InvalidRequest, "the levels of loggers are altered with IncrementalAlterConfigs")
	}
	if !n.isSelf(a.name) {
		return n.askItself(a.name)
	}
	changes := map[string]*namedLevel{}
	for _, e := range a.edits {
		level, failure := editedLevel(e)
		if failure != nil {
			return failure
		}
		changes[e.Name] = level
	}
	if validate || len(changes) == 0 {
		return nil
	}
	for _, logger := range sortedKeys(changes) { // first, since the change may silence this line
		to := "that of " + rootLogger
		if level := changes[logger]; level != nil {
			to = level.name
		}
		n.logger.Warn("altering the level of a logger", "logger", logger, "to", to, "client", c.remote)
	}
	n.levels.alter(changes)
	return nil
}

// editedLevel checks one edit, and returns the level that it sets; nil if it deletes one.
func editedLevel(e configEdit) (*namedLevel, *failure) {
	remove := e.Op == kmsg.IncrementalAlterConfigOpDelete
	switch {
	case !remove && e.Op != kmsg.IncrementalAlterConfigOpSet:
		return nil, fail(kerr.InvalidRequest, "the level of a logger can be set and deleted")
	case !slices.Contains(loggerNames, e.Name):
		return nil, fail(kerr.InvalidConfig, fmt.Sprintf("logger %.80q does not exist: want one of %s", e.Name, strings.Join(loggerNames, ", ")))
	case remove && e.Name == rootLogger:
		return nil, fail(kerr.InvalidRequest, "the level of the root logger cannot be deleted: set another")
	case remove:
		return nil, nil
	}
	var names []string
	for i, named := range namedLevels {
		if named.name == *e.Value {
			return &namedLevels[i], nil
		}
		names = append(names, named.name)
	}
	return nil, fail(kerr.InvalidConfig, fmt.Sprintf("%s=%.80q: want one of %s", e.Name, *e.Value, strings.Join(names, ", ")))
}
