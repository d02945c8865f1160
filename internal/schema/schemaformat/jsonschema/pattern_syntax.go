package jsonschema

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// translation is a pattern of ECMAScript or Java in Go's syntax.
type translation struct {
	// plain is for package regexp, which rejects it if it has a look-around or a large repeat.
	plain string
	// marked is for Go's parser, and has those as groups with special names. It has no other captures.
	marked string
}

// The names of the marked groups. That of a counted repeat is, for example, repeat_1_1024.
const (
	markAhead     = "ahead"
	markNotAhead  = "not_ahead"
	markBehind    = "behind"
	markNotBehind = "not_behind"
	markRepeat    = "repeat_"
)

var lookarounds = map[string]string{"(?=": markAhead, "(?!": markNotAhead, "(?<=": markBehind, "(?<!": markNotBehind}

var (
	// escapeToken is a backslash with all that belongs to it.
	escapeToken = regexp.MustCompile(`(?s)^\\(?:u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}|` +
		`u[[:xdigit:]]{4}|x[[:xdigit:]]{2}|[upPx]\{[^}]*\}|[pPc][A-Za-z]|[0-7]{1,3}|Q.*?(?:\\E|$)|.|$)`)
	// groupToken opens a group, or sets flags.
	groupToken = regexp.MustCompile(`^\((?:\?(?:<?[=!]|P?<\w+>|[a-zA-Z-]*[:)]|))?`)
	// repeatToken is a counted repeat, with the mark of a lazy or possessive one.
	repeatToken = regexp.MustCompile(`^\{(\d+)(,\d*)?\}([?+]?)`)
	// leadingZeros are those of a count, with which Go would take the whole repeat for plain text.
	leadingZeros = regexp.MustCompile(`\b0+(\d)`)
	// namedClassToken is a class such as [:alpha:] within another.
	namedClassToken = regexp.MustCompile(`^\[:\^?[a-z]+:\]`)
	// foldsUnicode finds what may make Go fold the case of each character in a large range.
	foldsUnicode = regexp.MustCompile(`(?s)\(\?\w*i.*-(\\x|[^[:ascii:]])`)
)

// ECMAScript has more white space and more line ends than Go. These are the members of classes. A class cannot
// contain a negated one, so notSpaces lists all that spaces lacks.
const (
	lineEnds  = `\n\r\x{2028}\x{2029}`
	spaces    = `\p{Z}\v\x{feff}\s`
	notSpaces = `\x00-\x08\x0e-\x1f\x21-\x9f\xa1-\x{167f}\x{1681}-\x{1fff}\x{200b}-\x{2027}\x{202a}-\x{202e}` +
		`\x{2030}-\x{205e}\x{2060}-\x{2fff}\x{3001}-\x{fefe}\x{ff00}-\x{10ffff}`
)

// translator reads a pattern from left to right.
type translator struct {
	rest          string
	plain, marked []byte

	groups []int // where the open groups begin in marked
	atom   int   // where the part begins to which a repeat would apply, or noAtom

	// hasFlags says that the pattern has flags such as (?s). It is then not ECMAScript's, so the dot and
	// \S keep Go's meaning, which follows the flags.
	hasFlags bool
}

const noAtom = -1

// translate rewrites the forms that Go lacks, or reads in another way.
func translate(source string) (translation, error) {
	t := translator{rest: source, atom: noAtom}
	if err := t.all(); err != nil {
		return translation{}, err
	}
	if !t.hasFlags {
		return translation{string(t.plain), string(t.marked)}, nil
	}

	// A pattern is in one dialect throughout, so what stands before the first flag must be read again.
	t = translator{rest: source, atom: noAtom, hasFlags: true}
	if err := t.all(); err != nil {
		return translation{}, err
	}
	if foldsUnicode.Match(t.plain) {
		return translation{}, errors.New("it ignores case in a range beyond ASCII")
	}
	return translation{string(t.plain), string(t.marked)}, nil
}

// all translates the rest.
func (t *translator) all() error {
	for t.rest != "" {
		if err := t.next(); err != nil {
			return err
		}
	}
	return nil
}

// take removes the first n bytes from the rest, and returns them.
func (t *translator) take(n int) string {
	token := t.rest[:n]
	t.rest = t.rest[n:]
	return token
}

func (t *translator) write(text string) {
	t.plain = append(t.plain, text...)
	t.marked = append(t.marked, text...)
}

// next translates one token outside a class.
func (t *translator) next() error {
	if counts := repeatToken.FindStringSubmatch(t.rest); counts != nil {
		return t.repeat(counts)
	}

	t.atom = len(t.marked)
	switch t.rest[0] {
	case '\\':
		return t.escape(false)
	case '[':
		return t.class()
	case '(':
		t.openGroup()
	case ')':
		t.closeGroup()
	case '.':
		t.dot()
	case '|', '*', '+', '?':
		t.write(t.take(1))
		t.atom = noAtom
	default:
		_, size := utf8.DecodeRuneInString(t.rest)
		t.write(t.take(size))
	}
	return nil
}

// dot translates the dot, which matches any character but the end of a line.
func (t *translator) dot() {
	token := t.take(1)
	if t.hasFlags {
		t.write(token)
	} else {
		t.write("[^" + lineEnds + "]")
	}
}

func (t *translator) openGroup() {
	token := t.take(len(groupToken.FindString(t.rest)))
	if !strings.HasSuffix(token, ")") {
		t.groups = append(t.groups, len(t.marked))
	}
	t.atom = noAtom

	switch {
	case lookarounds[token] != "":
		t.plain = append(t.plain, token...)
		t.marked = fmt.Appendf(t.marked, "(?P<%s>", lookarounds[token])
	case token == "(", token == "(?:", strings.HasSuffix(token, ">"):
		t.write("(?:")
	default:
		t.hasFlags = true
		t.write(token)
	}
}

