package rows

import (
	"encoding/json"
	"slices"

	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

// searchedRecords is how many records are parsed a second time, to tell a null field from a missing one.
const searchedRecords = 16

// absentFields finds the declared fields that no record has.
type absentFields struct {
	records       int
	absent        []int // indexes of the declared columns
	hasUndeclared bool
}

// note takes a good record of plain JSON, and its values.
func (a *absentFields) note(declared []Column, payload []byte, values *typed.Record) {
	if len(declared) == 0 || !values.Values[typed.Root].IsSet {
		return
	}

	if a.records == 0 {
		for i := range declared {
			a.absent = append(a.absent, i)
		}
	}
	a.records++
	a.hasUndeclared = a.hasUndeclared || values.Incomplete

	fields := values.Values[values.Values[typed.Root].First:]
	a.absent = slices.DeleteFunc(a.absent, func(i int) bool { return fields[i].IsSet })

	if len(a.absent) > 0 && a.records <= searchedRecords {
		var members map[string]json.RawMessage
		_ = json.Unmarshal(payload, &members) // after an error, the fields stay absent
		a.absent = slices.DeleteFunc(a.absent, func(i int) bool { return members[declared[i].Name] != nil })
	}
}

// AbsentFields returns the declared fields that none of the records so far has had, and whether those had others.
func (c *Converter) AbsentFields() (names []string, hasUndeclared bool) {
	for _, i := range c.fields.absent {
		names = append(names, c.options.Columns[i].Name)
	}
	return names, c.fields.hasUndeclared
}
