package differential

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Accepted is one row of the table of accepted differences.
type Accepted struct {
	// Source is the file and line of the row.
	Source string
	// When is the condition under which the row holds; empty for always.
	When string

	apis            []kmsg.Key
	fields          [][]Step
	kafka, millrace []string
}

var (
	columns   = []string{"Request", "When", "Field", "Kafka", "Millrace", "Why"}
	codeSpan  = regexp.MustCompile("`([^`]+)`")
	fieldStep = regexp.MustCompile(`^(\w+)(?:\[([^\]]+)\])?(?:\.|$)`)
)

// ParseAccepted reads every table of a Markdown page that has these columns:
//
//   - Request: names of APIs, separated by commas.
//   - When: "always", or a condition that the tests know by these words (backquotes aside).
//   - Field: one or more paths in backquotes, such as `Topics.Configs[segment.ms, local.*].Value`.
//     Leading steps may be left out; brackets select entries by key. `connection` is `open` or
//     `closed`, and an entry of a list is `present` or `absent`.
//   - Kafka, Millrace: the possible values in backquotes. Prose alone stands for any value.
//   - Why: the reason.
//
// A row for an error code, a connection or a whole entry would hide too much if it held for any
// value, so it must name both. One for an error code or a connection must name a condition too.
func ParseAccepted(name, page string) ([]*Accepted, error) {
	var rows []*Accepted
	inTable := false
	for i, line := range strings.Split(page, "\n") {
		line = strings.TrimSpace(line)
		cells := strings.Split(strings.Trim(line, "|"), "|")
		for j := range cells {
			cells[j] = strings.TrimSpace(cells[j])
		}
		switch {
		case !strings.HasPrefix(line, "|"):
			inTable = false
		case slices.Equal(cells, columns):
			inTable = true
		case inTable && strings.Trim(line, "|-: ") != "":
			row, err := parseRow(cells)
			if err != nil {
				return nil, fmt.Errorf("%s:%d: %w", name, i+1, err)
			}
			row.Source = fmt.Sprintf("%s:%d", name, i+1)
			rows = append(rows, row)
		}
	}
	return rows, nil
}

func parseRow(cells []string) (*Accepted, error) {
	if len(cells) != len(columns) || slices.Contains(cells, "") {
		return nil, fmt.Errorf("a row needs all of %s", strings.Join(columns, ", "))
	}
	row := &Accepted{kafka: codeSpans(cells[3]), millrace: codeSpans(cells[4])}
	if cells[1] != "always" {
		row.When = strings.ReplaceAll(cells[1], "`", "")
	}
	for name := range strings.SplitSeq(cells[0], ",") {
		key, ok := apiNamed(strings.TrimSpace(name))
		if !ok {
			return nil, fmt.Errorf("%q is no API", name)
		}
		row.apis = append(row.apis, key)
	}
	for _, field := range codeSpans(cells[2]) {
		var path []Step
		for rest := field; rest != ""; {
			match := fieldStep.FindStringSubmatch(rest)
			if match == nil || match[2] == "*" {
				return nil, fmt.Errorf("%q is no path of a field", field)
			}
			path, rest = append(path, Step{match[1], match[2]}), rest[len(match[0]):]
		}
		last := path[len(path)-1].Field
		if (strings.HasSuffix(last, "ErrorCode") || last == "connection") && (row.When == "" || row.kafka == nil || row.millrace == nil) {
			return nil, fmt.Errorf("a row for %s needs a condition and both values", last)
		}
		row.fields = append(row.fields, path)
	}
	if row.fields == nil {
		return nil, errors.New("the row names no field in backquotes")
	}
	return row, nil
}

func codeSpans(cell string) (spans []string) {
	for _, match := range codeSpan.FindAllStringSubmatch(cell, -1) {
		spans = append(spans, match[1])
	}
	return spans
}

func apiNamed(name string) (kmsg.Key, bool) {
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		if APIName(key) == name {
			return key, true
		}
	}
	return 0, false
}

// Covers reports whether the row accepts a difference, given that its condition holds.
func (a *Accepted) Covers(d Difference) bool {
	allows := func(values []string, value string) bool {
		return slices.Contains(values, value) || values == nil && value != "present" && value != "absent"
	}
	return slices.Contains(a.apis, d.API) && allows(a.kafka, d.Kafka) && allows(a.millrace, d.Millrace) &&
		slices.ContainsFunc(a.fields, func(pattern []Step) bool {
			return len(pattern) <= len(d.Path) && slices.EqualFunc(pattern, d.Path[len(d.Path)-len(pattern):], stepMatches)
		})
}

func stepMatches(pattern, step Step) bool {
	if pattern.Field != step.Field {
		return false
	}
	for key := range strings.SplitSeq(pattern.Key, ",") {
		key = strings.TrimSpace(key)
		if prefix, glob := strings.CutSuffix(key, "*"); key == step.Key || glob && strings.HasPrefix(step.Key, prefix) {
			return true
		}
	}
	return pattern.Key == ""
}
