package mirror

import (
	"cmp"
	"context"
	"encoding/base64"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/replication/metadata"
)

// State says how a topic on the target relates to the source's of the same name.
type State string

// The states of a topic.
const (
	Missing  State = "new"      // the target does not have it
	Copy     State = "copy"     // the mirror writes to it
	Stopped  State = "stopped"  // the mirror cannot copy it
	Writable State = "writable" // it was promoted, or never was a copy
)

// Topic is a selected topic.
type Topic struct {
	Name       string `json:"name"`
	State      State  `json:"state"`
	Partitions int32  `json:"partitions"`
	// Lag counts the offsets that are left to copy.
	Lag int64 `json:"lag"`
	// CopyOf is the target's millrace.import.source.
	CopyOf string `json:"copy_of,omitempty"`
	// Settings are what the copy is to have. Skipped says why it does not get the other keys.
	Settings map[string]string `json:"settings,omitempty"`
	Skipped  map[string]string `json:"skipped_settings,omitempty"`
	Changes  []Change          `json:"changes,omitempty"`
	// Problem is why it is Stopped.
	Problem *Error `json:"problem,omitempty"`

	source, target *listed // nil where it does not exist
}

func (t *Topic) stop(fault *Error) {
	if fault != nil {
		t.State, t.Problem = Stopped, fault
	}
}

// shared is the number of partitions that both sides have.
func (t *Topic) shared() int32 {
	if t.source == nil || t.target == nil {
		return 0
	}
	return min(t.source.partitions, t.target.partitions)
}

func (t *Topic) compacted() bool {
	return t.source.hasPolicy("compact") || t.target.hasPolicy("compact")
}

// onlyCompacted reports whether nothing but compaction removes records, on both sides.
func (t *Topic) onlyCompacted() bool {
	return t.source.values[protocol.CleanupPolicyKey] == "compact" && t.target.values[protocol.CleanupPolicyKey] == "compact"
}

func (t *Topic) all() int32 { return t.Partitions }

// partitionsOf returns the first so many partitions of each topic.
func partitionsOf(topics []*Topic, count func(*Topic) int32) (all []partition) {
	for _, t := range topics {
		for i := range count(t) {
			all = append(all, partition{Topic: t.Name, Index: i})
		}
	}
	return all
}

func namesOf(topics []*Topic) (names []string) {
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return names
}

// survey is the selected topics of both sides at one time.
type survey struct {
	source, target listing
	topics         []*Topic // by name
}

func (s *survey) in(states ...State) []*Topic {
	return slices.DeleteFunc(slices.Clone(s.topics), func(t *Topic) bool { return !slices.Contains(states, t.State) })
}

// copies returns the topics for the copier. Where only compaction moves the source's start, the copy
// always follows it: what lies below was overwritten or deleted.
func (s *survey) copies(followStart bool) (all []copier.Topic) {
	for _, t := range s.in(Copy) {
		all = append(all, copier.Topic{Name: t.Name, ID: t.source.id, Source: t.CopyOf, Partitions: t.shared(),
			FollowStart: followStart || t.onlyCompacted(), After: t.deliversTo()})
	}
	return all
}

