package rules

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// GlobHint explains globs.
const GlobHint = "a glob matches whole names: * stands for anything, ? for one character, [a-c] for one of some"

// TopicGlobs select topics by name. Without any, they select all but the cluster's own.
type TopicGlobs []string

// SplitGlobs returns the globs of a list with commas or spaces.
func SplitGlobs(list string) []string { return strings.Fields(strings.ReplaceAll(list, ",", " ")) }

// ParseTopicGlobs checks the globs of some lists.
func ParseTopicGlobs(lists []string) (TopicGlobs, error) {
	globs := SplitGlobs(strings.Join(lists, " "))
	for _, glob := range globs {
		if _, err := path.Match(glob, ""); err != nil {
			return nil, fmt.Errorf("%.80q is no glob", glob)
		}
	}
	return globs, nil
}

// Match reports whether the globs select a topic.
func (g TopicGlobs) Match(topic string) bool {
	if len(g) == 0 {
		return globMatches("*", topic)
	}
	return slices.ContainsFunc(g, func(glob string) bool { return globMatches(glob, topic) })
}

// Select returns those of the topics that match, sorted. It fails for a glob that matches none, since
// that is more likely a mistake than meant.
func (g TopicGlobs) Select(topics []string) ([]string, error) {
	for _, glob := range g {
		if !slices.ContainsFunc(topics, TopicGlobs{glob}.Match) {
			return nil, &UnmatchedGlobError{Glob: glob}
		}
	}

	var selected []string
	for _, topic := range topics {
		if g.Match(topic) {
			selected = append(selected, topic)
		}
	}
	slices.Sort(selected)
	return selected, nil
}

// globMatches matches a name. A glob for the cluster's own topics must begin as they do.
func globMatches(glob, topic string) bool {
	if strings.HasPrefix(topic, "__") && !strings.HasPrefix(glob, "__") {
		return false
	}
	matches, _ := path.Match(glob, topic) // ParseTopicGlobs has checked the glob
	return matches
}

// UnmatchedGlobError is a glob that selects no topic.
type UnmatchedGlobError struct{ Glob string }

// Error names the glob.
func (e *UnmatchedGlobError) Error() string {
	return fmt.Sprintf("no topic that you may describe matches %.80q", e.Glob)
}
