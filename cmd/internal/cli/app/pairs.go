package app

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
)

// Pairs is the value of a repeatable flag key=value. One text may hold several; see splitPairs.
type Pairs struct {
	Keys   []string // in the order given
	Values map[string]string

	lenient bool // a key may be given twice; see prepareCompletion
}

// beginsWithKey matches a pair whose key has several words, as all of Kafka's but two have. It does
// not ask whether the key exists, so that a misspelled one is reported.
var beginsWithKey = regexp.MustCompile(`^\s*(\pL[\w.-]*[._-]\pL\w*|listeners|preallocate)\s*=`)

// splitPairs splits a text at the commas between its pairs. The value of a key ends only before
// another key, so cleanup.policy=compact,delete and super.users=User:CN=a,O=b are one pair each.
func splitPairs(text string) (all []string) {
	for part := range strings.SplitSeq(text, ",") {
		last := len(all) - 1
		if last < 0 || beginsWithKey.MatchString(part) || strings.Contains(part, "=") && !beginsWithKey.MatchString(all[last]) {
			all = append(all, part)
		} else {
			all[last] += "," + part
		}
	}
	return all
}

// Set adds the pairs in text. A key given twice is an error: one of the values would
// silently have no effect.
func (p *Pairs) Set(text string) error {
	if p.Values == nil {
		p.Values = map[string]string{}
	}
	for _, part := range splitPairs(text) {
		key, value, ok := strings.Cut(part, "=")
		if !ok {
			return fmt.Errorf("%q is not key=value", text)
		}
		if key = strings.TrimSpace(key); key == "" {
			return fmt.Errorf("%q has no key before '='", part)
		}
		if _, given := p.Values[key]; given && !p.lenient {
			return fmt.Errorf("%q is given twice", key)
		}
		p.Keys = append(p.Keys, key)
		p.Values[key] = value
	}
	return nil
}

// add sets a key unless a stronger source has done so, and reports whether it did.
func (p *Pairs) add(key, value string) bool {
	if _, given := p.Values[key]; given {
		return false
	}
	if p.Values == nil {
		p.Values = map[string]string{}
	}
	p.Keys = append(p.Keys, key)
	p.Values[key] = value
	return true
}

// UnitsHelp is for the help of commands that call [Pairs.ApplyUnits].
const UnitsHelp = `A key of time takes a unit, as in 36h or 7d, and so does one of size: 1GB is 1000 MB, and 1GiB
is 1024 MiB. A plain number is in the unit that the key names.`

// ApplyUnits turns values such as 7d and 1GB into the numbers that brokers take. Its error has the
// name and exit code that a broker's refusal of the value would have.
func (p *Pairs) ApplyUnits() error {
	var faults []error
	for _, key := range p.Keys {
		plain, err := configs.Plain(key, p.Values[key])
		p.Values[key], faults = plain, append(faults, err)
	}
	if err := errors.Join(faults...); err != nil {
		return Advise(err, "write times and sizes like this: retention.ms=7d, retention.bytes=1GB").Named(kerr.InvalidConfig.Message)
	}
	return nil
}

// String is the flag's default as help shows it.
func (p *Pairs) String() string { return "" }

// Type is the flag's type as help shows it.
func (p *Pairs) Type() string { return "key=value" }
