package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/tools/copier"
	"github.com/millrace/millrace/internal/tools/transfer"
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
	// CopyOf is the target's millrace.import.source, without journalSuffix.
	CopyOf string `json:"copy_of,omitempty"`
	transfer.CopySettings
	Changes []transfer.Change `json:"changes,omitempty"`
	// Replicas is set in a plan.
	Replicas int `json:"replicas,omitempty"`
	// Remarks name a copy's extra partitions, and in a plan also what it lacks, beyond Skipped.
	Remarks []string `json:"remarks,omitempty"`
	// Problem is why it is Stopped.
	Problem *transfer.Error `json:"problem,omitempty"`

	source, target *transfer.Listed // nil where it does not exist
	applied        bool             // a promotion has made the Changes
	staysPaused    bool             // a promotion pauses this schedule
}

func (t *Topic) stop(fault *transfer.Error) {
	if fault != nil {
		t.State, t.Problem = Stopped, fault
	}
}

// shared is the number of partitions that both sides have.
func (t *Topic) shared() int32 {
	if t.source == nil || t.target == nil {
		return 0
	}
	return min(t.source.Partitions, t.target.Partitions)
}

func (t *Topic) compacted() bool {
	return t.source.HasPolicy("compact") || t.target.HasPolicy("compact")
}

// onlyCompacted reports whether nothing but compaction removes records, on both sides.
func (t *Topic) onlyCompacted() bool {
	return t.source.Values[protocol.CleanupPolicyKey] == "compact" && t.target.Values[protocol.CleanupPolicyKey] == "compact"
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
	source, target transfer.Listing
	topics         []*Topic // by name
}

func (s *survey) in(states ...State) []*Topic {
	return slices.DeleteFunc(slices.Clone(s.topics), func(t *Topic) bool { return !slices.Contains(states, t.State) })
}

// copies returns the topics for the copier. Where only compaction moves the source's start, the copy
// always follows it: what lies below was overwritten or deleted.
func (s *survey) copies(followStart bool) (all []copier.Topic) {
	for _, t := range s.in(Copy) {
		all = append(all, copier.Topic{Name: t.Name, ID: t.source.ID, Source: importKey(t.target), Partitions: t.shared(),
			FollowStart: followStart || t.onlyCompacted(), After: t.deliversTo()})
	}
	return all
}

const aboutSides = "--from or --from-profile names the cluster to read, and -b or -P the one to write to"

// survey reads the selected topics of both sides, and classifies them.
func (m *Mirror) survey(ctx context.Context) (*survey, error) {
	target, err := m.target.Describe(ctx, m.selection.Selects)
	if err != nil {
		return nil, err
	}
	source, err := m.source.Describe(ctx, m.selection.Selects)
	if err != nil {
		return nil, err
	}
	if source.ID == target.ID {
		return nil, transfer.Problemf("the source and the target are the same cluster, %s", source.ID).Advise(aboutSides)
	}

	s := &survey{source: source, target: target}
	defaultRetention := transfer.DefaultRetention{Target: m.target}
	for _, name := range s.names() {
		t := &Topic{Name: name, source: source.Topics[name], target: target.Topics[name]}
		t.Partitions = cmp.Or(t.source, t.target).Partitions
		targetRetention := defaultRetention.For(ctx, name, t.source, t.target)
		t.stop(s.classify(t, m.config.Settings, targetRetention))
		s.topics = append(s.topics, t)
	}
	s.stopLoneSchedules(m.selection.Selects)
	return s, nil
}

// names returns the source's topics, and the target's copies of those that it no longer has.
func (s *survey) names() []string {
	all := maps.Clone(s.source.Topics)
	for name, t := range s.target.Topics {
		cluster, _ := t.Origin()
		if cluster == s.source.ID {
			all[name] = t
		}
	}
	return sortedKeys(all)
}

// keepOrCopyAgain is the remedy for a copy that can no longer become equal to its source.
func keepOrCopyAgain(topic string) string {
	return "delete the target's topic to copy it again, or keep what it has with: millrace mirror promote --accept-data-loss --topics " + topic
}

