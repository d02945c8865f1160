package rows

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

// Column is a declared top-level field of plain JSON.
type Column struct {
	Name string
	typ  typed.Type
}

// ParseColumn reads an entry of the key columns, which follows the earlier ones.
func ParseColumn(name, typeName string, earlier []Column) (Column, error) {
	if name == "" {
		return Column{}, errors.New("a column needs the name of a field")
	}
	if len(earlier) >= typed.MaxLeaves {
		return Column{}, errors.New("there are more than 1,000 columns; leave some out")
	}

	if err := checkName(name, true); err != nil {
		return Column{}, err
	}
	folded := foldCase(name)
	for _, other := range earlier {
		if foldCase(other.Name) == folded {
			return Column{}, sameNameError(other.Name, name)
		}
	}

	t, err := parseType(typeName)
	return Column{Name: name, typ: t}, err
}

func parseType(name string) (typed.Type, error) {
	switch name {
	case "boolean":
		return typed.Type{Kind: typed.Boolean}, nil
	case "long":
		return typed.Type{Kind: typed.Long}, nil
	case "double":
		return typed.Type{Kind: typed.Double}, nil
	case "string":
		return typed.Type{Kind: typed.String}, nil
	case "json":
		return typed.Type{Kind: typed.JSON}, nil
	case "date":
		return typed.Type{Kind: typed.Date, Unit: typed.Day}, nil
	case "timestamptz":
		return typed.Type{Kind: typed.Timestamp}, nil
	case "timestamp":
		// It takes no number, since a wrong guess of the unit would give 1970 without a word.
		return typed.Type{Kind: typed.LocalTimestamp}, nil
	case "timestamp(6)":
		return typed.Type{Kind: typed.LocalTimestamp, Unit: time.Microsecond}, nil
	case "timestamp(3)":
		return typed.Type{Kind: typed.LocalTimestamp, Unit: time.Millisecond}, nil
	}

	if strings.HasPrefix(name, "decimal") {
		return parseDecimalType(name)
	}
	return typed.Type{}, fmt.Errorf("unknown type %.40q; want timestamptz, date, timestamp, timestamp(3), timestamp(6), "+
		"boolean, long, double, decimal(P,S), string or json", name)
}

func parseDecimalType(name string) (typed.Type, error) {
	const form = "decimal(%d,%d)"
	compact := strings.Replace(name, ", ", ",", 1)

	t := typed.Type{Kind: typed.Decimal}
	_, err := fmt.Sscanf(compact, form, &t.Precision, &t.Scale)
	hasForm := err == nil && compact == fmt.Sprintf(form, t.Precision, t.Scale)
	isInRange := 1 <= t.Precision && t.Precision <= typed.MaxPrecision && 0 <= t.Scale && t.Scale <= t.Precision
	if !hasForm || !isInRange {
		return t, fmt.Errorf("invalid type %.40q; want decimal(P,S) with 1 to 38 digits P, of which S follow "+
			"the point, such as decimal(12,2)", name)
	}
	return t, nil
}

// newDeclaredReader returns the reader of plain JSON.
func newDeclaredReader(declared []Column) typed.Reader {
	root := &typed.Type{Kind: typed.Struct}
	if len(declared) == 0 {
		return syntaxChecker{anyJSON: typed.NewJSONReader(&typed.Type{Kind: typed.JSON}), noFields: root}
	}

	for _, column := range declared {
		root.Fields = append(root.Fields, typed.Field{Name: column.Name, Type: &column.typ})
	}
	return typed.NewJSONReader(root)
}

// syntaxChecker is the reader if no column is declared. It takes any JSON, and leaves it to kafka_value.
type syntaxChecker struct {
	anyJSON  typed.Reader
	noFields *typed.Type
}

// Type implements typed.Reader.
func (s syntaxChecker) Type() (*typed.Type, error) { return s.noFields, nil }

// Read implements typed.Reader.
func (s syntaxChecker) Read(payload []byte, into *typed.Record) (*typed.Type, error) {
	_, err := s.anyJSON.Read(payload, into)
	into.Reset()
	into.Incomplete = true
	return s.noFields, err
}
