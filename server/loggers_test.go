package server

import (
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestLoggerLevelsAreAltered(t *testing.T) {
	var lines strings.Builder
	logger := brokerLogger(slog.New(slog.NewTextHandler(&lines, nil)), 1).With("topic", "t")
	n := newTestNode(t, 2, nil)
	n.levels = levelsOf(logger)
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
		req := editRequest(step.broker, strings.Fields(step.edits)...)
		req.Resources[0].ResourceType = kmsg.ConfigResourceTypeBrokerLogger
		before := n.levels.altered.Load()
		for _, req.ValidateOnly = range []bool{true, false} {
			if got, says := n.altered(t, req); got != step.code || req.ValidateOnly && n.levels.altered.Load() != before {
				t.Errorf("%+v, validate only %v: %s (%s)", step, req.ValidateOnly, got, says)
			}
		}
		described := n.described(t, kmsg.ConfigResourceTypeBrokerLogger, "1")
		if described[rootLogger].Documentation == nil {
			t.Error("the documentation is null, and Kafka's is empty")
		}
		lines.Reset()
		logger.Debug("debug")
		logger.Info("info")
		logger.Warn("warn")
		logged := strings.Join(regexp.MustCompile(`debug|info|warn`).FindAllString(lines.String(), -1), " ")
		if levels := *described[rootLogger].Value + " " + *described["server"].Value; levels != step.levels || logged != step.logged {
			t.Errorf("%+v: root and server are at %s, and logged is %q", step, levels, logged)
		}
	}
}

// Every package of the broker that logs has a logger, and no other has.
func TestLoggersAreTheComponents(t *testing.T) {
	logs, found := regexp.MustCompile(`\.(Debug|Info|Warn|Error)\("`), []string{rootLogger}
	for _, dir := range []string{"../server", "../replication", "../log", "../segment"} {
		err := filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
				return err
			}
			source, err := os.ReadFile(name)
			if logs.Match(source) {
				found = append(found, filepath.Base(filepath.Dir(name)))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(found)
	if found = slices.Compact(found); !slices.Equal(found, loggerNames) {
		t.Errorf("loggerNames is %v, want %v", loggerNames, found)
	}
}
