package millracetest

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/client"
)

// A failure shows at most so many lines of a list, and so many bytes of a key or value.
const shownLines, shownBytes = 20, 300

func countRecords(n int) string {
	if n == 1 {
		return "1 record"
	}
	return fmt.Sprintf("%d records", n)
}

// showBytes quotes as Go does, with backquotes where those spare JSON its escapes.
func showBytes(b []byte) string {
	if b == nil {
		return "null"
	}
	text, rest := string(b), ""
	if len(b) > shownBytes {
		text, rest = text[:shownBytes], fmt.Sprintf("... (%d bytes)", len(b))
	}
	if strings.Contains(text, `"`) && strconv.CanBackquote(text) {
		return "`" + text + "`" + rest
	}
	return strconv.Quote(text) + rest
}

// listValues shows what was wanted.
func listValues(want [][]byte, found []bool) string {
	return list("want", len(want), func(i int) (text, note string) {
		if !found[i] {
			note = "missing"
		}
		return showBytes(want[i]), note
	})
}

// listRecords shows what came, with the notes on some.
func listRecords(got []*client.Record, notes map[*client.Record]string) string {
	return list("got", len(got), func(i int) (text, note string) {
		r := got[i]
		where := fmt.Sprintf("partition %d, offset %d", r.Partition, r.Offset)
		if r.Key != nil {
			where += ", key " + showBytes(r.Key)
		}
		return fmt.Sprintf("%s (%s)", showBytes(r.Value), where), notes[r]
	})
}

// list shows n items. A long list begins shortly before the first item that has a note.
func list(title string, n int, item func(i int) (text, note string)) string {
	if n == 0 {
		return title + " no records"
	}
	first := 0
	for i := range n {
		if _, note := item(i); note != "" {
			first = max(min(i-3, n-shownLines), 0)
			break
		}
	}
	lines := []string{fmt.Sprintf("%s %s:", title, countRecords(n))}
	if first > 0 {
		lines = append(lines, fmt.Sprintf("... %d before", first))
	}
	for i := first; i < min(n, first+shownLines); i++ {
		text, note := item(i)
		if note != "" {
			text += "  <- " + note
		}
		lines = append(lines, text)
	}
	if rest := n - first - shownLines; rest > 0 {
		lines = append(lines, fmt.Sprintf("... %d more", rest))
	}
	return strings.Join(lines, "\n  ")
}
