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
	// EnvReport, if not empty, prints each stack that syncs once to standard error, prefixed by
	// ReportSync. It also prints ReportCrash at the first crash.
	EnvReport = "CRASHFS_REPORT"
	// EnvOmit holds stack fragments, one per line. A sync whose stack contains one makes nothing
	// durable. It is still counted, traced and subject to faults, so a test can notice only by what
	// a crash leaves.
	EnvOmit = "CRASHFS_OMIT"
)

// The prefixes of the lines that EnvReport prints.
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

// omits reports whether the calling sync should do nothing.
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

// noteCrash reports that this process has crashed a disk, and so could notice an omitted sync.
func (m *mutation) noteCrash() {
	if m.report {
		m.crashed.Do(func() { fmt.Fprintln(os.Stderr, ReportCrash) })
	}
}
