package helptext

import (
	"fmt"
	"strings"
)

// Item is a command or a flag in a List.
type Item struct {
	// Name is all that is shown of an item that is not described.
	Name string
	// Head and Text are the two columns of one that is.
	Head, Text string
}

// List is a section of commands or flags.
type List struct {
	Title string
	Items []Item
	// Described is how many of the first items get a row. The others are only named.
	Described int
	// HeadWidth is the least width of the first column, with which several lists line up.
	HeadWidth int
}

// Add appends an item to a list that describes all of its items.
func (l *List) Add(item Item) {
	l.Items = append(l.Items, item)
	l.Described++
}

// Layout returns the list under its title, or nothing if it has no items.
func (l *List) Layout(width int) string {
	if len(l.Items) == 0 {
		return ""
	}
	described, others := l.Items[:l.Described], l.Items[l.Described:]
	if len(described) == 0 {
		return fill(l.Title+": ", "  ", "", names(others), width)
	}

	headWidth := l.HeadWidth
	for _, item := range described {
		headWidth = max(headWidth, length(item.Head))
	}

	lines := []string{l.Title + ":"}
	for _, item := range described {
		lines = append(lines, Row(fmt.Sprintf("  %-*s   ", headWidth, item.Head), item.Text, width))
	}
	if len(others) > 0 {
		lines = append(lines, fill("  Also: ", "        ", "", names(others), width))
	}
	return strings.Join(lines, "\n")
}

// names returns the name of each item, with a comma after all but the last.
func names(items []Item) []string {
	words := make([]string, len(items))
	for i, item := range items {
		words[i] = item.Name
		if i < len(items)-1 {
			words[i] += ","
		}
	}
	return words
}
