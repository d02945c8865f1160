package yamlfile

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// variable matches what follows "${": a name, perhaps a default, and the closing brace.
var variable = regexp.MustCompile(`^([A-Za-z_][A-Za-z0-9_]*)(:-([^{}]*))?\}`)

// Literal returns the text that expands to the given one.
func Literal(text string) string { return strings.ReplaceAll(text, "${", "$${") }

// expand replaces ${NAME} and ${NAME:-default}. The values are not expanded again.
func (l *Loader) expand(text string) (string, error) {
	var expanded strings.Builder
	for {
		before, after, found := strings.Cut(text, "${")
		if !found {
			return expanded.String() + text, nil
		}
		expanded.WriteString(before)

		if strings.HasSuffix(before, "$") {
			// This is $${, whose first $ has just been written.
			expanded.WriteString("{")
			text = after
			continue
		}

		match := variable.FindStringSubmatch(after)
		if match == nil {
			return "", errors.New("write a variable as ${NAME} or ${NAME:-default}, or $${ for the two characters")
		}
		value, err := l.valueOf(match[1], match[2] != "", match[3])
		if err != nil {
			return "", err
		}
		expanded.WriteString(value)
		text = after[len(match[0]):]
	}
}

// valueOf returns a variable's value. An empty one counts as not set, since that is what a pipeline
// makes of a missing one.
func (l *Loader) valueOf(name string, hasDefault bool, fallback string) (string, error) {
	value, isSet := l.lookUp(name)
	switch {
	case strings.HasSuffix(value, "\r"):
		return "", fmt.Errorf("%s ends in a carriage return; save the file that sets it with LF, not CRLF", name)
	case value != "":
		return value, nil
	case hasDefault:
		return fallback, nil
	case isSet:
		return "", fmt.Errorf("%s is empty; set it, or write ${%[1]s:-default}", name)
	}
	return "", fmt.Errorf("%s is not set; set it, or write ${%[1]s:-default}", name)
}

func (l *Loader) lookUp(name string) (value string, isSet bool) {
	prefix := name + "="
	for _, entry := range slices.Backward(l.Environ) {
		if value, found := strings.CutPrefix(entry, prefix); found {
			return value, true
		}
	}
	return "", false
}
