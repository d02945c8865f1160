package rows

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

const (
	kafkaPrefix  = "kafka_"
	maxNameBytes = 255

	// originPrefix and a field's quoted name are the doc of a column that has another name than its
	// field. Tables store that, and nothing else ties the two together, so it must never change.
	originPrefix = "from the field "
)

// originOf returns the name of the field whose values a column holds.
func originOf(column columns.Field) string {
	quoted, hasOrigin := strings.CutPrefix(column.Doc, originPrefix)
	if !hasOrigin {
		return column.Name
	}

	name, err := strconv.Unquote(quoted)
	if err != nil {
		return column.Name
	}
	return name
}

// foldCase returns the same text for names that SQL takes for the same.
func foldCase(name string) string {
	// Java's small letter for İ is an i with this mark, and Go's has none.
	const dotAbove = "\u0307"
	return strings.ReplaceAll(strings.ToLower(strings.ToUpper(name)), "i"+dotAbove, "i")
}

func hasKafkaPrefix(name string) bool { return strings.HasPrefix(foldCase(name), kafkaPrefix) }

// checkName fails for a field that can have no column.
func checkName(name string, isTopLevel bool) error {
	if len(name) > maxNameBytes {
		return fmt.Errorf("the name that begins %.40q is longer than %d bytes; shorten it", name, maxNameBytes)
	}
	if isTopLevel && hasKafkaPrefix(name) {
		return fmt.Errorf("the name %q begins with kafka_, which is reserved for the table's own columns; rename the field", name)
	}
	return nil
}

func sameNameError(first, second string) error {
	if first == second {
		return fmt.Errorf("the name %q occurs twice; remove one", first)
	}
	return fmt.Errorf("the names %q and %q differ only in case, which SQL ignores; rename one", first, second)
}

// namer names the new columns of one struct, or of the top level.
type namer struct {
	isTopLevel bool
	// Both are by the result of foldCase.
	columns map[string]bool
	fields  map[string]string
}

// newNamer returns a namer for the fields beside the existing columns, if they all can have columns.
func newNamer(existing []columns.Field, fields []typed.Field, isTopLevel bool) (*namer, error) {
	n := &namer{isTopLevel: isTopLevel, columns: map[string]bool{}, fields: map[string]string{}}
	for _, column := range existing {
		n.columns[foldCase(column.Name)] = true
	}

	for _, field := range fields {
		if err := checkName(field.Name, isTopLevel); err != nil {
			return nil, err
		}

		folded := foldCase(field.Name)
		if other, exists := n.fields[folded]; exists {
			return nil, sameNameError(other, field.Name)
		}
		n.fields[folded] = field.Name
	}
	return n, nil
}

// take returns the name for a field's new column: the first free one of qty, qty_string, qty_string_2 …
func (n *namer) take(field typed.Field) string {
	name := n.readable(field.Name)
	withType := n.readable(name + "_" + typeSuffix(field.Type))

	if !n.isFree(name, field) {
		name = withType
	}
	for number := 2; !n.isFree(name, field); number++ {
		name = withType + "_" + strconv.Itoa(number)
	}

	n.columns[foldCase(name)] = true
	return name
}

// readable returns a name that all readers take. To Iceberg, a.b is the member b of a.
func (n *namer) readable(name string) string {
	if name == "" {
		return "unnamed"
	}

	name = strings.Map(func(r rune) rune {
		if r == '.' || unicode.IsControl(r) {
			return '_'
		}
		return r
	}, name)

	if n.isTopLevel && hasKafkaPrefix(name) {
		// The field has a name such as kafka.offset.
		return "_" + name
	}
	return name
}

func (n *namer) isFree(name string, field typed.Field) bool {
	folded := foldCase(name)
	if owner, isOwned := n.fields[folded]; isOwned && owner != field.Name {
		return false
	}
	if n.isTopLevel && isReservedByReaders(folded) {
		return false
	}
	return !n.columns[folded]
}

// isReservedByReaders reports whether Spark or PyArrow adds a column of that name to a table.
func isReservedByReaders(name string) bool {
	switch name {
	case "_file", "_pos", "_partition", "_spec_id", "_deleted", "_row_id", "_last_updated_sequence_number",
		"__filename", "__fragment_index", "__batch_index", "__last_in_fragment":
		return true
	}
	return false
}

// typeSuffix returns a type as a part of a name.
func typeSuffix(t *typed.Type) string {
	suffix := string(columnKind(t.Kind))
	if t.Kind == typed.List || t.Kind == typed.Map {
		content := t.Fields[len(t.Fields)-1]
		return suffix + "_" + typeSuffix(content.Type)
	}
	return suffix
}
