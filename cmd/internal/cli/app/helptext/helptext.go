// Package helptext lays out the parts of a command's help for a terminal of a given width. No
// function splits a word, so a line is too long only where a single word is.
package helptext

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// Tie stands for a space at which no line is broken.
const Tie = "\x00"

// rowHead matches the beginning of an item of a list, up to where its text begins: a term that is
// followed by two or more spaces, or a dash.
var rowHead = regexp.MustCompile(`^ *(?:[-*] |\S.*?  +)`)

// Prose fills each paragraph anew. A line that is indented or has columns is an item of a list and
// stays one, with a hanging indent. An indented line that calls the program is an example.
func Prose(text, program string, width int) string {
	type item struct{ head, text string }
	var items []item
	open := false // the last item may go on in the next line
	for line := range strings.SplitSeq(strings.Trim(text, "\n"), "\n") {
		body := strings.TrimLeft(line, " ")
		indent := line[:len(line)-len(body)]
		head := rowHead.FindString(line)
		switch {
		case body == "":
			items, open = append(items, item{}), false
		case indent != "" && strings.Contains(body, program+" ") && head == "":
			items, open = append(items, item{head: Examples(line, width, true)}), false
		case open && head == "" && len(indent) == length(items[len(items)-1].head):
			items[len(items)-1].text += " " + body
		case head != "":
			items, open = append(items, item{head, line[len(head):]}), true
		default:
			items, open = append(items, item{indent, body}), indent == ""
		}
	}
	lines := make([]string, len(items))
	for i, it := range items {
		lines[i] = Row(it.head, it.text, width)
	}
	return strings.Join(lines, "\n")
}

// Row puts text beside head and fills it with a hanging indent. Where that would leave the text a
// narrow column, the text goes below.
func Row(head, text string, width int) string {
	const narrowest, below = 30, 10
	words := strings.Fields(text)
	if len(words) == 0 {
		return strings.TrimRight(head, " ")
	}
	if length(head) > below && width-length(head) < narrowest {
		indent := strings.Repeat(" ", below)
		return strings.TrimRight(head, " ") + "\n" + fill(indent, indent, "", words, width)
	}
	return fill(head, strings.Repeat(" ", length(head)), "", words, width)
}

// Usage lays out a synopsis. What is in brackets stays on one line.
func Usage(line string, width int) string {
	var parts []string
	depth := 0
	for _, word := range strings.Fields(line) {
		if depth > 0 {
			parts[len(parts)-1] += " " + word
		} else {
			parts = append(parts, word)
		}
		depth += strings.Count(word, "[") + strings.Count(word, "{") - strings.Count(word, "]") - strings.Count(word, "}")
	}
	return fill("  ", "      ", "", parts, width)
}

// Examples lays out lines for a shell so that they can still be pasted. A comment that does not
// fit goes above its command. A command is continued with a backslash, and never within quotes;
// for a shell without such backslashes, continued is false and commands stay as long as they are.
func Examples(text string, width int, continued bool) string {
	var lines []string
	further := false // the line before ended in a backslash
	for line := range strings.SplitSeq(strings.Trim(text, "\n"), "\n") {
		body := strings.TrimLeft(line, " ")
		indent := line[:len(line)-len(body)]
		words, comment := shellWords(body)
		goesOn := len(words) > 0 && words[len(words)-1] == `\`
		switch {
		case length(line) <= width, further && comment != "":
			lines = append(lines, line)
		default:
			if comment != "" {
				lines = append(lines, fill(indent+"# ", indent+"# ", "", strings.Fields(comment), width))
			}
			if len(words) > 0 {
				lines = append(lines, command(indent, words, goesOn, width, continued))
			}
		}
		further = goesOn
	}
	return strings.Join(lines, "\n")
}

// command lays out the words of one line, and keeps each flag with its value where both fit.
func command(indent string, words []string, goesOn bool, width int, continued bool) string {
	const hanging, mark = "    ", ` \`
	if whole := indent + strings.Join(words, " "); !continued || length(whole) <= width {
		return whole
	}
	end := ""
	if goesOn {
		words, end = words[:len(words)-1], mark
	}
	var parts []string
	for i, word := range words {
		isValue := i > 0 && strings.HasPrefix(words[i-1], "-") && !strings.HasPrefix(word, "--") && parts[len(parts)-1] == words[i-1]
		if isValue && length(hanging+words[i-1]+" "+word+mark) <= width {
			parts[len(parts)-1] += " " + word
		} else {
			parts = append(parts, word)
		}
	}
	return fill(indent, hanging, mark, parts, width-len(mark)) + end
}

// shellWords splits a line at the spaces that a shell would, and keeps the quotes.
func shellWords(line string) (words []string, comment string) {
	var quote byte
	begin := 0
	for i := 0; i < len(line); i++ {
		switch c := line[i]; {
		case c == '\\' && quote != '\'':
			i++
		case c == quote:
			quote = 0
		case quote != 0:
		case c == '\'' || c == '"':
			quote = c
		case c == '#' && i == begin:
			return words, line[i+1:]
		case c == ' ':
			if i > begin {
				words = append(words, line[begin:i])
			}
			begin = i + 1
		}
	}
	if begin < len(line) {
		words = append(words, line[begin:])
	}
	return words, ""
}

// fill puts as many words on each line as fit, and mark after each line but the last.
func fill(first, indent, mark string, words []string, width int) string {
	var out strings.Builder
	line := first
	for i, word := range words {
		switch {
		case i == 0:
			line += word
		case length(line)+1+length(word) <= width:
			line += " " + word
		default:
			out.WriteString(line + mark + "\n")
			line = indent + word
		}
	}
	return strings.ReplaceAll(out.String()+line, Tie, " ")
}

func length(text string) int { return utf8.RuneCountInString(text) }
