package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// print writes v in the format that was asked for. v is a struct with json tags;
// text writes it for people.
func (a *app) print(v any, text func(w io.Writer)) error {
	if a.format == "text" {
		var page bytes.Buffer
		text(&page)
		return a.write(escapeLines(page.Bytes()))
	}
	var page bytes.Buffer
	encoder := json.NewEncoder(&page)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(v); err != nil {
		return fmt.Errorf("encode output: %w", err)
	}
	if a.format == "json" {
		return a.write(escapeLines(page.Bytes()))
	}
	text2, err := toYAML(page.Bytes())
	if err != nil {
		return fmt.Errorf("encode output: %w", err)
	}
	return a.write(text2)
}

// outputFailed is the error of a standard output that takes no more.
func outputFailed(err error) error {
	return advise(fmt.Errorf("write output: %w", err), "is the disk of standard output full, or its reader gone?").named(codeOutput)
}

func (a *app) write(page []byte) error {
	if _, err := a.Out.Write(page); err != nil {
		return outputFailed(err)
	}
	return nil
}

// checkedWriter remembers the first error of its writer.
type checkedWriter struct {
	io.Writer
	err error
}

// Write implements io.Writer.
func (w *checkedWriter) Write(p []byte) (n int, err error) {
	if w.err == nil {
		n, w.err = w.Writer.Write(p)
	}
	return n, w.err
}

// toYAML gives a JSON document as YAML with the same names in the same order.
func toYAML(document []byte) ([]byte, error) {
	var node yaml.Node
	if err := yaml.Unmarshal(escapeLines(document), &node); err != nil { // JSON is YAML
		return nil, err
	}
	block(&node)
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := encoder.Encode(&node); err != nil {
		return nil, err
	}
	return escapeLines(out.Bytes()), nil
}

// block takes the style of JSON away; quotes come back where YAML needs them.
func block(n *yaml.Node) {
	empty := (n.Kind == yaml.MappingNode || n.Kind == yaml.SequenceNode) && len(n.Content) == 0
	if !empty && escapeExcept(n.Value, "\n") == n.Value { // escapes count only within double quotes
		n.Style = 0
	}
	for _, child := range n.Content {
		block(child)
	}
}

type integer interface {
	~int | ~int32 | ~int64 | ~uint64
}

// count is a number of things for people: "1 record", "2 records", "3 batches", "4 entries".
func count[N integer](n N, thing string) string {
	several := thing + "s"
	switch stem, endsInY := strings.CutSuffix(thing, "y"); {
	case endsInY && strings.TrimRight(stem, "aeiou") == stem:
		several = stem + "ies"
	case strings.HasSuffix(thing, "s"), strings.HasSuffix(thing, "x"), strings.HasSuffix(thing, "tch"):
		several = thing + "es"
	}
	return fmt.Sprintf("%d %s", n, plural(n, thing, several))
}

// plural chooses the words that go with a number: plural(n, "is", "are").
func plural[N integer](n N, one, several string) string {
	if n == 1 {
		return one
	}
	return several
}

// writeOutcome ends the output of a change: it was made, or in a dry run it was not.
func writeOutcome(w io.Writer, dryRun bool, do, did, what string) {
	if dryRun {
		fmt.Fprintf(w, "would %s %s; nothing was changed\n", do, what)
	} else {
		fmt.Fprintf(w, "%s %s\n", did, what)
	}
}

// table is a table for people: upper-case headers without spaces, so that awk
// can split it, and numbers to the right.
type table struct {
	rows    [][]string
	numeric []bool
	// widest, if it has a column, is the longest cell that widens it. A longer one takes its room
	// from the padding in its own row, so that one path does not make all rows too long for a terminal.
	widest map[int]int
}

// newTable takes the headers; one that begins with '>' is a column of numbers.
func newTable(headers ...string) *table {
	t := &table{numeric: make([]bool, len(headers))}
	for i, h := range headers {
		h, t.numeric[i] = strings.CutPrefix(h, ">")
		headers[i] = h
	}
	t.rows = append(t.rows, headers)
	return t
}

func (t *table) add(cells ...any) {
	row := make([]string, len(cells))
	for i, c := range cells {
		if row[i] = escape(fmt.Sprint(c)); row[i] == "" {
			row[i] = "-"
		}
	}
	t.rows = append(t.rows, row)
}

func (t *table) write(w io.Writer) {
	widths := make([]int, len(t.numeric))
	for _, row := range t.rows {
		for i, cell := range row {
			if n := utf8.RuneCountInString(cell); t.widest[i] == 0 || n <= t.widest[i] {
				widths[i] = max(widths[i], n)
			}
		}
	}
	for _, row := range t.rows {
		var line strings.Builder
		for i, n := range padding(row, widths) {
			if pad := strings.Repeat(" ", n); t.numeric[i] {
				line.WriteString(pad + row[i] + "  ")
			} else {
				line.WriteString(row[i] + pad + "  ")
			}
		}
		fmt.Fprintln(w, strings.TrimRight(line.String(), " "))
	}
}

// padding is the number of spaces that fill each cell. What cells are too long is taken from the
// others, from the left.
func padding(row []string, widths []int) []int {
	pads, excess := make([]int, len(row)), 0
	for i, cell := range row {
		room := widths[i] - utf8.RuneCountInString(cell)
		pads[i], excess = max(room, 0), excess+max(-room, 0)
	}
	for i, pad := range pads {
		taken := min(pad, excess)
		pads[i], excess = pad-taken, excess-taken
	}
	return pads
}

// join is a list of numbers for a table cell.
func join[T any](values []T) string {
	parts := make([]string, len(values))
	for i, v := range values {
		parts[i] = fmt.Sprint(v)
	}
	return strings.Join(parts, ",")
}

// orEmpty makes a null list an empty one in JSON.
func orEmpty[T any](values []T) []T {
	if values == nil {
		return []T{}
	}
	return values
}
