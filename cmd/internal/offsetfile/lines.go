package offsetfile

import (
	"encoding/csv"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var topicName = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)

// parseLines skips empty lines and comments. A header may name the columns in any order.
func parseLines(text, group string) ([]Entry, error) {
	var columns []string
	byGroup, number := map[string][]Entry{}, 0
	for line := range strings.Lines(text) {
		number++
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "#") || columns == nil && strings.HasPrefix(line, "sep=") { // the latter is Excel's
			continue
		}
		fields := split(line)
		if len(fields) == 0 {
			continue
		}
		if header := asHeader(fields); header != nil {
			columns = header
			continue
		}
		if columns == nil {
			if columns = []string{"topic", "partition", "offset"}; len(fields) == 4 && strings.Contains(line, ",") && !isNumber(fields[1]) {
				columns = slices.Insert(columns, 0, "group")
			}
		}
		if len(fields) != len(columns) {
			return nil, fmt.Errorf("line %d: want %s, got %.60q", number, strings.ToUpper(strings.Join(columns, " ")), line)
		}
		field := func(name string) string {
			if i := slices.Index(columns, name); i >= 0 {
				return fields[i]
			}
			return ""
		}
		e, err := newEntry(number, field("topic"), field("partition"), field("offset"))
		if err != nil {
			return nil, err
		}
		byGroup[field("group")] = append(byGroup[field("group")], e)
	}
	for name, entries := range byGroup {
		if len(byGroup) == 1 || name == group {
			return entries, nil
		}
	}
	if len(byGroup) > 1 {
		return nil, fmt.Errorf("it has the offsets of %d groups, and %q is none of them: keep the lines of one", len(byGroup), group)
	}
	return nil, nil
}

// split gives the fields of a line, without the empty ones that a spreadsheet leaves at its end.
func split(line string) (fields []string) {
	reader := csv.NewReader(strings.NewReader(line))
	reader.TrimLeadingSpace, reader.LazyQuotes = true, true
	switch {
	case strings.Contains(line, ";"):
		reader.Comma = ';'
	case !strings.Contains(line, ",") || strings.Contains(line, "\t"):
		reader = nil
	}
	if reader == nil {
		fields = strings.Fields(line)
	} else {
		fields, _ = reader.Read() // with lazy quotes any line is a record
	}
	for i := range fields {
		fields[i] = strings.TrimSpace(strings.Trim(strings.TrimSpace(fields[i]), `"`))
	}
	for len(fields) > 0 && fields[len(fields)-1] == "" {
		fields = fields[:len(fields)-1]
	}
	return fields
}

// asHeader gives the names of the columns, or nil if the fields are not a header.
func asHeader(fields []string) []string {
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = strings.ToLower(f)
	}
	if slices.Contains(names, "topic") && slices.Contains(names, "partition") && slices.Contains(names, "offset") {
		return names
	}
	return nil
}

func isNumber(text string) bool {
	_, err := strconv.ParseUint(text, 10, 63)
	return err == nil
}

func newEntry(line int, topic, partition, offset string) (Entry, error) {
	if !topicName.MatchString(topic) || len(topic) > 249 {
		return Entry{}, fmt.Errorf("line %d: %.60q is no name of a topic", line, topic)
	}
	p, err := strconv.ParseUint(partition, 10, 31)
	if err != nil {
		return Entry{}, fmt.Errorf("line %d: %.60q is no partition: want a whole number from 0, in digits only", line, partition)
	}
	o, err := strconv.ParseUint(offset, 10, 63)
	if err != nil {
		return Entry{}, fmt.Errorf("line %d: %.60q is no offset: want a whole number from 0, in digits only", line, offset)
	}
	return Entry{Topic: topic, Partition: int32(p), Offset: int64(o), Line: line}, nil
}
