package offsetfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

var errOtherJSON = errors.New(`it is JSON without a list "offsets", so not the output of group describe --format json`)

// parseJSON walks the document by tokens to know the line of each entry. Other fields are ignored:
// later versions add some.
func parseJSON(text []byte) (entries []Entry, err error) {
	var syntax *json.SyntaxError
	if err := json.Unmarshal(text, new(json.RawMessage)); errors.As(err, &syntax) {
		return nil, fmt.Errorf("line %d: not one JSON document: %w", 1+bytes.Count(text[:max(syntax.Offset-1, 0)], []byte("\n")), err)
	}
	decoder := json.NewDecoder(bytes.NewReader(text)) // the syntax is right from here on
	if open, _ := decoder.Token(); open != json.Delim('{') {
		return nil, errOtherJSON
	}
	for decoder.More() {
		if key, _ := decoder.Token(); key != "offsets" {
			decoder.Decode(new(json.RawMessage))
			continue
		}
		if open, _ := decoder.Token(); open != json.Delim('[') {
			break
		}
		line, counted := 1, 0
		for decoder.More() {
			var item json.RawMessage
			decoder.Decode(&item)
			start := int(decoder.InputOffset()) - len(item)
			line, counted = line+bytes.Count(text[counted:start], []byte("\n")), start
			if entries, err = appendItem(entries, item, line); err != nil {
				return nil, err
			}
		}
		return entries, nil
	}
	return nil, errOtherJSON
}

func appendItem(entries []Entry, item json.RawMessage, line int) ([]Entry, error) {
	var o struct {
		Topic                    string
		Partition, Committed, To json.RawMessage
	}
	if json.Unmarshal(item, &o) != nil || o.Partition == nil || o.Committed == nil {
		return nil, fmt.Errorf(`line %d: want an object with "topic", "partition" and "committed"`, line)
	}
	if o.To != nil {
		return nil, fmt.Errorf(`line %d: this is the output of group seek, where "committed" or "to" may be meant`, line)
	}
	digits := func(number json.RawMessage) string { return strings.Trim(string(number), `"`) }
	if digits(o.Committed) == "-1" { // assigned to a member, and nothing committed
		return entries, nil
	}
	e, err := newEntry(line, o.Topic, digits(o.Partition), digits(o.Committed))
	return append(entries, e), err
}
