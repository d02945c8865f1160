package jsonschema

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// repairer rewrites one parsed document, in place, into a form that the library takes. The library
// holds all of a document to its draft's metaschema, whereas Confluent's registry reads only what it
// needs. What a repair removes is noted as a finding of its subschema.
type repairer struct {
	loader  *loader
	version *core.Version // whose text the document is

	resources map[string]scope  // by URL
	anchors   map[string]bool   // by URL and fragment
	links     []link            // not followed yet
	named     map[string]string // the pointer of each object with an id or anchor, by that name as written

	// needsLaterDraft says that the document has a keyword or form that came after its draft.
	needsLaterDraft bool
	// takesDraft4 says that the forms of draft 4 are no mistakes, whatever the draft.
	takesDraft4 bool
}

// scope is the resource that a subschema belongs to: the document, or the nearest parent with an id.
type scope struct {
	url   *url.URL
	root  map[string]any
	draft draft
}

func newRepairer(l *loader, v *core.Version) *repairer {
	return &repairer{loader: l, version: v, resources: map[string]scope{}, anchors: map[string]bool{}, named: map[string]string{}}
}

// document repairs the document that was loaded from address.
func (r *repairer) document(value any, address string, d draft) any {
	object, isObject := value.(map[string]any)
	base, err := url.Parse(address)
	if !isObject || len(object) == 0 || err != nil {
		// These need no repair, or the library rejects them.
		return value
	}

	r.indexNames(object, nil)

	whole := scope{url: base, root: object, draft: d}
	r.resources[address] = whole
	object["$schema"] = d.libraryURL()
	whole = r.repair(object, whole, true)

	for _, pointer := range r.loader.targets[address] {
		r.follow(whole, pointer)
	}
	r.followLinks(whole)
	return object
}

// subschema returns the repaired form of a value that stands where a schema belongs.
func (r *repairer) subschema(value any, in scope) any {
	switch value := value.(type) {
	case bool:
		return value
	case map[string]any:
		r.repair(value, in, false)
		return value
	}

	unknown := map[string]any{}
	note(unknown, finding{effect: gap, mistake: true, why: "it is neither an object nor a boolean"})
	return unknown
}

// repair repairs a subschema and all below it, and returns its scope.
func (r *repairer) repair(object map[string]any, in scope, isRoot bool) scope {
	if isRepaired(object) || len(object) == 0 {
		return in
	}
	original := maps.Clone(object)
	object[findingsKey] = []finding(nil)

	in = r.identify(object, in, isRoot)
	r.repairRef(object, in)
	r.queueDynamicRefs(object, in)
	r.repairExclusive(object, "exclusiveMinimum", "minimum", in.draft)
	r.repairExclusive(object, "exclusiveMaximum", "maximum", in.draft)
	r.repairTuple(object, in.draft)
	repairAnnotations(object, in.draft)

	for _, name := range core.SortedKeys(object) {
		if k, constrains := constraints[name]; constrains {
			r.repairKeyword(object, name, k, in)
		}
	}
	r.repairDefinitions(object, in)
	keepRemoved(object, original)

	if _, hasRef := object["$ref"]; hasRef && in.draft < draft2019 {
		noteSiblingsOfRef(object, in.draft)
	}
	return in
}

func isRepaired(object map[string]any) bool {
	_, has := object[findingsKey]
	return has
}

// repairKeyword repairs one keyword that constrains values, or removes it.
func (r *repairer) repairKeyword(object map[string]any, name string, k keyword, in scope) {
	if !k.isIn(in.draft) {
		r.needsLaterDraft = r.needsLaterDraft || in.draft < k.first
		delete(object, name)
		why := fmt.Sprintf(`%s has no such keyword; name the schema's draft in "$schema"`, in.draft)
		if k.last == draft3 {
			why = "only draft 3 has that keyword"
		}
		note(object, finding{keyword: name, effect: ignored, why: why})
		return
	}

	value, fault := r.repairValue(object[name], name, k.form, in)
	if fault != nil {
		fault.keyword = name
		note(object, *fault)
	}
	if value == removed {
		delete(object, name)
	} else {
		object[name] = value
	}
}

