package logging

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

// brokerSources returns the source of every package that runs in a broker, at any depth and without
// tests, by its path in the module.
func brokerSources(t *testing.T) map[string][]byte {
	module, sources := os.DirFS("../../.."), map[string][]byte{}
	for _, dir := range []string{"server", "replication", "log", "segment", "internal/configs"} {
		err := fs.WalkDir(module, dir, func(name string, _ fs.DirEntry, err error) error {
			if err == nil && path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go") {
				sources[name], err = fs.ReadFile(module, name)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return sources
}

// wrongLogKeys maps the keys that no call may use to what to do instead.
var wrongLogKeys = map[string]string{
	"time": "slog adds it", "level": "slog adds it", "msg": "slog adds it", "component": "the broker adds it",
	"node": "the broker adds its own; another is a peer", "node_id": "say peer", "broker": "say peer",
	"error": "say err", "cause": "say err", "topic_name": "say topic", "partition_id": "say partition", "part": "say partition",
	"folder": "say dir", "data_dir": "say dir", "path": "say dir or file", "why": "say reason", "retry_in": "say again_in",
	"value": "records are never logged", "payload": "records are never logged", "frame": "records are never logged",
}

// firstLogKey is where the keys begin among the arguments of a logger's methods.
var firstLogKey = map[string]int{"With": 0, "Debug": 1, "Info": 1, "Warn": 1, "Error": 1,
	"DebugContext": 2, "InfoContext": 2, "WarnContext": 2, "ErrorContext": 2, "Log": 3, "warn": 2, "warnLimited": 1}

var logKey = regexp.MustCompile(`^"[a-z]+(_[a-z]+)*"$`)

// logKeyFaults says what is wrong with the keys and values of one call.
func logKeyFaults(args []ast.Expr) (faults []string) {
	seen := map[string]bool{}
	for ; len(args) >= 2; args = args[2:] {
		literal, value := types.ExprString(args[0]), types.ExprString(args[1])
		key := strings.Trim(literal, `"`)
		switch {
		case !logKey.MatchString(literal):
			faults = append(faults, literal+" is no literal in snake_case")
		case wrongLogKeys[key] != "":
			faults = append(faults, literal+": "+wrongLogKeys[key])
		case seen[key]:
			faults = append(faults, literal+" is there twice")
		case value == "err" && key != "err":
			faults = append(faults, literal+": say err")
		case (strings.HasSuffix(value, ".topic") || strings.HasSuffix(value, "topic.Name")) && key != "topic":
			faults = append(faults, literal+": say topic")
		}
		seen[key] = true
	}
	if seen["partition"] && !seen["topic"] && !seen["topic_id"] {
		faults = append(faults, "a partition of which topic?")
	}
	return faults
}

// One thing has one key in all of a broker's log, so that a filter finds all lines about it.
func TestLogKeys(t *testing.T) {
	files, calls := token.NewFileSet(), 0
	inspect := func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok {
			if method, ok := call.Fun.(*ast.SelectorExpr); ok && types.ExprString(method.X) != "http" {
				if first, logs := firstLogKey[method.Sel.Name]; logs && len(call.Args) > first {
					calls++
					for _, fault := range logKeyFaults(call.Args[first:]) {
						t.Errorf("%s: %s", files.Position(call.Pos()), fault)
					}
				}
			}
		}
		return true
	}
	for name, source := range brokerSources(t) {
		if name == "server/internal/logging/logging.go" { // adds the broker's own keys
			continue
		}
		file, err := parser.ParseFile(files, name, source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, inspect)
	}
	if calls < 100 {
		t.Errorf("only %d calls were found", calls)
	}
}
