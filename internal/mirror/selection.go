package mirror

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// patterns select names. They are not those of path.Match, whose * stops at a group name's slash.
type patterns map[string]*regexp.Regexp

const aboutPatterns = "in a pattern, * is any text and ? one character; it is no regular expression"

const noSuchGroup = "no group of the source that reads these topics matches %q"

func isName(pattern string) bool { return !strings.ContainsAny(pattern, "*?") }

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
	all, wildcards := patterns{}, strings.NewReplacer(`\*`, ".*", `\?`, ".")
	for _, text := range texts {
		all[text] = regexp.MustCompile("(?s)^" + wildcards.Replace(regexp.QuoteMeta(strings.ToValidUTF8(text, "?"))) + "$")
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

// selects reports whether a topic is to be copied. Names with two underscores belong to a cluster or
// its vendor, so * alone does not select them.
func (m *Mirror) selects(topic string) bool {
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