func (t *translator) closeGroup() {
	t.write(t.take(1))
	if last := len(t.groups) - 1; last >= 0 {
		t.atom = t.groups[last]
		t.groups = t.groups[:last]
	}
}

// repeat marks the last atom as repeated. counts are the groups of repeatToken.
func (t *translator) repeat(counts []string) error {
	token := t.take(len(counts[0]))
	unsupported := &syntax.Error{Code: syntax.ErrInvalidRepeatOp, Expr: token}
	if t.atom == noAtom || counts[3] == "+" {
		return unsupported
	}

	least, most := counts[1], counts[1]
	if counts[2] != "" {
		most = counts[2][1:]
	}
	if most != "" && readCount(most) < readCount(least) {
		return unsupported
	}

	t.plain = append(t.plain, leadingZeros.ReplaceAllString(token, "$1")...)
	t.marked = slices.Insert(t.marked, t.atom, fmt.Appendf(nil, "(?P<%s%s_%s>", markRepeat, least, most)...)
	t.marked = append(t.marked, ')')
	t.atom = noAtom
	if strings.HasPrefix(t.rest, "*") || strings.HasPrefix(t.rest, "+") || strings.HasPrefix(t.rest, "?") {
		return unsupported
	}
	return nil
}

// repeatOf returns the bounds of a marked repeat. most is -1 if there is no upper one.
func repeatOf(tree *syntax.Regexp) (least, most int, isRepeat bool) {
	counts, isRepeat := strings.CutPrefix(tree.Name, markRepeat)
	if !isRepeat {
		return 0, 0, false
	}
	low, high, _ := strings.Cut(counts, "_")
	if high == "" {
		return readCount(low), -1, true
	}
	return readCount(low), readCount(high), true
}

func readCount(digits string) int {
	count, _ := strconv.ParseInt(digits, 10, 32) // on overflow it returns the largest
	return int(count)
}

// class translates a class of characters.
func (t *translator) class() error {
	if strings.HasPrefix(t.rest, "[^]") {
		t.take(3)
		t.write(`(?s:.)`)
		return nil
	}

	t.write(t.take(1))
	for first := true; t.rest != ""; first = false {
		named := namedClassToken.FindString(t.rest)
		switch {
		case t.rest[0] == ']' && !first:
			t.write(t.take(1))
			return nil
		case strings.HasPrefix(t.rest, "&&["):
			return errors.New("it has an intersection of classes")
		case named != "":
			t.write(t.take(len(named)))
		case t.rest[0] == '\\':
			if err := t.escape(true); err != nil {
				return err
			}
		default:
			t.write(t.take(1))
		}
	}
	return nil // the parser reports the missing bracket
}

// escape translates a backslash and what belongs to it.
func (t *translator) escape(inClass bool) error {
	token := t.take(len(escapeToken.FindString(t.rest)))
	body := token[1:]

	switch {
	case body == "":
		t.write(token)
	case !inClass && (body[0] == 'k' || '1' <= body[0] && body[0] <= '9'):
		return errors.New("it has a backreference")
	case body[0] == 'u' && len(body) > 1:
		return t.codePoint(body[1:])
	case body[0] == 'c' && len(body) > 1:
		t.write(fmt.Sprintf(`\x%02x`, body[1]%32))
	case body[0] == 'p' || body[0] == 'P':
		t.property(body, inClass)
	case body[0] == 'Q':
		// A repeat would apply only to its last character.
		t.write(token)
		t.atom = noAtom
	case body == "s":
		t.members(spaces, inClass)
	case body == "S" && !t.hasFlags:
		t.members(notSpaces, inClass)
	case body == "b" && inClass:
		t.write(`\x08`)
	case body == "Z" && !inClass:
		t.write(`\z`)
	case body[0] >= utf8.RuneSelf:
		t.write(body)
	default:
		t.write(token)
	}
	return nil
}

// members writes the members of a class, in brackets unless one is open.
func (t *translator) members(text string, inClass bool) {
	if inClass {
		t.write(text)
	} else {
		t.write("[" + text + "]")
	}
}

// codePoint translates what follows \u: four digits, a surrogate pair, or digits in braces.
func (t *translator) codePoint(digits string) error {
	if digits[0] == '{' {
		t.write(`\x` + digits)
		return nil
	}

	unit, _ := strconv.ParseUint(digits[:4], 16, 16) // the token has only digits
	r := rune(unit)
	if len(digits) > 4 {
		low, _ := strconv.ParseUint(digits[6:], 16, 16)
		r = utf16.DecodeRune(r, rune(low))
	}
	if utf16.IsSurrogate(r) {
		return errors.New("it has half of a surrogate pair")
	}
	t.write(fmt.Sprintf(`\x{%x}`, r))
	return nil
}

// asciiProperties are Java's names for classes of ASCII characters.
var asciiProperties = []string{
	"Alnum", "Alpha", "ASCII", "Blank", "Cntrl", "Digit", "Graph", "Lower", "Print", "Punct", "Space", "Upper", "XDigit",
}

// property translates p{Name} or its negation P{Name}.
func (t *translator) property(body string, inClass bool) {
	name := strings.Trim(body[1:], "{}")
	if slices.Contains(asciiProperties, name) {
		negation := ""
		if body[0] == 'P' {
			negation = "^"
		}
		t.members("[:"+negation+strings.ToLower(name)+":]", inClass)
		return
	}

	for _, prefix := range []string{"Script=", "sc=", "General_Category=", "gc=", "Is"} {
		name = strings.TrimPrefix(name, prefix)
	}
	t.write(`\` + body[:1] + "{" + name + "}")
}
