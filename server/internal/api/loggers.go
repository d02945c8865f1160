package api

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/logging"
)

// Broker loggers (KIP-412) are a resource of DescribeConfigs and IncrementalAlterConfigs whose keys
// are loggers and whose values are levels. As in Kafka, a level applies to one broker until it
// stops, and only that broker can describe or alter it.

// describeLoggers lists the loggers of the broker with that id, which must be this one.
func (h *configHandlers) describeLoggers(broker string) (all []configs.Description, _ *apierror.Error) {
	if !h.isSelf(broker) {
		return nil, h.askItself(broker)
	}
	levels := h.levels.Get()
	for _, logger := range logging.Loggers() {
		c := kmsg.NewDescribeConfigsResponseResourceConfig()
		c.Name, c.Value, c.Source = logger, new(levels[logger]), kmsg.ConfigSourceDynamicBrokerLoggerConfig
		c.Documentation = new("") // as in Kafka, whether it is asked for or not
		all = append(all, c)
	}
	return all, nil
}

// alterLoggers applies all edits of a logger resource or none, or only validates them.
func (h *configHandlers) alterLoggers(c *client, a alteration, validate bool) *apierror.Error {
	if a.whole {
		return apierror.New(kerr.InvalidRequest, "the levels of loggers are altered with IncrementalAlterConfigs")
	}
	if !h.isSelf(a.name) {
		return h.askItself(a.name)
	}
	changes := map[string]string{}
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
	for _, logger := range slices.Sorted(maps.Keys(changes)) { // first, since the change may silence this line
		to := cmp.Or(changes[logger], "that of "+logging.Root)
		h.logger.Warn("altering the level of a logger", "logger", logger, "to", to, "client", c.RemoteAddr)
	}
	h.levels.Set(changes)
	return nil
}

// editedLevel checks one edit and returns the level that it sets, or "" if it deletes one.
func editedLevel(e configs.Edit) (string, *apierror.Error) {
	remove := e.Op == kmsg.IncrementalAlterConfigOpDelete
	loggers, levels := logging.Loggers(), logging.LevelNames()
	switch {
	case !remove && e.Op != kmsg.IncrementalAlterConfigOpSet:
		return "", apierror.New(kerr.InvalidRequest, "the level of a logger can be set and deleted")
	case !slices.Contains(loggers, e.Name):
		return "", apierror.New(kerr.InvalidConfig, fmt.Sprintf("logger %.80q does not exist: want one of %s", e.Name, strings.Join(loggers, ", ")))
	case remove && e.Name == logging.Root:
		return "", apierror.New(kerr.InvalidRequest, "the level of the root logger cannot be deleted: set another")
	case remove:
		return "", nil
	case !slices.Contains(levels, *e.Value):
		return "", apierror.New(kerr.InvalidConfig, fmt.Sprintf("%s=%.80q: want one of %s", e.Name, *e.Value, strings.Join(levels, ", ")))
	}
	return *e.Value, nil
}
