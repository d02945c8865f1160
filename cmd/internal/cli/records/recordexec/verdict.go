package recordexec

import "errors"

// Verdict is what becomes of a record.
type Verdict int

// The verdicts.
const (
	// Accept is for a record that is done.
	Accept Verdict = iota
	// Release is for a record that has failed, and is delivered again.
	Release
	// Reject is for a record that can never succeed.
	Reject
	// CannotRun means that the command did not start, which says nothing about the record.
	CannotRun
)

// Result is the verdict on a record, with the reason for any but Accept.
type Result struct {
	Verdict Verdict
	Err     error
	// LeftRunning is set if the command succeeded, but a process of it still had its streams open.
	LeftRunning bool
}

// The exit statuses that have a meaning.
const (
	signaled      = -1 // os.ProcessState's, for a process that a signal has ended
	succeeded     = 0
	badData       = 65 // EX_DATAERR of sysexits.h
	notExecutable = 126
	notFound      = 127
)

// ending is how a command has ended.
type ending struct {
	status int
	how    string // such as "exit status 3"
	stderr string // its end
}

// result returns what an ending means for the record.
func (e ending) result() Result {
	reason := e.how
	if e.stderr != "" {
		reason += ": " + e.stderr
	}

	switch e.status {
	case succeeded:
		return Result{Verdict: Accept}
	case badData:
		return Result{Verdict: Reject, Err: errors.New(reason)}
	case notExecutable, notFound:
		return Result{Verdict: CannotRun, Err: errors.New(reason)}
	default:
		return Result{Verdict: Release, Err: errors.New(reason)}
	}
}
