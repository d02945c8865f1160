package rows

import (
	"strings"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
)

// Describe returns a line for each top-level column, such as "tags: list<string>".
func Describe(s *columns.Schema) []string { return describeFields(s.Fields) }

func describeFields(fields []columns.Field) (lines []string) {
	for _, field := range fields {
		line := field.Name + ": " + describeType(field.Type)
		if field.Doc != "" {
			line += " (" + field.Doc + ")"
		}
		lines = append(lines, line)
	}
	return lines
}

func describeType(t columns.Type) string {
	switch t.Kind {
	case columns.Struct:
		return "struct<" + strings.Join(describeFields(t.Fields), ", ") + ">"
	case columns.List:
		return "list<" + describeType(t.Fields[0].Type) + ">"
	case columns.Map:
		return "map<" + describeType(t.Fields[0].Type) + ", " + describeType(t.Fields[1].Type) + ">"
	}
	return t.String()
}