func idText(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

const aboutSides = "--from or --from-profile names the cluster to read, and -b or -P the one to write to"

func (m *Mirror) survey(ctx context.Context) (s *survey, err error) {
	s = &survey{}
	if s.target, err = m.target.describe(ctx, m.selects); err != nil {
		return nil, err
	}
	if s.source, err = m.source.describe(ctx, m.selects); err != nil {
		return nil, err
	}
	if s.source.id == s.target.id {
		return nil, problem("the source and the target are the same cluster, %s", s.source.id).advise(aboutSides)
	}
	names := maps.Clone(s.source.topics)
	for name, t := range s.target.topics {
		if cluster, _ := t.origin(); cluster == s.source.id {
			names[name] = t
		}
	}
	for _, name := range sortedKeys(names) {
		t := &Topic{Name: name, source: s.source.topics[name], target: s.target.topics[name]}
		t.Partitions = cmp.Or(t.source, t.target).partitions
		t.stop(s.classify(t, m.config.Settings))
		s.topics = append(s.topics, t)
	}
	s.stopLoneSchedules(m.selects)
	return s, nil
}

// keepOrCopyAgain is the remedy for a copy that can no longer become equal to its source.
func keepOrCopyAgain(topic string) string {
	return "delete the target's topic to copy it again, or keep what it has with: millrace mirror promote --accept-data-loss --topics " + topic
}

// classify sets the state and the settings of a topic, or returns why it is stopped.
func (s *survey) classify(t *Topic, overrides map[string]string) *Error {
	if t.State = Missing; t.target != nil {
		t.State, t.CopyOf = Copy, t.target.values[protocol.ImportSourceKey]
		// Kafka gives its topics IDs during an upgrade, so one that was absent contradicts none.
		switch cluster, id := t.target.origin(); {
		case t.target.fault != nil:
			return t.target.fault
		case t.CopyOf == "":
			t.State = Writable
			return nil
		case rules.IsBeingRestored(t.target.values):
			return unfinishedRestore(t.Name).advise("delete the target's topic to copy it, or leave it out with --exclude")
		case cluster != s.source.id:
			return problem("the target's topic %s is a copy from cluster %s, and the source is %s", t.Name, cluster, s.source.id).
				advise("check the source's address, or leave the topic out with --exclude")
		case t.source == nil:
			return problem("topic %s was deleted on the source, or the mirror's user may no longer describe it", t.Name).advise(keepOrCopyAgain(t.Name))
		case id != idText(t.source.id) && id != idText([16]byte{}) && t.source.id != [16]byte{}:
			return problem("topic %s was deleted and created again on the source", t.Name).advise(keepOrCopyAgain(t.Name))
		case t.source.is(protocol.KeyedKey) && !t.target.is(protocol.KeyedKey):
			return problem("topic %s is keyed only on the source, as after a copy by an older release", t.Name).advise(keepOrCopyAgain(t.Name))
		case t.source.partitions < t.target.partitions:
			return problem("topic %s has %d partitions on the target, and only %d on the source", t.Name, t.target.partitions, t.source.partitions).
				advise(keepOrCopyAgain(t.Name))
		}
	}
	fault := cmp.Or(t.source.lacks(Source, t.Name, kmsg.ACLOperationRead), t.source.fault, t.chooseSettings(overrides))
	if fault == nil && t.State == Copy {
		t.Changes = t.changes()
	}
	return fault
}

// firstSurvey is a survey that also rejects clusters and selections that the user cannot have meant.
func (m *Mirror) firstSurvey(ctx context.Context) (*survey, error) {
	if err := m.checkTarget(ctx); err != nil {
		return nil, err
	}
	s, err := m.survey(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range sortedKeys(s.source.topics) {
		if cluster, _ := s.source.topics[name].origin(); cluster == s.target.id {
			return nil, problem("the source and the target are swapped: the source's topic %s is a copy of the target's", name).
				advise(aboutSides + "; to copy a topic back, promote it first")
		}
	}
	for _, text := range m.topics.unused(namesOf(s.topics)) {
		if len(s.topics) == 0 || isName(text) {
			return nil, problem("the source has no topic to copy that matches %q", text).
				advise("check the name, and that the mirror's user may describe it; " + aboutPatterns)
		}
		m.notef("no topic of the source matches %q", text)
	}
	if len(s.topics) == 0 {
		return nil, problem("the source has no topic to copy, or the mirror's user may describe none").advise(aboutSides + "; " + rights[Source])
	}
	m.noteUnusedExcludes(ctx)
	return s, nil
}

func (m *Mirror) noteUnusedExcludes(ctx context.Context) {
	if len(m.exclude) == 0 {
		return
	}
	if excluded, err := m.source.list(ctx, func(topic string) bool { return m.exclude.match(topic, "") }); err == nil {
		for _, text := range m.exclude.unused(sortedKeys(excluded.topics)) {
			m.notef("--exclude %q matches no topic of the source", text)
		}
	}
}

// checkTarget rejects a target that would take an import for an ordinary write.
func (m *Mirror) checkTarget(ctx context.Context) error {
	response, err := m.target.versions(ctx)
	if err != nil {
		return err
	}
	for _, f := range response.FinalizedFeatures {
		if f.Name != protocol.LevelFeature {
			continue
		}
		if metadata.Level(f.MaxVersionLevel) >= metadata.ImportLevel {
			return nil
		}
		return problem("the target is at cluster level %d, and a copy needs level %d", f.MaxVersionLevel, metadata.ImportLevel).
			advise("upgrade the target and finalize that; see: millrace cluster upgrade status")
	}
	fault := problem("the target is not Millrace, or a release that cannot take copies")
	if m.config.Source == nil {
		return fault.advise("name a Millrace cluster with -b or -P")
	}
	return fault.advise("are the two swapped? " + aboutSides)
}

// measure sets the Lag of the topics.
func (m *Mirror) measure(ctx context.Context, topics []*Topic) error {
	ends, err := m.target.offsets(ctx, highWatermark, partitionsOf(topics, (*Topic).shared)...)
	if err != nil {
		return err
	}
	spans, err := m.source.spans(ctx, partitionsOf(topics, (*Topic).all)...)
	lags := map[string]int64{}
	for p, s := range spans {
		lags[p.Topic] += max(s.end-max(s.start, ends[p]), 0)
	}
	for _, t := range topics {
		t.Lag = lags[t.Name]
	}
	return err
}
