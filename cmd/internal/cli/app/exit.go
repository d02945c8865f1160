package app

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/keyed"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/rules/fileerr"
)

// The exit codes, as far as they are fixed.
const (
	ExitOK          = 0
	ExitError       = 1
	ExitUsage       = 2
	ExitUnreachable = 3
	ExitDenied      = 4
	ExitConflict    = 5
	ExitDiffers     = 6
	ExitHangup      = 129 // 128 plus the signal's number, as shells report it
	ExitInterrupted = 130
	ExitBrokenPipe  = 141
)

// UsageError is a wrong command line: exit code 2.
type UsageError struct{ message, hint string }

func (e *UsageError) Error() string { return e.message }

// Usagef returns the error of a wrong command line.
func Usagef(format string, args ...any) *UsageError {
	for i, arg := range args {
		if err, ok := arg.(error); ok {
			args[i] = OneLine(err)
		}
	}
	return &UsageError{message: fmt.Sprintf(format, args...)}
}

// WithHint replaces the usual hint, which points to --help.
func (e *UsageError) WithHint(hint string) *UsageError {
	e.hint = hint
	return e
}

// Hinted is an error with advice that only the command could give, and with a name
// for scripts, unless it is that of the error within.
type Hinted struct {
	error
	Hint string
	Code string
}

// Advise adds a hint to an error.
func Advise(err error, hint string) *Hinted { return &Hinted{error: err, Hint: hint} }

// Named gives the error a name for scripts.
func (e *Hinted) Named(code string) *Hinted {
	e.Code = code
	return e
}

// Error hides the method of the error within, so that only a pointer to a Hinted is an error.
func (e *Hinted) Error() string { return e.error.Error() }

func (e *Hinted) Unwrap() error { return e.error }

// Refused is what a broker answered about something (empty: the reason says about what), with
// its own reason where it gave one.
func Refused(what string, reason *string, err error) error {
	typed := client.Typed(err)
	var answered *client.KafkaError
	if reason != nil && *reason != "" && errors.As(typed, &answered) {
		told := *answered
		told.Message = *reason
		typed = &told
	}
	if what == "" {
		return typed
	}
	return fmt.Errorf("%s: %w", what, typed)
}

// The names of errors that are no answer of a broker.
const (
	CodeUsage       = "USAGE"
	CodeDeclined    = "DECLINED"
	CodeUnreachable = "UNREACHABLE"
	CodeTimeout     = "TIMEOUT"
	CodeInterrupted = "INTERRUPTED"
	CodeInput       = "INVALID_INPUT"
	CodeOutput      = "OUTPUT_FAILED"
	CodeStorage     = "STORAGE_FAILED"
	CodeFolder      = "DATA_FOLDER"
	CodeFolderInUse = "DATA_FOLDER_IN_USE"
	CodeAddress     = "ADDRESS_IN_USE"
	CodeListen      = "LISTEN_FAILED"
	CodePermission  = "PERMISSION_DENIED"
	CodeUnknown     = "OUTCOME_UNKNOWN"
	CodeConflict    = "CONFLICT"
	CodeNotKeyed    = "NOT_KEYED"
	CodeNoKey       = "KEY_NOT_FOUND"
	CodeNoSchedule  = "NO_SCHEDULE"
	CodeNotPending  = "NOT_PENDING"
	CodeNoClient    = "CLIENT_NOT_FOUND"
	CodeOther       = "ERROR"
)

// Silent ends with an exit code and says nothing: the output said it already.
type Silent struct{ Code int }

func (e *Silent) Error() string { return fmt.Sprintf("exit code %d", e.Code) }

// Report prints an error and gives the exit code.
func (a *App) Report(ctx context.Context, err error) int {
	var quiet *Silent
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &quiet):
		return quiet.Code
	case errors.Is(context.Cause(ctx), ErrInterrupted):
		if errors.As(err, new(lateError)) { // something goes on without the command
			a.PrintError(CodeInterrupted, OneLine(err), a.HintFor(err))
		}
		return ExitInterrupted
	}
	return a.Explain(err)
}

// Explain prints an error and gives its exit code, whether or not a signal came.
func (a *App) Explain(err error) int {
	err = a.nameDenied(err)
	code, name := Classify(err)
	message := brokersAdvice.Replace(OneLine(err))
	if code == ExitUsage {
		message += a.settings.origins(message)
	}
	if (code == ExitUnreachable || code == ExitDenied) && a.Profile != "" {
		message += fmt.Sprintf(" (profile %s)", a.Profile)
	}
	a.PrintError(name, message, a.HintFor(err))
	return code
}

