package transfer

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/internal/rules/derived"
)

// Patterns select names. They are not those of path.Match, whose * stops at a group name's slash.
type Patterns map[string]*regexp.Regexp

// AboutPatterns is the remedy for a pattern that matches nothing.
const AboutPatterns = "in a pattern, * is any text and ? one character; it is no regular expression"

var topicPattern = regexp.MustCompile(`^[\w.*?-]+$`)

// CheckPatterns rejects a pattern that no topic's name could match.
func CheckPatterns(ofTopics []string) error {
	for _, text := range ofTopics {
		if !topicPattern.MatchString(text) {
			return fmt.Errorf("%q can match no topic: %s", text, AboutPatterns)
		}
	}
	return nil
}

func compile(texts []string) Patterns {
	all := Patterns{}
	for _, text := range texts {
		all[text] = rules.Wildcard(text)
	}
	return all
}

// Match reports whether one of the patterns matches a name.
func (ps Patterns) Match(name string) bool { return ps.matchWithPrefix(name, "") }

// matchWithPrefix reports whether one of the patterns that begin with prefix matches a name.
func (ps Patterns) matchWithPrefix(name, prefix string) bool {
	for text, p := range ps {
		if strings.HasPrefix(text, prefix) && p.MatchString(name) {
			return true
		}
	}
	return false
}

// Unused returns the patterns that match none of the names.
func (ps Patterns) Unused(names []string) []string {
	return slices.DeleteFunc(sortedKeys(ps), func(text string) bool { return slices.ContainsFunc(names, ps[text].MatchString) })
}

// JournalTopic is where a mirror keeps its state on its target. It is never selected.
const JournalTopic = protocol.MirrorTopic

// Selection is the user's --topics, --exclude and --groups. Empty Topics and Groups select all.
type Selection struct {
	Topics, Exclude, Groups Patterns
}

// NewSelection compiles patterns with * and ?.
func NewSelection(topics, exclude, groups []string) Selection {
	return Selection{Topics: compile(topics), Exclude: compile(exclude), Groups: compile(groups)}
}

// Selects reports whether a topic is to be copied. A schedule comes with its topic.
func (s Selection) Selects(topic string) bool {
	owner, _ := protocol.ScheduleTarget(topic)
	return s.Matches(topic) || s.Matches(owner) && !s.Exclude.Match(topic)
}

// Matches reports whether the patterns choose a topic by its own name. Names with two underscores
// belong to a cluster or its vendor, so * alone does not match them.
func (s Selection) Matches(topic string) bool {
	switch {
	case s.Exclude.Match(topic), topic == JournalTopic:
		return false
	case strings.HasPrefix(topic, "__"):
		return s.Topics.matchWithPrefix(topic, "__")
	}
	return len(s.Topics) == 0 || s.Topics.Match(topic)
}

// MirrorGroupPrefix begins the name of the group in which a mirror has its position on the source.
const MirrorGroupPrefix = protocol.MirrorGroupPrefix

// SelectsGroup reports whether a group's offsets are to be copied.
func (s Selection) SelectsGroup(name string) bool {
	if strings.HasPrefix(name, MirrorGroupPrefix) {
		// It says how far another cluster has copied this one, which means nothing elsewhere.
		return false
	}
	return len(s.Groups) == 0 || s.Groups.Match(name)
}

// NoteUnusedExcludes tells the user of each --exclude that matches none of the cluster's topics.
func (c *Cluster) NoteUnusedExcludes(ctx context.Context, s Selection, note func(string)) {
	if len(s.Exclude) == 0 {
		return
	}
	excluded, err := c.List(ctx, s.Exclude.Match)
	if err != nil {
		// The note is only advice, and the command's next request meets the same error.
		return
	}

	for _, text := range s.Exclude.Unused(sortedKeys(excluded.Topics)) {
		note(fmt.Sprintf("--exclude %q matches no topic of the source", text))
	}
}

// NoteOmittedDerived tells the user of the topics that --topics leaves out, although their names are derived
// from selected ones, as dlq.shop.q is from shop.q.
func (c *Cluster) NoteOmittedDerived(ctx context.Context, s Selection, note func(string)) {
	if len(s.Topics) == 0 {
		return
	}
	omitted, err := c.List(ctx, s.omitsDerived)
	if err != nil || len(omitted.Topics) == 0 {
		// The note is only advice, and the command's next request meets the same error.
		return
	}

	note(fmt.Sprintf("--topics leaves out dead letters, retries or connector state that belong to the selection: %s; "+
		"add them to --topics, or to --exclude", Some(sortedKeys(omitted.Topics))))
}

// omitsDerived reports whether a topic is neither selected nor excluded, but derived from a selected name.
func (s Selection) omitsDerived(topic string) bool {
	// A schedule comes with its topic, so it is enough to name that.
	_, isSchedule := protocol.ScheduleTarget(topic)
	if isSchedule || s.Selects(topic) || s.Exclude.Match(topic) {
		return false
	}

	return derived.AnySource(kmsg.ACLResourceTypeTopic, topic, func(source derived.Source) bool {
		if source.Type == kmsg.ACLResourceTypeGroup {
			return s.Groups.Match(source.Name)
		}
		return s.Matches(source.Name)
	})
}
