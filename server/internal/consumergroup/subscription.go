package consumergroup

import (
	"context"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
)

// Limits on a pattern. They bound its memory, and the time to match it against all topics.
const (
	maxPatternBytes = 4096
	maxPatternSize  = 2 * maxPatternBytes // see patternSize
)

// subscription is a set of topics, by name and by pattern. Members with equal subscriptions share
// one, so that a large group stores and resolves it once.
type subscription struct {
	names   []string // sorted
	pattern pattern
	key     string // names and pattern as the member's record has them

	members int
	matches matches
}

// pattern is a regular expression in RE2's syntax. The zero value matches nothing.
type pattern struct {
	text string
	re   *regexp.Regexp
	size int // see patternSize
}

// matches lists the topics that a pattern matched in one version of the topics.
type matches struct {
	names   []string
	version uint64
	known   bool
}

// sortedNames sorts names in place and removes repeated ones.
func sortedNames(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

func newSubscription(names []string, p pattern) *subscription {
	return &subscription{names: names, pattern: p, key: string(appendSubscription(nil, names, p.text))}
}

// footprint returns the bytes that the subscription takes.
func (s *subscription) footprint() int {
	n := 2*len(s.key) + nameBytes*(len(s.names)+len(s.matches.names))
	if s.pattern.re != nil {
		n += 1<<10 + 128*s.pattern.size
	}
	return n
}

// compilePattern compiles a member's pattern; "" is none.
func compilePattern(text string) (pattern, error) {
	if text == "" {
		return pattern{}, nil
	}
	if len(text) > maxPatternBytes {
		return pattern{}, fmt.Errorf("it has %d bytes, and the limit is %d", len(text), maxPatternBytes)
	}
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return pattern{}, err
	}
	size := patternSize(tree)
	if size > maxPatternSize {
		return pattern{}, fmt.Errorf("its repetitions expand to %d elements, and the limit is %d", size, maxPatternSize)
	}
	re, err := regexp.Compile(text)
	if err != nil {
		return pattern{}, err
	}
	re.Longest()
	return pattern{text, re, size}, nil
}

// patternSize estimates the instructions of a compiled pattern, in which x{n} takes n copies of x.
func patternSize(re *syntax.Regexp) int {
	n := len(re.Rune)
	if re.Op == syntax.OpCharClass {
		n /= 8 // its ranges are bytes, not instructions
	}
	for _, sub := range re.Sub {
		n += patternSize(sub)
	}
	if re.Op == syntax.OpRepeat {
		n *= max(re.Min, re.Max, 1)
	}
	return n + 1
}

// matchesWhole reports whether the pattern matches all of a name, as Kafka requires. The longest
// match tells; anchors around the text would change the meaning of an unterminated \Q.
func (p pattern) matchesWhole(name string) bool {
	at := p.re.FindStringIndex(name)
	return at != nil && at[0] == 0 && at[1] == len(name)
}

// match returns the matches in topics. It tries only the topics that are newer than before. If ctx
// ends, the result is incomplete.
func (p pattern) match(ctx context.Context, topics Topics, before matches) matches {
	if before.version > topics.Version() { // the metadata was recovered from an older copy
		before = matches{}
	}
	if p.re == nil || before.known && before.version == topics.Version() {
		return before
	}
	now := matches{version: topics.Version(), known: true}
	for _, name := range before.names {
		if _, exists := topics.Named(name); exists {
			now.names = append(now.names, name)
		}
	}
	for name := range topics.CreatedAfter(before.version) {
		if ctx.Err() != nil {
			break
		}
		if p.matchesWhole(name) {
			now.names = append(now.names, name)
		}
	}
	now.names = sortedNames(now.names)
	return now
}

// Subscribed returns the names of the topics that members subscribe to. known is false while a
// pattern has not been matched against the topics.
func (g *Group) Subscribed() (topics map[string]bool, known bool) {
	topics = map[string]bool{}
	for _, s := range g.subscriptions {
		if s.pattern.re != nil && !s.matches.known {
			return nil, false
		}
		for _, name := range slices.Concat(s.names, s.matches.names) {
			topics[name] = true
		}
	}
	return topics, true
}

// subscribe returns the group's copy of a subscription, and counts one more member for it.
func (g *Group) subscribe(s *subscription) *subscription {
	if shared := g.subscriptions[s.key]; shared != nil {
		s = shared
	} else {
		g.subscriptions[s.key] = s
		g.charge(s.footprint())
	}
	s.members++
	return s
}

func (g *Group) unsubscribe(s *subscription) {
	if s.members--; s.members == 0 {
		delete(g.subscriptions, s.key)
		g.charge(-s.footprint())
	}
}
