package mirror

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

// patterns select names. They are not those of path.Match, whose * stops at a group name's slash.
type patterns map[string]*regexp.Regexp

const aboutPatterns = "in a pattern, * is any text and ? one character; it is no regular expression"

const noSuchGroup = "no group of the source that reads these topics matches %q"

func isName(pattern string) bool { return !rules.HasWildcard(pattern) }

var topicPattern = regexp.MustCompile(`^[\w.*?-]+$`)

func checkPatterns(ofTopics []string) error {
	for _, text := range ofTopics {
		if !topicPattern.MatchString(text) {
			return fmt.Errorf("%q can match no topic: %s", text, aboutPatterns)
		}
	}
	return nil
}

func compile(texts []string) patterns {
	all := patterns{}
	for _, text := range texts {
		all[text] = rules.Wildcard(text)
	}
	return all
}

// match reports whether one of the patterns that begin with prefix matches a name.
func (ps patterns) match(name, prefix string) bool {
	for text, p := range ps {
		if strings.HasPrefix(text, prefix) && p.MatchString(name) {
			return true
		}
	}
	return false
}

// unused returns the patterns that match none of the names.
func (ps patterns) unused(names []string) []string {
	return slices.DeleteFunc(sortedKeys(ps), func(text string) bool { return slices.ContainsFunc(names, ps[text].MatchString) })
}

// selects reports whether a topic is to be copied. A schedule comes with its topic.
func (m *Mirror) selects(topic string) bool {
	owner, _ := protocol.ScheduleTarget(topic)
	return m.matches(topic) || m.matches(owner) && !m.exclude.match(topic, "")
}

// matches reports whether the patterns choose a topic by its own name. Names with two underscores
// belong to a cluster or its vendor, so * alone does not match them.
func (m *Mirror) matches(topic string) bool {
	switch {
	case m.exclude.match(topic, ""):
		return false
	case strings.HasPrefix(topic, "__"):
		return m.topics.match(topic, "__")
	}
	return len(m.topics) == 0 || m.topics.match(topic, "")
}

func (m *Mirror) selectsGroup(name string) bool {
	return len(m.groups) == 0 || m.groups.match(name, "")
}
