package connector

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

// Findings are what a check has found. Their texts are redacted.
type Findings struct {
	// Problems keep the connector from running.
	Problems []error
	Warnings []string
}

// Check makes the tests that precede a run of a connector, and changes nothing.
func (s *Session) Check(ctx context.Context, d Declared) Findings {
	env := NewEnv(d, s.cluster, slog.New(slog.DiscardHandler))

	var found Findings
	for _, problem := range problems(ctx, s, env) {
		found.Problems = append(found.Problems, env.Redact(problem))
	}

	// A file is often checked while its previous version still runs, so that is no problem.
	var log connectorstatus.Log
	if _, err := s.update(ctx, &log); err == nil {
		if other, runs := otherDefinition(env.Report(), log.Connectors(time.Now())); runs {
			env.Warn("definition", (&conflictError{other}).Error())
		}
	}

	found.Warnings = env.Report().Warnings
	return found
}

// problems returns what keeps a connector from running.
func problems(ctx context.Context, in backend, env *Env) []error {
	found, err := in.denials(ctx, rightsToRun(env.declared))
	if err != nil {
		return []error{err}
	}
	lacksRights := len(found) > 0

	for _, problem := range separate(env.declared.Check(ctx, env)) {
		isRepeat := lacksRights && errors.Is(problem, client.ErrDenied)
		if !isRepeat {
			found = append(found, problem)
		}
	}
	return found
}

// separate undoes [errors.Join].
func separate(err error) (all []error) {
	if err == nil {
		return nil
	}

	// Other errors have several causes too, but a text of their own.
	joined, hasCauses := err.(interface{ Unwrap() []error })
	if !hasCauses || err.Error() != errors.Join(joined.Unwrap()...).Error() {
		return []error{err}
	}

	for _, part := range joined.Unwrap() {
		all = append(all, separate(part)...)
	}
	return all
}
