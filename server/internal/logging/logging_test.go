package logging

import (
	"errors"
	"log/slog"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestInternalPackagesKeepTheirOwnersComponent(t *testing.T) {
	for function, want := range map[string]string{
		"server.Open": "server",
		"server/internal/network.(*conn).read.func1":                "server",
		"server/internal/api/produce.(*Handler).Begin":              "server",
		"server/internal/coordinator.(*Runtime[...]).Run":           "groups",
		"server/internal/coordinator/store.Open":                    "groups",
		"server/internal/groups.(*Coordinator).Join":                "groups",
		"replication/internal/partition/replica.(*Replica).Propose": "replication",
		"replication/internal/coordinator.Run":                      "replication",
		"replication/internal/network/transport.(*Mux).accept":      "transport",
		"replication/internal/raftadapter/raftgroup.NewTransport":   "transport",
		"log.(*Log).Append": "log",
	} {
		if got := componentOf(packageOf("github.com/millrace/millrace/" + function)); got != want {
			t.Errorf("%s logs as %q, want %q", function, got, want)
		}
	}
}

func TestLinesHaveNodeAndComponentOnce(t *testing.T) {
	var lines strings.Builder
	New(slog.New(slog.NewTextHandler(&lines, nil)), 7).With("topic", "t").Info("hello")
	if want := " msg=hello node=7 topic=t component=server\n"; !strings.HasSuffix(lines.String(), want) {
		t.Errorf("logged %q, want it to end with %q", lines.String(), want)
	}
}

// Every component of the broker that logs has a logger, and no other has.
func TestLoggersAreTheComponents(t *testing.T) {
	logs, found := regexp.MustCompile(`\.(Debug|Info|Warn|Error)\("`), []string{Root}
	for name, source := range brokerSources(t) {
		if logs.Match(source) {
			found = append(found, componentOf("github.com/millrace/millrace/"+path.Dir(name)))
		}
	}
	slices.Sort(found)
	if found = slices.Compact(found); !slices.Equal(found, Loggers()) {
		t.Errorf("Loggers returns %v, want %v", Loggers(), found)
	}
}

func TestLoggersAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/configuration.md")
	for _, names := range [][]string{Loggers(), LevelNames()} {
		if list := ": `" + strings.Join(names, "`, `") + "`."; !strings.Contains(string(page), list) {
			t.Errorf("the reference lacks %q (%v): see internal/configs/reference_test.go", list, err)
		}
	}
}

func TestLongValuesAreCut(t *testing.T) {
	var lines strings.Builder
	logger := New(slog.New(slog.NewJSONHandler(&lines, nil)), 7)
	long, end := "a"+strings.Repeat("é", 5000)+"z", strings.Repeat("é", maxValue/4-1)
	list, fits := []string{long}, strings.Repeat("x", maxValue)
	logger.With("group", long).Info("hello", "member", long, "err", errors.New(long), "topics", list,
		slog.Group("request", "id", long), "stack", long, "topic", fits)
	for text, want := range map[string]int{"a" + end + "...(10002 bytes in all)..." + end + "z": 5, long: 1, fits: 1} {
		if got := strings.Count(lines.String(), text); got != want {
			t.Errorf("the text of %d bytes is logged %d times, want %d", len(text), got, want)
		}
	}
	if list[0] != long {
		t.Error("the caller's slice was changed")
	}
}
