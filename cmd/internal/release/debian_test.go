//go:build install && deb

package main

import (
	"maps"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/localcluster"
)

// TestDebianPackage unpacks the package and runs its binary with its configuration file. The
// unit's system call filter must allow every call that the broker makes meanwhile.
func TestDebianPackage(t *testing.T) {
	deb, root := filepath.Join(hostRelease(t), "millrace_0.99.0_"+runtime.GOARCH+".deb"), t.TempDir()
	run(t, root, nil, "dpkg-deb", "--raw-extract", deb, root)
	if got := read(t, filepath.Join(root, "DEBIAN/conffiles")); strings.TrimSpace(got) != "/etc/millrace/millrace.yaml" {
		t.Errorf("dpkg preserves %q, want the configuration file", got)
	}
	if contents := run(t, root, nil, "dpkg-deb", "--contents", deb); strings.Contains(contents, "/var/") {
		t.Errorf("the package owns a path under /var, which dpkg would remove:\n%s", contents)
	}
	unit := filepath.Join(root, "usr/lib/systemd/system/millrace.service")
	run(t, root, nil, "systemd-analyze", "security", "--offline=true", "--threshold=15", unit)

	binary, trace := filepath.Join(root, "usr/bin/millrace"), filepath.Join(t.TempDir(), "trace")
	config := localcluster.Config{Binary: binary,
		Args: []string{"--config", filepath.Join(root, "etc/millrace/millrace.yaml")}}
	broker := startBroker(t, config, "strace", "-D", "-f", "-A", "-o", trace)
	produceAndConsume(t, binary, broker)
	must(t, broker.Kill(1))
	must(t, broker.Start(t.Context())) // recovery makes calls of its own
	must(t, broker.Stop(t.Context(), 1))

	allowed, made := allowedCalls(t, read(t, unit)), map[string]bool{}
	for _, call := range regexp.MustCompile(`(?m)^\d+ +(\w+)\(`).FindAllStringSubmatch(read(t, trace), -1) {
		made[call[1]] = true
	}
	if !made["fdatasync"] {
		t.Fatalf("the trace lacks fdatasync: %v", made)
	}
	for call := range made {
		if !allowed[call] {
			t.Errorf("the broker calls %s, which the unit forbids", call)
		}
	}
	families := strings.Fields(regexp.MustCompile(`RestrictAddressFamilies=(.*)`).FindStringSubmatch(read(t, unit))[1])
	for _, socket := range regexp.MustCompile(`socket\((\w+)`).FindAllStringSubmatch(read(t, trace), -1) {
		if !slices.Contains(families, socket[1]) {
			t.Errorf("the broker opens a socket of %s, which the unit forbids", socket[1])
		}
	}
}

// allowedCalls evaluates the SystemCallFilter lines of a unit.
func allowedCalls(t *testing.T, unit string) map[string]bool {
	allowed := map[string]bool{}
	for line := range strings.Lines(unit) {
		filter, isFilter := strings.CutPrefix(line, "SystemCallFilter=")
		if !isFilter {
			continue
		}
		filter, denies := strings.CutPrefix(filter, "~")
		for name := range strings.FieldsSeq(filter) {
			for call := range expandCalls(t, name) {
				allowed[call] = !denies
			}
		}
	}
	return allowed
}

// expandCalls returns the system calls of one of systemd's groups, or the single call of that name.
func expandCalls(t *testing.T, name string) map[string]bool {
	if !strings.HasPrefix(name, "@") {
		return map[string]bool{name: true}
	}
	calls := map[string]bool{}
	listed := run(t, "", nil, "systemd-analyze", "syscall-filter", name)
	for _, member := range regexp.MustCompile(`(?m)^ +(@?[\w-]+)$`).FindAllStringSubmatch(listed, -1) {
		maps.Copy(calls, expandCalls(t, member[1]))
	}
	return calls
}
