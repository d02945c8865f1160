package mirror

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/schemacopy"
)

// Plan is what a run would do.
type Plan struct {
	SourceCluster string   `json:"source_cluster"`
	TargetCluster string   `json:"target_cluster"`
	Topics        []*Topic `json:"topics"`
	// Groups have offsets in those topics.
	Groups []string `json:"groups"`
	// Access is nil unless ACLs were asked for.
	Access *Access `json:"access,omitempty"`
	// Schemas is nil if there are none.
	Schemas *schemacopy.Plan `json:"schemas,omitempty"`
}

// Plan writes nothing. It fails if no topic can be copied.
func (m *Mirror) Plan(ctx context.Context) (*Plan, error) {
	s, err := m.firstSurvey(ctx)
	if err != nil {
		return nil, err
	}
	s.checkRights()
	forEach(s.in(Missing), func(t *Topic) { t.stop(asError(m.create(ctx, s.sourceOf(t), t, true))) })
	if err := s.whyNothingToCopy(); err != nil {
		return nil, err
	}
	if err := m.checkGroupsVisible(ctx); err != nil {
		return nil, err
	}
	// One partition or coordinator that is away must not keep a standby's mirror from starting.
	topics := s.in(Missing, Copy)
	groups, err := m.sourceGroups(ctx, topics)
	if err = cmp.Or(m.measure(ctx, topics), err); err != nil {
		m.notef("the plan's figures are incomplete: %s", asError(err).Line())
	}
	p := &Plan{SourceCluster: s.source.id, TargetCluster: s.target.id, Topics: s.topics, Groups: append([]string{}, sortedKeys(groups)...)}
	for _, text := range m.groups.unused(p.Groups) {
		m.notef(noSuchGroup, text)
	}
	if m.config.ACLs {
		if p.Access, err = m.planAccess(ctx, s); err != nil {
			return nil, err
		}
		m.listUsers(ctx, p.Access)
	}
	return p, cmp.Or(m.planMirroredSchemas(ctx, p), ctx.Err())
}

// RemovesRecords reports whether a copy is to keep less than it does, as when the user has
// forgotten the -c of the last run.
func (p *Plan) RemovesRecords() bool {
	return slices.ContainsFunc(p.Topics, func(t *Topic) bool { return slices.ContainsFunc(t.Changes, Change.removesRecords) })
}

func (c Change) removesRecords() bool {
	return c.To != nil && rules.RemovesRecords(c.Key, c.From, *c.To)
}

func (s *survey) whyNothingToCopy() error {
	if len(s.in(Missing, Copy)) > 0 {
		return nil
	}
	if stopped := s.in(Stopped); len(stopped) > 0 {
		cause := slices.IndexFunc(stopped, func(t *Topic) bool { return !t.isSchedule() }) // a schedule stops with its topic
		return stopped[max(cause, 0)].Problem
	}
	return problem("nothing to copy: the target already has %s, promoted or created there", some(namesOf(s.topics))).
		advise("the mirror writes only to topics that it has created; to copy one of these, delete it on the target first")
}

// checkRights stops the copies that the mirror may not write or promote.
func (s *survey) checkRights() {
	for _, t := range s.in(Copy) {
		t.stop(t.target.lacks(Target, t.Name, kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationAlter,
			kmsg.ACLOperationDelete, kmsg.ACLOperationAlterConfigs))
	}
}

func forEach[T any](items []T, f func(T)) {
	var g errgroup.Group
	g.SetLimit(parallel)
	for _, item := range items {
		g.Go(func() error { f(item); return nil })
	}
	_ = g.Wait() // no function fails
}

// sourceOf returns the millrace.import.source for a topic's copy.
func (s *survey) sourceOf(t *Topic) string { return s.source.id + "/" + idText(t.source.id) }

// create creates a copy, or only asks whether the target would.
func (m *Mirror) create(ctx context.Context, source string, t *Topic, validate bool) error {
	settings := map[string]*string{protocol.ImportSourceKey: &source}
	for key, value := range t.Settings {
		settings[key] = &value
	}
	send := m.target.kadm().CreateTopics
	if validate {
		send = m.target.kadm().ValidateCreateTopics
	}
	return m.target.do(ctx, "create topic "+t.Name, func(ctx context.Context) error {
		responses, err := send(ctx, t.Partitions, int16(cmp.Or(m.config.Replicas, -1)), settings, t.Name)
		r := responses[t.Name]
		if err != nil || r.Err != nil && !errors.Is(r.Err, kerr.TopicAlreadyExists) { // the next survey tells whose that is
			return cmp.Or(err, rejection(r.Err, r.ErrMessage))
		}
		// The right to create a topic does not include seeing it, and a listing would just omit it.
		_, err = m.target.kadm().DescribeTopicConfigs(ctx, t.Name)
		return err
	})
}

// grow gives a copy the partitions that were added on the source.
func (m *Mirror) grow(ctx context.Context, t *Topic) error {
	if t.target.partitions == t.Partitions {
		return nil
	}
	return m.target.do(ctx, "add partitions to topic "+t.Name, func(ctx context.Context) error {
		responses, err := m.target.kadm().UpdatePartitions(ctx, int(t.Partitions), t.Name)
		r := responses[t.Name]
		if err = cmp.Or(err, rejection(r.Err, r.ErrMessage)); err != nil {
			now, _ := m.target.list(ctx, m.selects) // another mirror may have been first
			if there := now.topics[t.Name]; there == nil || there.partitions < t.Partitions {
				return err
			}
		}
		t.target.partitions = t.Partitions
		return nil
	})
}

// update gives a copy its partitions and settings.
func (m *Mirror) update(ctx context.Context, t *Topic) error {
	if err := m.grow(ctx, t); err != nil || len(t.Changes) == 0 {
		return err
	}
	changes := map[string]*string{}
	for _, c := range t.Changes {
		changes[c.Key] = c.To
	}
	if err := m.target.alter(ctx, t.Name, changes); err != nil {
		return err
	}
	m.notef("topic %s: changed %s", t.Name, some(sortedKeys(changes)))
	return nil
}
