package jsonschema

import (
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

var anchorSyntax = map[draft]*regexp.Regexp{
	draft2019: regexp.MustCompile(`^[A-Za-z][-\w.:]*$`),
	draft2020: regexp.MustCompile(`^[A-Za-z_][-\w.]*$`),
}

// resolve returns the URL that target means in the scope, as the library finds it.
func (in scope) resolve(target *url.URL) *url.URL {
	resolved := in.url.ResolveReference(target)
	if !target.IsAbs() && in.url.Opaque != "" {
		// A URN has no path to which a relative one could be joined.
		resolved.Opaque = in.url.Opaque
	}
	return resolved
}

// identify repairs the ids and anchors of a subschema, and returns its scope. Of two subschemas with
// the same id or anchor, the first keeps it.
func (r *repairer) identify(object map[string]any, in scope, isRoot bool) scope {
	d := in.draft
	if named, known := drafts[withoutScheme(metaschemaOf(object))]; known && !isRoot {
		d = named
	}
	if !isRoot {
		delete(object, "$schema")
	}

	id, anchor := r.takeID(object, d)
	if id != nil {
		address := in.resolve(id)
		if _, taken := r.resources[address.String()]; !taken || isRoot {
			// Only a subschema with an id of its own may have another draft.
			in = scope{url: address, root: object, draft: d}
			r.resources[address.String()] = in
			object["$id"] = id.String()
			object["$schema"] = d.libraryURL()
		}
	}

	if in.draft >= draft2019 {
		r.repairAnchors(object, anchor, in)
	} else if anchor != "" && r.claimAnchor(anchor, in) {
		address, _ := object["$id"].(string)
		object["$id"] = address + (&url.URL{Fragment: anchor}).String()
	}
	return in
}

// takeID removes the id of a subschema, and returns its address, which may be nil, and its fragment.
func (r *repairer) takeID(object map[string]any, d draft) (address *url.URL, anchor string) {
	_, hasID := object["$id"]
	_, hasAnchor := object["$anchor"]
	if d == draft4 && (hasID || hasAnchor) {
		r.needsLaterDraft = true
	}

	keyword := "$id"
	if d == draft4 || r.takesDraft4 && !hasID {
		keyword = "id"
	}
	text, isText := object[keyword].(string)
	if _, has := object[keyword]; has && !isText {
		note(object, finding{keyword: keyword, effect: repaired, mistake: true, why: "it is not a string"})
	}
	delete(object, "$id")

	_, hasRef := object["$ref"]
	address, err := url.Parse(strings.ReplaceAll(text, `\`, "%5C"))
	if err != nil || hasRef && d < draft2019 {
		// It is no URL, or the draft ignores it beside a $ref.
		return nil, ""
	}

	anchor = address.Fragment
	address.Fragment = ""
	if address.String() == "" {
		return nil, anchor
	}
	return address, anchor
}

// repairAnchors removes the anchors of draft 2019-09 and later that are malformed or taken. The
// fragment of an id, which earlier drafts had for them, becomes one.
func (r *repairer) repairAnchors(object map[string]any, fragment string, in scope) {
	if _, has := object["$anchor"]; !has {
		object["$anchor"] = fragment
	}

	claimed := ""
	for _, keyword := range []string{"$dynamicAnchor", "$anchor"} {
		name, _ := object[keyword].(string)
		wellFormed := anchorSyntax[in.draft].MatchString(name)
		if wellFormed && name != claimed && r.claimAnchor(name, in) {
			claimed = name
		} else {
			delete(object, keyword)
		}
	}

	if _, isFlag := object["$recursiveAnchor"].(bool); !isFlag || in.draft != draft2019 {
		delete(object, "$recursiveAnchor")
	}
}

// claimAnchor reserves an anchor, and reports whether it was free.
func (r *repairer) claimAnchor(name string, in scope) bool {
	address := in.url.String() + "#" + name
	taken := r.anchors[address]
	r.anchors[address] = true
	return !taken
}

// indexNames fills r.named from a value that has had no repair yet.
func (r *repairer) indexNames(value any, path []string) {
	switch value := value.(type) {
	case []any:
		for i, item := range value {
			r.indexNames(item, append(path, strconv.Itoa(i)))
		}

	case map[string]any:
		for _, keyword := range []string{"$id", "id", "$anchor"} {
			name, isText := value[keyword].(string)
			if keyword == "$anchor" {
				name = "#" + name
			}
			name = strings.TrimSuffix(name, "#")
			if _, taken := r.named[name]; isText && !taken {
				r.named[name] = joinPointer(path)
			}
		}
		for _, name := range core.SortedKeys(value) {
			r.indexNames(value[name], append(path, name))
		}
	}
}
