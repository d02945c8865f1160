package connector

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/plural"
)

// Why a connector is not deleted.
var (
	ErrNotStopped       = errors.New("is not stopped")
	ErrOtherDefinition  = errors.New("last ran with another source or target")
	ErrUnknown          = errors.New("has stored nothing in this cluster")
	ErrNeedsFile        = errors.New("in a place that only its file names")
	ErrSourceNotCleaned = errors.New("may still exist")
)

// Deletion is what deleting a stopped connector removes.
type Deletion struct {
	Name string
	// Groups hold its position, unless its resource or a position topic does.
	Groups []string

	// PositionTopic is "" if it has none.
	PositionTopic string
	Resource      connectorstatus.Resource
	Action        Action

	// Advice is the part of [Outcome.Advice] that is known beforehand.
	Advice []string

	declared *Declared
	reports  []connectorstatus.Report
	// shared are its reports in the shared topic, and reportsTopic is its own, if it has one.
	shared       []connectorstatus.Report
	reportsTopic string
}

// Location returns where the connector's position lies outside the cluster, or "" if no file says so.
func (d *Deletion) Location() string {
	if d.declared == nil {
		return ""
	}
	return d.declared.Location()
}

// DeleteRequest says what to delete.
type DeleteRequest struct {
	Name string
	// Declared is nil if the connector is in no file any more.
	Declared *Declared
	// KeepResource leaves its resource alone.
	KeepResource bool
}

// Outcome is what a deletion has done. It is valid also beside an error.
type Outcome struct {
	// Deleted has a phrase for each thing that is gone.
	Deleted []string
	// Advice tells of what the user may still have to do.
	Advice []string
}

// PlanDeletion finds what a connector has stored, and checks that it may be deleted.
func (s *Session) PlanDeletion(ctx context.Context, request DeleteRequest, now func() time.Time) (*Deletion, error) {
	name := request.Name
	connectors, err := currentState(ctx, s, connectorstatus.Log{Of: name}, now)
	if err != nil {
		return nil, err
	}

	found := named(name, connectors)
	if err := checkDeletable(found, request.Declared); err != nil {
		return nil, err
	}
	plan := &Deletion{Name: name, declared: request.Declared, reports: found.Dead}

	// Without the right on its group, the connector would seem to have none.
	if err := s.require(ctx, OnGroup(connectorstatus.Group(name), kmsg.ACLOperationDelete)); err != nil {
		return nil, err
	}

	if err := s.planReports(ctx, plan, found); err != nil {
		return nil, err
	}
	if err := s.planResource(ctx, plan, request.KeepResource); err != nil {
		return nil, err
	}

	plan.Groups, err = s.emptyGroups(ctx, name)
	if err != nil {
		return nil, err
	}
	if len(plan.reports) == 0 && plan.reportsTopic == "" && len(plan.Groups) == 0 && plan.PositionTopic == "" {
		return nil, fmt.Errorf("the connector %s %w", name, ErrUnknown)
	}

	plan.Advice = s.redriveAdvice(ctx, name)
	return plan, nil
}

// planReports notes where a connector has reports, and checks the rights to remove them.
func (s *Session) planReports(ctx context.Context, plan *Deletion, c connectorstatus.Connector) error {
	for _, report := range slices.Concat(c.Dead, c.Superseded) {
		if report.Shared {
			plan.shared = append(plan.shared, report)
		}
	}
	if len(plan.shared) > 0 {
		if err := s.require(ctx, OnTopic(connectorstatus.Topic, kmsg.ACLOperationWrite)); err != nil {
			return err
		}
	}

	topic := connectorstatus.ReportsTopic(c.Name)
	exists, err := s.seesTopic(ctx, topic)
	if err != nil || !exists {
		return err
	}

	plan.reportsTopic = topic
	return s.require(ctx, OnTopic(topic, kmsg.ACLOperationDelete))
}

// checkDeletable says why the reports of a connector forbid its deletion.
func checkDeletable(c connectorstatus.Connector, declared *Declared) error {
	if len(c.Copies) > 0 {
		var names []string
		for _, report := range c.Copies {
			names = append(names, report.Copy)
		}
		return fmt.Errorf("the connector %s %w: it is %s in %s", c.Name, ErrNotStopped, c.State, strings.Join(names, ", "))
	}

	if declared == nil || len(c.Dead) == 0 {
		return nil
	}
	if canRemove(declared) && c.Type == declared.Type.Name {
		// Its entry may have been edited since. It tells by its position whether the resource is its own.
		return nil
	}

	ranAsDeclared := func(report connectorstatus.Report) bool { return report.Definition == declared.definition() }
	if !slices.ContainsFunc(c.Dead, ranAsDeclared) {
		return fmt.Errorf("the connector %s %w than %s declares", c.Name, ErrOtherDefinition, declared.At)
	}
	return nil
}

