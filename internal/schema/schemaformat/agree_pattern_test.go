package schemaformat

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// dialect has the parts from which patterns and texts are generated.
type dialect struct {
	atoms, repeats, groups string // separated by white space
	characters             string
}

const (
	commonAtoms   = `a a b b é 😀 . \. - \d \D \w \W \s \S \n \x61 [ab] [^a] [a-é] [\s\S] [^\s] [^\S\n] [\Sa] [\d-] [(|] [\]a] \p{L} \P{Ll} `
	commonRepeats = `* + ? *? +? {0} {2} {1,} {0,2} {2,3}? `
)

var goDialect = dialect{commonAtoms + `[[:upper:]] \012`, commonRepeats, `( (?: (?i: (?s: (?m:`, "aaabbA1é😀 \n.-"}

func (d dialect) pattern(r *rand.Rand, depth int) string {
	term := func() string {
		if r.IntN(6) == 0 {
			return pickWord(r, `^ $ \b \B`)
		}

		atom := pickWord(r, d.atoms)
		if depth > 0 && r.IntN(3) == 0 {
			opening := pickWord(r, d.groups)
			atom = opening + d.pattern(r, depth-1) + ")"
			if strings.ContainsAny(opening, "=!") {
				// ECMAScript repeats a look-around only within a group.
				atom = "(?:" + atom + ")"
			}
		}
		return atom + pick(r, "", pickWord(r, d.repeats))
	}
	return joined(1+r.IntN(2), "|", func() string { return joined(1+r.IntN(3), "", term) })
}

// sample returns a pattern and texts to match.
func (d dialect) sample(seed uint64) (source string, texts []string) {
	r := seeded(seed)
	source = pick(r, "", "^") + "(?:" + d.pattern(r, 2) + ")" + pick(r, "", "$")
	for range 20 {
		texts = append(texts, joined(r.IntN(6), "", func() string { return string(pick(r, []rune(d.characters)...)) }))
	}
	return source, texts
}

func patternSchema(source string) Source {
	return jsonText(string(core.AppendJSON(nil, map[string]any{"pattern": source})))
}

// wantMatches requires a result for each text, from the pattern as it is and within each kind of look-around.
// Those bring in our own automaton, reading in both directions. It reports false if the pattern is unchecked.
func wantMatches(test *testing.T, source string, texts []string, want []bool) (checked bool) {
	for _, form := range []string{`@`, `(?=@)`, `(?<=@)`, `(?!(?<!@))`} {
		s := mustParse(test, patternSchema(strings.Replace(form, "@", source, 1)))
		if len(s.Unchecked()) > 0 {
			return false
		}

		for i, text := range texts {
			t := trial{test, s, core.AppendString(nil, text)}
			if err := t.validate(); (err == nil) != want[i] && !isLimit(err) {
				t.failf("got %v, want a match: %t", err, want[i])
			}
		}
	}
	return true
}

func TestPatternsAgreeWithRegexp(t *testing.T) {
	for seed := range seeds(100) {
		source, texts := goDialect.sample(seed)
		re := regexp.MustCompile(source)

		var want []bool
		for _, text := range texts {
			want = append(want, re.MatchString(text))
		}
		if !wantMatches(t, source, texts, want) && !strings.Contains(source, "(?i") {
			t.Errorf("%s is unchecked", source)
		}
	}
}

// Go reads these parts of a pattern, and classifies these characters, in another way than ECMAScript or Java.
var (
	disputedSyntax     = regexp.MustCompile(`\\Q|\[\^\]|[{,]0\d|\\[pP]\{[^}]{3}`)
	disputedCharacters = regexp.MustCompile(`[\r\v\x{feff}]|[^\PZ ]`)
)

func FuzzPatterns(f *testing.F) {
	for seed := range uint64(10) {
		source, texts := goDialect.sample(seed)
		f.Add(source, texts[0])
	}
	f.Add(`(?<!\u{61})\cJ{2,1024}(?=\ud83d\ude00)`, "\n\n😀")

	f.Fuzz(func(t *testing.T, source, text string) {
		re, err := regexp.Compile(source)
		if err == nil && utf8.ValidString(text) && !disputedSyntax.MatchString(source) && !disputedCharacters.MatchString(text) {
			wantMatches(t, source, []string{text}, []bool{re.MatchString(text)})
			return
		}

		// Without Go's verdict, the forms of the pattern must still agree with each other.
		s, err := Parse(patternSchema(source))
		if err != nil || strings.Contains(source, `\Q`) {
			return
		}
		err = s.Validate(core.AppendString(nil, text), NewBudget())
		if !isLimit(err) {
			wantMatches(t, source, []string{text}, []bool{err == nil})
		}
	})
}

func TestPatternsFollowECMAScriptWhereGoDiffers(t *testing.T) {
	for _, row := range []struct{ source, match, miss string }{
		{`^\S$`, "é", "\u00a0"},
		{`^[\S]$`, "\u200b", "\v"},
		{`^[^\S\n]$`, "\u3000", "\n"},
		{`^.$`, "\u0085", "\r"},
		{`^(?s).$`, "\r", ""},
		{`(?i)^a[\s\S]$`, "A\u00a0", "A"},
		{`^\d{02}$`, "12", "1{02}"},
	} {
		t.Run(row.source, func(t *testing.T) {
			if !wantMatches(t, row.source, []string{row.match, row.miss}, []bool{true, false}) {
				t.Error("it is unchecked")
			}
		})
	}
}