// repairDefinitions repairs the subschemas that apply only where a $ref leads to them.
func (r *repairer) repairDefinitions(object map[string]any, in scope) {
	if content, has := object["contentSchema"]; has && in.draft >= draft2019 {
		object["contentSchema"] = r.subschema(content, in)
	}

	for _, name := range definitionKeywords(in.draft) {
		if definitions, isObject := object[name].(map[string]any); isObject {
			r.repairMembers(definitions, in)
		} else {
			delete(object, name)
		}
	}
}

// repairMembers repairs an object of subschemas.
func (r *repairer) repairMembers(members map[string]any, in scope) {
	for _, name := range core.SortedKeys(members) {
		members[name] = r.subschema(members[name], in)
	}
}

// repairExclusive turns the flag of draft 4, which makes a bound exclusive, into the later number.
func (r *repairer) repairExclusive(object map[string]any, name, boundName string, d draft) {
	switch value := object[name].(type) {
	case json.Number:
		if d == draft4 {
			r.needsLaterDraft = true
			note(object, finding{keyword: name, effect: repaired, mistake: true, why: "in draft 4 it is true or false"})
		}

	case bool:
		delete(object, name)
		if bound, hasBound := object[boundName]; hasBound && value {
			object[name] = bound
			delete(object, boundName)
		}
		if d != draft4 && !r.takesDraft4 {
			note(object, finding{keyword: name, effect: repaired, mistake: true, why: fmt.Sprintf("in %s it is a number", d)})
		}
	}
}

// repairTuple rewrites a list in "items" where the draft does not take it.
func (r *repairer) repairTuple(object map[string]any, d draft) {
	list, isList := object["items"].([]any)
	_, hasPrefix := object["prefixItems"]
	if !isList || len(list) > 0 && (d < draft2020 || hasPrefix) {
		return
	}

	delete(object, "items")
	if rest, has := object["additionalItems"]; has {
		object["items"] = rest
		delete(object, "additionalItems")
	}
	if len(list) > 0 {
		object["prefixItems"] = list
		note(object, finding{keyword: "items", effect: repaired, mistake: !r.takesDraft4, why: `in draft 2020-12 a list belongs in "prefixItems"`})
	}
}

// repairAnnotations removes the annotations that the library might reject, and notes those that a
// user may expect to be checked.
func repairAnnotations(object map[string]any, d draft) {
	for _, name := range textAnnotations {
		value, has := object[name]
		if _, isText := value.(string); has && !isText {
			delete(object, name)
			note(object, finding{keyword: name, effect: repaired, mistake: true, why: "it is not a string"})
		}
	}
	for _, name := range flagAnnotations {
		value, has := object[name]
		if _, isFlag := value.(bool); has && !isFlag && d >= draft7 {
			note(object, finding{keyword: name, effect: repaired, mistake: true, why: "it is not true or false"})
		}
	}
	for _, name := range uncheckedAnnotations {
		if _, has := object[name]; has {
			note(object, finding{keyword: name, effect: annotation})
		}
	}
	for _, name := range unusedAnnotations {
		delete(object, name)
	}
}

// noteSiblingsOfRef replaces the findings of a subschema whose draft ignores all beside its $ref.
func noteSiblingsOfRef(object map[string]any, d draft) {
	object[findingsKey] = slices.DeleteFunc(findingsOf(object), func(f finding) bool {
		_, constrains := constraints[f.keyword]
		return constrains || !f.mistake
	})

	for _, name := range core.SortedKeys(object) {
		if _, constrains := constraints[name]; constrains {
			why := fmt.Sprintf(`%s ignores what stands beside "$ref"; put both into "allOf"`, d)
			note(object, finding{keyword: name, effect: ignored, why: why})
		}
	}
}