// Classify is the one place where errors become exit codes. The name is what
// scripts see where there is no name of the Kafka protocol.
func Classify(err error) (code int, name string) {
	var usage *UsageError
	var advised *Hinted
	var answered *client.KafkaError
	var registry *schemas.Error
	var network *net.OpError
	var rejected *client.SecurityError
	switch {
	case errors.As(err, &usage):
		return ExitUsage, CodeUsage
	case errors.Is(err, errDeclined):
		return ExitError, CodeDeclined
	case errors.As(err, new(*keyed.ConflictError)):
		return ExitConflict, CodeConflict
	case errors.Is(err, client.ErrOutcomeUnknown) && !errors.Is(err, client.ErrDenied):
		return ExitUnreachable, CodeUnknown
	case errors.As(err, &rejected):
		return ExitDenied, rejectionName(rejected)
	case errors.As(err, &advised) && advised.Code != "":
		return ExitError, advised.Code
	case errors.As(err, &registry):
		return registryExit(registry)
	case errors.As(err, &answered):
		switch {
		case errors.Is(err, client.ErrDenied):
			return ExitDenied, answered.Name
		case outOfTime(err):
			return ExitUnreachable, answered.Name
		}
		return ExitError, answered.Name
	case errors.Is(err, client.ErrUnreachable):
		return ExitUnreachable, CodeUnreachable
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, kgo.ErrRecordTimeout):
		return ExitUnreachable, CodeTimeout
	case errors.As(err, &network), kgo.IsRetryableBrokerErr(err):
		return ExitUnreachable, CodeUnreachable
	}
	return ExitError, CodeOther
}

// outOfTime reports whether a broker's answer is one that is asked for again until
// --timeout is over: no leader, no coordinator, too few replicas. What state the
// cluster is in must not decide between two exit codes by chance. That a topic is
// unknown can pass, too, but is an answer.
func outOfTime(err error) bool {
	return client.Retryable(err) && !errors.Is(err, client.ErrUnknownTopic)
}

// HintFor says what to do next. Every error has something: what the command knows
// best, then what the SDK knows, then where to look.
func (a *App) HintFor(err error) string {
	var usage *UsageError
	var advised *Hinted
	var rejected *client.SecurityError
	switch {
	case errors.As(err, &usage) && usage.hint != "":
		return usage.hint
	case errors.As(err, &usage):
		return "see: " + a.Command + " --help"
	case errors.As(err, &rejected):
		return a.RejectionHint(rejected)
	case strings.Contains(err.Error(), " needs cluster level "): // whichever command met it
		return "see where the upgrade stands: " + SeeUpgrade
	case errors.As(err, &advised) && advised.Hint != "":
		return advised.Hint
	case errors.As(err, new(*schemas.Error)), errors.Is(err, schemas.ErrNoRegistry):
		return a.registryHint(err)
	case errors.Is(err, errDeclined):
		return "answer y to do it, or add -y"
	case strings.Contains(client.Hint(err), "Kafka port"):
		return client.Hint(err) + a.seeProfile()
	case errors.Is(err, client.ErrUnreachable) && a.Profile != "" && !errors.Is(err, client.ErrOutcomeUnknown):
		return "is that cluster running? choose another with -P or -b; " + HintListProfiles
	}
	hint := randomName.ReplaceAllString(rules.WithoutWaitAdvice(client.Hint(err)), "$1-prefix $2")
	switch {
	case errors.Is(err, client.ErrOutcomeUnknown) && !a.traits.ChangesMetadata && !client.Retryable(err): // a change of Admin is retryable
		return strings.TrimPrefix(hint+"; ", "; ") + "the records may have been written, producing them again may write them twice"
	case hint != "":
		return hint
	}
	if code, _ := Classify(err); code == ExitUnreachable || client.Retryable(err) {
		if strings.HasPrefix(a.Command, "millrace cluster ") {
			return "a broker may be down, or not serve yet: ask one that does with --brokers; millrace doctor checks the address of each"
		}
		return "see whether the cluster is well: millrace cluster health"
	}
	if a.traits.UsesStore && !errors.As(client.Typed(err), new(*client.KafkaError)) {
		return "see: " + a.Command + " --help"
	}
	if errors.Is(err, context.Canceled) {
		return "a signal has stopped the command before it was done"
	}
	return "see the log of the broker for the reason"
}

// PrintError writes an error to standard error, as JSON if --format asks for that.
func (a *App) PrintError(code, message, hint string) {
	if a.Format == "json" {
		text, _ := json.Marshal(map[string]any{"error": struct {
			Code    string `json:"code"`
			Message string `json:"message"`
			Hint    string `json:"hint"`
		}{code, message, hint}})
		fmt.Fprintf(a.Err, "%s\n", text)
		return
	}
	fmt.Fprintf(a.Err, "error: %s\n", Escape(message))
	if hint != "" {
		fmt.Fprintf(a.Err, "hint: %s\n", Escape(hint))
	}
}

// Late makes an error one of a time-out.
func Late(err error) error { return lateError{err} }

type lateError struct{ error }

// Is matches [context.DeadlineExceeded].
func (lateError) Is(target error) bool { return target == context.DeadlineExceeded }

// Unwrap gives the error.
func (l lateError) Unwrap() error { return l.error }

// SeeUpgrade is the command that shows the cluster level.
const SeeUpgrade = "millrace cluster upgrade status"

// AdviseNewer says what to do about files of a later version.
func AdviseNewer(err error) error {
	return Advise(err, "use the version of millrace that wrote it, or a newer one").Named(CodeFolder)
}

// AdviseBlocked is for a file in the data folder dir that this process could not use, although it
// may be intact (fileerr.Blocked).
func AdviseBlocked(err error, dir string) error {
	obstacle := fileerr.ObstacleOf(err)
	if obstacle == fileerr.Permission {
		return Advise(err, obstacle.Advice(dir)).Named(CodePermission)
	}
	return Advise(err, obstacle.Advice(dir)).Named(CodeFolder)
}
