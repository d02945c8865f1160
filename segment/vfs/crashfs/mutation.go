package crashfs

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
)

// The variables of the environment by which a mutation test (lab torture) steers all
// disks of a test process. A stack is written as the places of its calls, FILE:LINE,
// from the innermost on, with spaces between them.
const (
	// EnvReport, if not empty, has each stack that syncs printed once to standard error,
	// behind ReportSync, and ReportCrash at the first crash.
	EnvReport = "CRASHFS_REPORT"
	// EnvOmit holds pieces of stacks, one a line. A sync whose stack has one of them makes
	// nothing durable. It is counted and traced, and meets faults, as any other: a test
	// can tell only by what a crash leaves.
	EnvOmit = "CRASHFS_OMIT"
)

// How the lines begin that EnvReport asks for.
const (
	ReportSync  = "crashfs: sync by "
	ReportCrash = "crashfs: crash"
)

// callers are the innermost calls of a stack.
type callers [32]uintptr

// mutation is what the environment asks for.
type mutation struct {
	report  bool
	omit    []string
	crashed sync.Once
	known   sync.Map // callers to whether their sync is omitted
}

var mutated = mutation{
	report: os.Getenv(EnvReport) != "",
	omit:   strings.FieldsFunc(os.Getenv(EnvOmit), func(r rune) bool { return r == '\n' }),
}

// omits reports whether the sync that calls it is to do nothing.
func (m *mutation) omits() bool {
	if !m.report && len(m.omit) == 0 {
		return false
	}
	var c callers
	n := runtime.Callers(2, c[:])
	if omitted, ok := m.known.Load(c); ok {
		return omitted.(bool)
	}
	stack := " "
	for frames, more := runtime.CallersFrames(c[:n]), true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		stack += fmt.Sprintf("%s:%d ", f.File, f.Line)
	}
	if m.report {
		fmt.Fprintln(os.Stderr, ReportSync+strings.TrimSpace(stack))
	}
	omitted := slices.ContainsFunc(m.omit, func(piece string) bool { return strings.Contains(stack, " "+piece+" ") })
	m.known.Store(c, omitted)
	return omitted
}

// noteCrash tells that this process could notice a sync that was omitted.
func (m *mutation) noteCrash() {
	if m.report {
		m.crashed.Do(func() { fmt.Fprintln(os.Stderr, ReportCrash) })
	}
}
