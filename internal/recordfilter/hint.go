package recordfilter

import (
	"errors"
	"strings"
)

// hints are the advice for mistakes of syntax, by how the expression goes on at the mistake.
var hints = []struct {
	starts []string
	hint   string
}{
	{[]string{"-"}, `a name with a dash goes in brackets: headers["content-type"]`},
	{[]string{"="}, "compare with ==, or look for a part of a text with contains"},
	{[]string{">"}, `"not equal" is !=, and "at least" is >=`},
	{[]string{"AND ", "OR ", "NOT ", "IN "}, `write "and", "or", "not" and "in" in lower case`},
	{[]string{"like ", "LIKE "}, "look for a part of a text with contains, startsWith or endsWith"},
	{[]string{"is ", "IS "}, "compare with ==, and write value?.name == nil for a field that is null or missing"},
}

// Hint says what to write in place of an expression that [Compile] has rejected, or returns "".
func Hint(err error) string {
	mistake, ok := errors.AsType[*SyntaxError](err)
	if !ok {
		return ""
	}

	if strings.HasPrefix(mistake.Message, "unknown name ") {
		return "a record has " + strings.Join(Names, ", ") + "; a field is value.NAME, and text needs quotes"
	}
	for _, h := range hints {
		for _, start := range h.starts {
			if strings.HasPrefix(mistake.Rest, start) {
				return h.hint
			}
		}
	}
	return ""
}
