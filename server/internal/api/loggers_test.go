package api

import (
	"log/slog"
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/logging"
)

func TestLoggerLevelsAreAltered(t *testing.T) {
	var lines strings.Builder
	logger := logging.New(slog.New(slog.NewTextHandler(&lines, nil)), 1).With("topic", "t")
	n := newTestNode(t, 2, nil)
	levels := logging.LevelsOf(logger)
	n.h.configs.levels = levels
	for _, step := range []struct{ broker, edits, code, levels, logged string }{
		{"1", "", "OK", "INFO INFO", "info warn"},
		{"1", "replication=DEBUG", "OK", "INFO INFO", "info warn"},
		{"1", "server=DEBUG", "OK", "INFO DEBUG", "debug info warn"},
		{"1", "root=WARN", "OK", "WARN DEBUG", "debug info warn"},
		{"1", "server", "OK", "WARN WARN", "warn"},
		{"1", "root=FATAL", "OK", "FATAL FATAL", ""},
		{"1", "root=TRACE", "OK", "TRACE TRACE", "debug info warn"},
		{"1", "root=ERROR kafka.server=INFO", "INVALID_CONFIG", "TRACE TRACE", "debug info warn"},
		{"1", "root=LOUD", "INVALID_CONFIG", "TRACE TRACE", "debug info warn"},
		{"1", "root", "INVALID_REQUEST", "TRACE TRACE", "debug info warn"},
		{"1", "root+=INFO", "INVALID_REQUEST", "TRACE TRACE", "debug info warn"},
		{"2", "root=INFO", "INVALID_REQUEST", "TRACE TRACE", "debug info warn"},
	} {
		req := apitest.EditRequest(step.broker, strings.Fields(step.edits)...)
		req.Resources[0].ResourceType = kmsg.ConfigResourceTypeBrokerLogger
		before := levels.Get()
		for _, req.ValidateOnly = range []bool{true, false} {
			if got, says := n.altered(t, req); got != step.code || req.ValidateOnly && !maps.Equal(levels.Get(), before) {
				t.Errorf("%+v, validate only %v: %s (%s)", step, req.ValidateOnly, got, says)
			}
		}
		described := n.described(t, kmsg.ConfigResourceTypeBrokerLogger, "1")
		if described[logging.Root].Documentation == nil {
			t.Error("the documentation is null, and Kafka's is empty")
		}
		lines.Reset()
		logger.Debug("debug")
		logger.Info("info")
		logger.Warn("warn")
		logged := strings.Join(regexp.MustCompile(`debug|info|warn`).FindAllString(lines.String(), -1), " ")
		if got := *described[logging.Root].Value + " " + *described["server"].Value; got != step.levels || logged != step.logged {
			t.Errorf("%+v: root and server are at %s, and logged is %q", step, got, logged)
		}
	}
}