// emptyGroups returns the groups of a connector, none of which may have a member. A copy that cannot
// report still shows there.
func (s *Session) emptyGroups(ctx context.Context, name string) ([]string, error) {
	all, err := s.admin().Groups(ctx)
	if err != nil {
		return nil, err
	}

	var names []string
	own := connectorstatus.Group(name)
	for _, group := range all {
		if group.Name != own && !strings.HasPrefix(group.Name, own+".") {
			continue
		}
		if len(group.Members) > 0 {
			return nil, fmt.Errorf("the connector %s %w: its group %s has %s", name, ErrNotStopped, group.Name, plural.Count(len(group.Members), "member"))
		}
		names = append(names, group.Name)
	}
	return names, nil
}

// Delete carries out a plan. The reports go last, so a connector that is half deleted still shows, and
// can be deleted again.
func (s *Session) Delete(ctx context.Context, plan *Deletion) (Outcome, error) {
	// A copy may have started while somebody read the question.
	groups, err := s.emptyGroups(ctx, plan.Name)
	if err != nil {
		return Outcome{}, err
	}

	outcome, err := s.deleteResourceAndPosition(ctx, plan)
	if err != nil {
		return outcome, err
	}

	outcome.Advice = append(outcome.Advice, s.redriveAdvice(ctx, plan.Name)...)

	rest, err := s.deleteGroupsAndReports(ctx, plan, groups)
	outcome.Deleted = append(outcome.Deleted, rest...)
	return outcome, err
}

func (s *Session) deleteGroupsAndReports(ctx context.Context, plan *Deletion, groups []string) (deleted []string, err error) {
	// These go before the groups, without whose offsets a later connector of this name would read them again.
	deleted, err = s.deleteRetryTopics(ctx, plan.Name)
	if err != nil {
		return deleted, err
	}

	for _, group := range groups {
		err := s.admin().DeleteGroups(ctx, group)
		if err == nil {
			deleted = append(deleted, "group "+group)
		} else if !errors.Is(err, client.ErrUnknownGroup) {
			return deleted, err
		}
	}

	if len(plan.shared) == 0 && plan.reportsTopic == "" {
		return deleted, nil
	}

	// The shared reports go first, since they would count again without those that supersede them.
	if len(plan.shared) > 0 {
		if _, err := s.write(ctx, tombstonesOf(plan.shared)); err != nil {
			return deleted, err
		}
	}
	if plan.reportsTopic != "" {
		err := s.admin().Delete(ctx, plan.reportsTopic)
		if err != nil && !errors.Is(err, client.ErrUnknownTopic) {
			return deleted, err
		}
	}
	return append(deleted, "its reports"), nil
}

// retryTopics returns those of a connector's group, whichever topics it has read.
func (s *Session) retryTopics(ctx context.Context, name string) ([]client.Topic, error) {
	topics, err := s.admin().List(ctx, true)
	if err != nil {
		return nil, err
	}

	ending := client.RetryTopic("", connectorstatus.Group(name), 1)
	return slices.DeleteFunc(topics, func(t client.Topic) bool { return !strings.HasSuffix(t.Name, ending) }), nil
}

// redriveAdvice says how to get back the records that may be deleted with a connector's retry topics.
func (s *Session) redriveAdvice(ctx context.Context, name string) []string {
	if !s.hasRedrivenRecords(ctx, name) {
		return nil
	}
	return []string{"any redriven records that were not sent yet go with the retry topic; once the connector runs again, " +
		"this sends all its dead letters: millrace group redrive " + connectorstatus.Group(name) + " --start-over"}
}

// hasRedrivenRecords reports whether a retry topic of a connector has ever had a record, or may have.
func (s *Session) hasRedrivenRecords(ctx context.Context, name string) bool {
	topics, _ := s.retryTopics(ctx, name) // their deletion reports the error

	for _, topic := range topics {
		ends, err := s.client.Load().Offsets(ctx, topic.Name, client.End())
		if err != nil {
			return true
		}

		for _, end := range ends {
			if end > 0 {
				return true
			}
		}
	}
	return false
}

func (s *Session) deleteRetryTopics(ctx context.Context, name string) (deleted []string, err error) {
	topics, err := s.retryTopics(ctx, name)
	if err != nil {
		return nil, err
	}

	for _, topic := range topics {
		err := s.admin().Delete(ctx, topic.Name)
		if err == nil {
			deleted = append(deleted, "topic "+topic.Name)
		} else if !errors.Is(err, client.ErrUnknownTopic) {
			return deleted, err
		}
	}
	return deleted, nil
}
