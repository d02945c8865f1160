package jsonschema

import (
	"errors"
	"math"
	"regexp"
	"regexp/syntax"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

func TestPatterns(t *testing.T) {
	as := func(n int) string { return strings.Repeat("a", n) }
	for _, tc := range []struct {
		source          string
		matches, misses []string
	}{
		{`^(?!-)`, []string{"1", ""}, []string{"-1"}},
		{`^(?!^[-+.]*$)[+-]?0*\d*\.?\d*$`, []string{"-1.5", ".5"}, []string{"", "-", "+.", "1x"}},
		{`^(?=.*\d)(?=.*[A-Z]).{4,}$`, []string{"é1Bc"}, []string{"ab1c", "A1b"}},
		{`(?<=ab)c(?<!xabc)`, []string{"abc", "yabcd"}, []string{"bac", "xabc"}},
		{`^(?:(?!--).)*$`, []string{"a-b-"}, []string{"a--b"}},
		{`a(?=b(?!cd)\w)`, []string{"abce"}, []string{"abcd", "ab"}},
		{`(?i)^(?!null$)\w+\b`, []string{"nulls"}, []string{"NULL"}},
		{`^\(?id\S+$`, []string{"(id7"}, []string{"id 7"}},
		{`^.(?i:a).$`, []string{"\rA\r"}, []string{"\nAb"}},
		{`^.{1,1024}$`, []string{"a", as(1024)}, []string{"", as(1025)}},
		{`^(?<part>[a)]{1,63}\.){2,40}$`, []string{"a.)."}, []string{"a.", as(64) + ".a."}},
		{`^ba{1001,}?$`, []string{"b" + as(1001), "b" + as(1500)}, []string{"b" + as(1000)}},
		{`^[\u0020-\uD7FF\uD800\uDC00-\uDBFF\uDFFF]\u{41}{2}$`, []string{"😀AA"}, []string{"\tAA"}},
		{`^\p{Alnum}[\P{Digit}]\p{Script=Greek}\cJ\’[\b]\Z`, []string{"1aα\n’\b"}, []string{"11α\n’\b"}},
		{`^[(?=]{2}\(?=x{,2}$`, []string{"(?=x{,2}"}, []string{"(?=x"}},
	} {
		ps := patterns{known: map[string]*pattern{}}
		p := ps.compile(tc.source)
		if p.fault != nil {
			t.Errorf("%s: %v", tc.source, p.fault)
		}
		for _, text := range tc.matches {
			if !p.MatchString(text) {
				t.Errorf("%s misses %.20q", tc.source, text)
			}
		}
		for _, text := range tc.misses {
			if p.MatchString(text) {
				t.Errorf("%s matches %.20q", tc.source, text)
			}
		}
	}
}

func TestPatternsAreChargedForTheirSteps(t *testing.T) {
	validate := func(source, text string) error {
		s := mustParse(t, `{"pattern":`+strconv.Quote(source)+`}`)
		payload := []byte(strconv.Quote(text))
		budget := core.NewBudget()
		budget.Grant(payload)
		return s.Validate(payload, budget)
	}

	long := strings.Repeat("a", 20_000)
	for _, source := range []string{`^.{1,65535}$`, `^(?!(a+)+b)`, `^(?:[a-z]{1,999}-){0,9}a*$`} {
		if err := validate(source, long); err != nil {
			t.Errorf("%s: %v", source, err)
		}
	}
	if err := validate(`(?:a?){30000}b`, long[:200]); !errors.Is(err, core.ErrVisits) {
		t.Errorf("with 30,000 open paths: %v", err)
	}
}

// FuzzAutomatonAgreesWithRegexp checks the automaton on the patterns that both engines take, also
// within a look-ahead, for which it reads backward.
func FuzzAutomatonAgreesWithRegexp(f *testing.F) {
	for _, source := range []string{`^(a|bc)*d{2,3}$`, `\bé+\B`, `(?i)k{2,}[^a]?`, `(a*)*$`, `(?m)^a{0}.$`} {
		for _, text := range []string{"", "abcdd", "é kK\nx"} {
			f.Add(source, text)
		}
	}
	f.Fuzz(func(t *testing.T, source, text string) {
		translated, err := translate(source)
		if err != nil || !utf8.ValidString(text) || strings.Contains(source, `\Q`) {
			return
		}
		re, err := regexp.Compile(translated.plain)
		if err != nil {
			return
		}

		for _, marked := range []string{translated.marked, "(?P<" + markAhead + ">" + translated.marked + ")"} {
			tree, err := syntax.Parse(marked, syntax.Perl)
			if err != nil {
				t.Fatalf("%s as %s: %v", source, marked, err)
			}
			if got, _ := newAutomaton(tree).match([]byte(text), math.MaxInt64); got != re.MatchString(text) {
				t.Errorf("%s on %q: got %v", marked, text, got)
			}
		}
	})
}
