// Package namepattern matches the regular expressions that clients send, in RE2's syntax, against
// whole names: topics in a subscription, and transactional ids in ListTransactions.
package namepattern

import (
	"fmt"
	"regexp"
	"regexp/syntax"
)

// Limits on a pattern. They bound its memory, and the time to match it against all names.
const (
	// MaxBytes is the length of the longest pattern.
	MaxBytes = 4096
	maxSize  = 2 * MaxBytes // see patternSize
)

// Pattern is a compiled pattern. Its methods may be called concurrently.
type Pattern struct {
	re   *regexp.Regexp
	size int // see patternSize
}

// Compile compiles a pattern. It returns an error if that is invalid or above the limits.
func Compile(text string) (*Pattern, error) {
	if len(text) > MaxBytes {
		return nil, fmt.Errorf("it has %d bytes, and the limit is %d", len(text), MaxBytes)
	}
	tree, err := syntax.Parse(text, syntax.Perl)
	if err != nil {
		return nil, err
	}
	size := patternSize(tree)
	if size > maxSize {
		return nil, fmt.Errorf("its repetitions expand to %d elements, and the limit is %d", size, maxSize)
	}
	re, err := regexp.Compile(text)
	if err != nil {
		return nil, err
	}
	re.Longest()
	return &Pattern{re, size}, nil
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

// Matches reports whether the pattern matches all of a name, as Kafka requires. The longest match
// tells; anchors around the text would change the meaning of an unterminated \Q.
func (p *Pattern) Matches(name string) bool {
	at := p.re.FindStringIndex(name)
	return at != nil && at[0] == 0 && at[1] == len(name)
}

// Footprint estimates the bytes that the pattern takes.
func (p *Pattern) Footprint() int { return 1<<10 + 128*p.size }