// classify sets the state and the settings of a topic, or returns why it is stopped.
func (s *survey) classify(t *Topic, overrides, targetRetention map[string]string) *transfer.Error {
	t.State = Missing
	if t.target != nil {
		t.State = Copy
		t.CopyOf = copiedFrom(t.target)

		// Kafka gives its topics IDs during an upgrade, so one that was absent contradicts none.
		switch cluster, id := t.target.Origin(); {
		case t.target.Fault != nil:
			return t.target.Fault
		case t.CopyOf == "":
			t.State = Writable
			return nil
		case rules.IsBeingRestored(t.target.Values):
			return transfer.UnfinishedRestore(t.Name).Advise("delete the target's topic to copy it, or leave it out with --exclude")
		case cluster != s.source.ID:
			return transfer.Problemf("the target's topic %s is a copy from cluster %s, and the source is %s", t.Name, cluster, s.source.ID).
				Advise("check the source's address, or leave the topic out with --exclude")
		case t.source == nil:
			return transfer.Problemf("topic %s was deleted on the source, or the mirror's user may no longer describe it", t.Name).Advise(keepOrCopyAgain(t.Name))
		case id != transfer.IDText(t.source.ID) && id != transfer.IDText([16]byte{}) && t.source.ID != [16]byte{}:
			return transfer.Problemf("topic %s was deleted and created again on the source", t.Name).Advise(keepOrCopyAgain(t.Name))
		case t.source.Is(protocol.KeyedKey) && !t.target.Is(protocol.KeyedKey):
			return transfer.Problemf("topic %s is keyed only on the source, as after a copy by an older release", t.Name).Advise(keepOrCopyAgain(t.Name))
		}
	}

	t.CopySettings = transfer.ChooseSettings(t.source, overrides, targetRetention)
	fault := cmp.Or(t.source.Lacks(transfer.Source, t.Name, kmsg.ACLOperationRead), t.source.Fault)
	if fault == nil && t.State == Copy {
		t.Changes = t.CopySettings.Compare(t.source, t.target)
		t.Remarks = extraPartitionsRemark(t.source.Partitions, t.target.Partitions)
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
	for _, name := range sortedKeys(s.source.Topics) {
		if cluster, _ := s.source.Topics[name].Origin(); cluster == s.target.ID {
			return nil, transfer.Problemf("the source and the target are swapped: the source's topic %s is a copy of the target's", name).
				Advise(aboutSides + "; to copy a topic back, promote it first")
		}
	}
	for _, text := range m.selection.Topics.Unused(namesOf(s.topics)) {
		if len(s.topics) == 0 || isName(text) {
			return nil, transfer.Problemf("the source has no topic to copy that matches %q", text).
				Advise("check the name, and that the mirror's user may describe it; " + transfer.AboutPatterns)
		}
		m.notef("no topic of the source matches %q", text)
	}
	if len(s.topics) == 0 {
		return nil, transfer.Problemf("the source has no topic to copy, or the mirror's user may describe none").Advise(aboutSides + "; " + transfer.Source.Rights())
	}
	m.source.NoteUnusedExcludes(ctx, m.selection, m.config.Note)
	return s, m.journal.load(ctx)
}

// isName reports whether a pattern can match only one name.
func isName(pattern string) bool { return !rules.HasWildcard(pattern) }

// checkTarget rejects a target that would take an import for an ordinary write.
func (m *Mirror) checkTarget(ctx context.Context) error {
	if m.config.Source == nil {
		return m.target.CheckTakesImports(ctx, transfer.NameATarget)
	}
	return m.target.CheckTakesImports(ctx, "are the two swapped? "+aboutSides)
}

// measure sets the Lag of the topics.
func (m *Mirror) measure(ctx context.Context, topics []*Topic) error {
	ends, err := m.target.Offsets(ctx, ops.HighWatermark, partitionsOf(topics, (*Topic).shared)...)
	if err != nil {
		return err
	}
	spans, err := m.source.Spans(ctx, partitionsOf(topics, (*Topic).all)...)
	lags := map[string]int64{}
	for p, s := range spans {
		lags[p.Topic] += max(s.End-max(s.Start, ends[p]), 0)
	}
	for _, t := range topics {
		t.Lag = lags[t.Name]
	}
	return err
}
