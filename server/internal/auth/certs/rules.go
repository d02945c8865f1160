package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/protocol/principals"
)

// Rules is a value of ssl.principal.mapping.rules, which turns subjects into the names of users.
type Rules []rule

// rule is DEFAULT if whole is nil.
type rule struct {
	whole    *regexp.Regexp // the pattern, anchored: it says whether the rule applies
	pattern  *regexp.Regexp
	template string // the replacement, as package regexp spells it
	letters  string // L, U or ""
}

var (
	// nextRule matches the first rule of a list, with its comma.
	nextRule = regexp.MustCompile(`^(?:DEFAULT|RULE:((?:\\.|[^\\/])+)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,|$)`)
	// special matches what is not literal in a replacement of Java.
	special = regexp.MustCompile(`\\.|\$(?:\d+|\{\w+\})?`)
)

// ParseRules parses a list of DEFAULT and RULE:pattern/replacement/ with an optional L or U.
func ParseRules(text string) (Rules, error) {
	var rules Rules
	for {
		if text = strings.TrimLeft(text, ", \t\r\n"); text == "" {
			break
		}
		match := nextRule.FindStringSubmatch(text)
		if match == nil {
			return nil, fmt.Errorf("rule %d, at %.60q, is neither DEFAULT nor RULE:pattern/replacement/ with an optional L or U", len(rules)+1, text)
		}
		r, err := newRule(match[1], match[2], match[3])
		if err != nil {
			return nil, fmt.Errorf("rule %d: %w", len(rules)+1, err)
		}
		rules, text = append(rules, r), text[len(match[0]):]
	}
	if len(rules) == 0 {
		return nil, errors.New("there is no rule: say DEFAULT to keep subjects as they are")
	}
	return rules, nil
}

func newRule(pattern, replacement, letters string) (r rule, err error) {
	if pattern == "" {
		return rule{}, nil
	}
	if r.pattern, err = regexp.Compile(pattern); err == nil {
		r.whole, err = regexp.Compile(`\A(?:` + pattern + `)\z`)
	}
	if err != nil {
		return r, fmt.Errorf("%w: use the syntax of RE2, which has no lookaround and no backreferences", err)
	}
	r.letters = letters
	r.template = special.ReplaceAllStringFunc(replacement, func(token string) string {
		translated, ok := r.translate(token)
		if !ok {
			err = fmt.Errorf(`%s in the replacement names no group of the pattern: write \$ for a dollar sign`, token)
		}
		return translated
	})
	return r, err
}

// translate spells a special part of a replacement for package regexp.
func (r rule) translate(token string) (_ string, ok bool) {
	if literal, escaped := strings.CutPrefix(token, `\`); escaped {
		return strings.ReplaceAll(literal, "$", "$$"), true
	}
	if name, named := strings.CutPrefix(token, "${"); named {
		return token, r.pattern.SubexpIndex(strings.TrimSuffix(name, "}")) >= 0
	}
	for end := len(token); end > 1; end-- { // Java takes as many digits as still name a group
		if n, err := strconv.Atoi(token[1:end]); err == nil && n <= r.pattern.NumSubexp() {
			return fmt.Sprintf("${%d}%s", n, token[end:]), true
		}
	}
	return "$" + token, len(token) > 1 && r.pattern.NumSubexp() > 0 // Kafka keeps such a one as it is
}

// Principal returns who the holder of a certificate is, such as "User:CN=alice,O=Example".
func (rules Rules) Principal(c *x509.Certificate) (string, error) {
	subject, err := Subject(c)
	if err != nil {
		return "", err
	}
	for _, r := range rules {
		if r.whole != nil && !r.whole.MatchString(subject) {
			continue
		}
		if name := r.apply(subject); name != "" {
			return principals.Of(name), nil
		}
		return "", fmt.Errorf("the subject %.200q gives an empty user name: check the certificate and ssl.principal.mapping.rules", subject)
	}
	return "", fmt.Errorf("no rule of ssl.principal.mapping.rules matches the subject %.200q: add one, or end the list with DEFAULT", subject)
}

func (r rule) apply(subject string) string {
	if r.whole == nil {
		return subject
	}
	name := r.pattern.ReplaceAllString(subject, r.template)
	switch r.letters {
	case "L":
		return strings.ToLower(name)
	case "U":
		return strings.ToUpper(name)
	}
	return name
}
