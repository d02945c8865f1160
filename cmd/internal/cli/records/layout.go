package records

import (
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

const (
	jsonLayout  = "json"
	linesLayout = `%v\n`
)

// recordLayout is the -f that is in force: --format json equals -f json.
func recordLayout(a *app.App, layout string, given bool) (string, error) {
	if slices.Contains([]string{"json", "jsonl", "ndjson"}, strings.ToLower(layout)) {
		layout = jsonLayout
	}
	switch {
	case a.Format == "json" && given && layout != jsonLayout:
		return "", app.Usagef("--format json and -f %q cannot be used together", layout).
			WithHint("leave one of them out: on records --format json is -f json")
	case a.Format == "json":
		return jsonLayout, nil
	case a.Format == "yaml":
		return "", app.Usagef("records have no yaml form").WithHint("use -f json or a layout such as -f '%k %v\\n'")
	}
	return layout, nil
}

// badLayout is the usage error about a layout.
func badLayout(layout string, reason any) error {
	return app.Usagef("-f '%s': %v", layout, reason).
		WithHint(`-f is json, or a layout of %v value, %k key, \n, \t and more, such as '%k:%v\n'; see --help`)
}

// layoutPart is a verb with its modifier, or the literal text between two verbs.
type layoutPart struct {
	verb     byte   // 0 for a literal
	modifier string // what stands in the verb's braces
	literal  string // with its escapes resolved
	source   string // as it was typed
}

// isText reports whether the part stands for bytes of the record, not for a number.
func (p layoutPart) isText() bool { return p.verb == 'k' || p.verb == 'v' || p.verb == 't' }

// layoutParts is a layout in pieces. franz-go reads and formats by layouts but does not tell what
// is in one, which the commands need for their checks and messages.
type layoutParts []layoutPart

// splitLayout splits a layout that franz-go has accepted.
func splitLayout(layout string) layoutParts {
	var parts layoutParts
	for layout != "" {
		part := firstPart(layout)
		layout = layout[len(part.source):]
		if last := len(parts) - 1; part.verb == 0 && last >= 0 && parts[last].verb == 0 {
			parts[last].literal += part.literal
			parts[last].source += part.source
			continue
		}
		parts = append(parts, part)
	}
	return parts
}

// firstPart is the verb, or the one literal byte, with which layout begins.
func firstPart(layout string) layoutPart {
	switch {
	case layout[0] == '\\':
		if r, _, rest, err := strconv.UnquoteChar(layout, 0); err == nil {
			return layoutPart{literal: string([]byte{byte(r)}), source: layout[:len(layout)-len(rest)]}
		}
	case layout[0] != '%' || len(layout) == 1:
	case strings.Contains("%{}", layout[1:2]):
		return layoutPart{literal: layout[1:2], source: layout[:2]}
	case strings.HasPrefix(layout[2:], "{"):
		modifier := layout[3 : 3+modifierLength(layout[1], layout[3:])]
		end := min(len(modifier)+4, len(layout))
		return layoutPart{verb: layout[1], modifier: modifier, source: layout[:end]}
	default:
		return layoutPart{verb: layout[1], source: layout[:2]}
	}
	return layoutPart{literal: layout[:1], source: layout[:1]}
}

// modifierLength finds the brace that closes a verb's modifier, with which text begins.
func modifierLength(verb byte, text string) int {
	// These modifiers enclose free text in a run of one delimiter: go[...], re##...##.
	for _, name := range []string{"go", "strftime", "re", "unpack"} {
		rest, ok := strings.CutPrefix(text, name)
		if !ok || verb == 'h' || rest == "" {
			continue
		}
		run := len(rest) - len(strings.TrimLeft(rest, rest[:1]))
		closing := strings.NewReplacer("{", "}", "[", "]", "(", ")").Replace(rest[:run])
		if at := strings.Index(rest[run:], closing); at >= 0 {
			return len(name) + 2*run + at
		}
	}
	for i, depth := 0, 1; i < len(text); i++ {
		switch text[i] {
		case '%':
			i++
		case '{':
			depth++
		case '}':
			if depth--; depth == 0 {
				return i
			}
		}
	}
	return len(text)
}

// has reports whether one of the verbs occurs outside of %h.
func (parts layoutParts) has(verbs string) bool {
	return slices.ContainsFunc(parts, func(p layoutPart) bool { return strings.IndexByte(verbs, p.verb) >= 0 })
}

// header is the layout of one header, or nil without %h.
func (parts layoutParts) header() layoutParts {
	for _, p := range parts {
		if p.verb == 'h' {
			return splitLayout(p.modifier)
		}
	}
	return nil
}

// flattened is the layout with the parts of a header in place of %h.
func (parts layoutParts) flattened() layoutParts {
	var all layoutParts
	for _, p := range parts {
		if p.verb == 'h' {
			all = append(all, splitLayout(p.modifier).flattened()...)
		} else {
			all = append(all, p)
		}
	}
	return all
}

// literals is all literal text of the layout, that of headers included.
func (parts layoutParts) literals() string {
	var text strings.Builder
	for _, p := range parts.flattened() {
		text.WriteString(p.literal)
	}
	return text.String()
}

// hasVerb reports whether the layout refers to the record at all.
func (parts layoutParts) hasVerb() bool {
	return slices.ContainsFunc(parts, func(p layoutPart) bool { return p.verb != 0 })
}

// delimited reports whether the field at i reaches up to the literal after it, or else to the end
// of the input, because it has neither a size nor a syntax of its own.
func (parts layoutParts) delimited(i int) bool {
	p := parts[i]
	return p.isText() && !parts.has(strings.ToUpper(string(p.verb))) &&
		p.modifier != "json" && !strings.HasPrefix(p.modifier, "re")
}
