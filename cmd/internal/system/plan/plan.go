// Package plan decides which changes bring a cluster to what some files declare. It does no I/O.
package plan

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/cmd/internal/yamlfile"
)

// Plan is the difference between a declared system and a cluster.
type Plan struct {
	// Changes are in the order in which to make them.
	Changes []Change
	// Notes are differences that stay, and consequences that may surprise.
	Notes []string
}

// Options change what counts as a difference.
type Options struct {
	// ResetPasswords sets the passwords that cannot be compared.
	ResetPasswords bool
}

// phase orders the changes. Only a schema can still be rejected after the plan was validated, so schemas
// come first. What is denied is so before anything is allowed, and deletions wait until all else has worked.
type phase int

const (
	schemaWithLevelPhase phase = iota
	schemaPhase
	createTopicPhase
	configureTopicPhase
	growTopicPhase
	schedulePhase
	queuePhase
	userPhase
	denyPhase
	allowPhase
	quotaPhase
	deleteAllowPhase
	deleteDenyPhase
	deleteUserPhase
	deleteQueuePhase
	deleteSchedulePhase
	deleteTopicPhase
	deleteSubjectPhase
	ownPasswordPhase
	ownRightsPhase
	phases
)

// planner collects the parts of a plan.
type planner struct {
	Options
	actual *State

	changes  [phases][]Change
	notes    []string
	refusals yamlfile.Faults
}

// Make returns the plan. Its error is [yamlfile.Faults], with all that is declared and cannot be reached.
func Make(want *declared.System, actual *State, options Options) (*Plan, error) {
	p := &planner{Options: options, actual: actual}
	p.planSchemas(want.Schemas)
	p.planTopics(want)
	for _, q := range want.Queues {
		p.planQueue(q)
	}
	p.planUsers(want.Users)
	created := p.planACLs(want.ACLs)
	p.noteUnknownUsers(created, want.Users)
	p.planQuotas(want.Quotas)

	if err := p.refusals.Err(); err != nil {
		return nil, err
	}
	return &Plan{Changes: slices.Concat(p.changes[:]...), Notes: p.notes}, nil
}

// NeedsConfirmation reports whether a change has a warning.
func (p *Plan) NeedsConfirmation() bool {
	for _, change := range p.Changes {
		for _, detail := range change.Details {
			if detail.Warning != "" {
				return true
			}
		}
	}
	return false
}

// add appends a change of a declared thing.
func (p *planner) add(when phase, action Action, kind string, about declared.Entry, op Operation, details ...Detail) {
	change := Change{At: about.At, Action: action, Kind: kind, Name: about.Name, Details: details, Operation: op}
	change.LimitsCaller = when >= ownPasswordPhase
	p.changes[when] = append(p.changes[when], change)
}

func (p *planner) notef(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// needsMillrace refuses a key on Kafka.
func (p *planner) needsMillrace(kind string, about declared.Entry, key string) {
	if p.actual.Kafka {
		p.refusals.Add(about.At, "%s %s: %s needs Millrace, and this cluster is Kafka; leave the key out", kind, about.Name, key)
	}
}

func detailf(format string, args ...any) Detail { return Detail{Text: fmt.Sprintf(format, args...)} }
