package jsonschema

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// link is a $ref, or one of its dynamic forms.
type link struct {
	from     map[string]any
	keyword  string
	text     string   // as written
	base     *url.URL // of the resource in which it stands
	document string   // the URL that it leads to
	fragment string   // a JSON pointer, an anchor, or empty
}

func newLink(from map[string]any, keyword, text string, target url.URL, in scope) link {
	l := link{from: from, keyword: keyword, text: text, base: in.url, fragment: target.Fragment}
	target.Fragment = ""
	l.document = documentURL(in.url, &target)
	return l
}

// wants returns the document that the link asks for.
func (l link) wants() wanted {
	written, _, _ := strings.Cut(l.text, "#")
	return wanted{written: written, url: l.document, base: l.base}
}

// redirect makes the link lead into the document at address.
func (l link) redirect(address string) {
	l.from[l.keyword] = address + (&url.URL{Fragment: l.fragment}).String()
}

func (l link) hasPointer() bool { return strings.HasPrefix(l.fragment, "/") }

// repairRef removes a $ref that is no URL, and queues any other, since its target may stand outside
// the draft's keywords.
func (r *repairer) repairRef(object map[string]any, in scope) {
	value, has := object["$ref"]
	if !has {
		return
	}

	text, isText := value.(string)
	text = strings.ReplaceAll(text, `\`, "%5C")
	target, err := url.Parse(text)
	if !isText || err != nil {
		dropRef(object, "it is not a URL")
		return
	}
	object["$ref"] = text

	r.links = append(r.links, newLink(object, "$ref", text, *target, in))
}

// queueDynamicRefs queues the dynamic references that name a document, which may be a reference.
func (r *repairer) queueDynamicRefs(object map[string]any, in scope) {
	for _, keyword := range []string{"$dynamicRef", "$recursiveRef"} {
		text, _ := object[keyword].(string)
		target, err := url.Parse(text)
		namesDocument := err == nil && text != "" && text[0] != '#'
		if namesDocument && constraints[keyword].isIn(in.draft) {
			r.links = append(r.links, newLink(object, keyword, text, *target, in))
		}
	}
}

func dropRef(object map[string]any, why string) { dropLink(object, "$ref", why) }

func dropLink(object map[string]any, keyword, why string) {
	delete(object, keyword)
	note(object, finding{keyword: keyword, effect: gap, mistake: true, why: why})
}

// removedSuffix ends the name under which a removed member stays.
const removedSuffix = " (removed)"

// keepRemoved puts the objects and lists that a repair has removed back under other names, since a
// $ref may lead into them. Authors group definitions in objects whose members have any name.
func keepRemoved(object, original map[string]any) {
	for name, value := range original {
		_, isKept := object[name]
		_, isObject := value.(map[string]any)
		_, isList := value.([]any)
		if !isKept && (isObject || isList) {
			object[name+removedSuffix] = value
		}
	}
}

// followLinks repairs the targets of all queued links, and of those that this queues.
func (r *repairer) followLinks(whole scope) {
	for i := 0; i < len(r.links); i++ {
		r.followLink(r.links[i], whole)
	}
}

// followLink repairs the target of a link, and points the link to where that target is now.
func (r *repairer) followLink(l link, whole scope) {
	if l.base.Opaque != "" && l.wants().written != "" {
		// Under a URN, the library takes every relative link for one to that URN.
		l.redirect(l.document)
	}

	in, isHere := r.resources[l.document]
	if !isHere || r.prefersReference(l, in, whole) {
		r.followElsewhere(l, whole)
		return
	}
	r.noteHiddenReference(l, in, whole)

	if l.keyword != "$ref" {
		// A dynamic reference leads to an anchor, which the library finds.
		return
	}
	if l.fragment == "" || !l.hasPointer() && r.anchors[l.document+"#"+l.fragment] {
		// The library finds whole documents and anchors.
		return
	}
	if r.lead(l, in, l.fragment) {
		return
	}

	// By the draft it leads nowhere. Confluent's registry also starts at the document's root, reads
	// "+" as a space and "#/" as the root, looks for "$defs" in "definitions", and finds an id
	// wherever it stands.
	guesses := []string{l.fragment, strings.ReplaceAll(l.fragment, "+", " ")}
	if name, inDefs := strings.CutPrefix(l.fragment, "/$defs/"); inDefs {
		guesses = append(guesses, "/definitions/"+name)
	}
	if l.fragment == "/" {
		guesses = append(guesses, "")
	}
	if pointer, isNamed := r.named[l.text]; isNamed {
		guesses = append(guesses, pointer)
	}
	for _, pointer := range guesses {
		if r.lead(l, whole, pointer) {
			return
		}
	}

	dropRef(l.from, "it leads to nothing")
}

// namesOwnReference reports whether a link has the name of one of the document's own references.
func (r *repairer) namesOwnReference(l link) bool {
	w := l.wants()
	return w.written != "" && bestOf(r.version.Links, w).match >= sameURL
}

// prefersReference reports whether a link that leads to its own document means a reference instead. The
// document then has that URL only because another schema calls it by the same name.
func (r *repairer) prefersReference(l link, in, whole scope) bool {
	_, hasID := whole.root["$id"]
	isOwnID := hasID && whole.url.String() == l.document
	isOwnAddress := r.loader.bound[l.document] == r.version && in.url.String() == l.document
	return isOwnAddress && !isOwnID && r.namesOwnReference(l)
}

// noteHiddenReference notes a link to the document's own id that is also the name of a reference.
func (r *repairer) noteHiddenReference(l link, in, whole scope) {
	if in.url.String() == whole.url.String() && r.namesOwnReference(l) {
		why := "it leads to the schema's own id, and not to the reference of that name; rename one"
		note(l.from, finding{keyword: l.keyword, effect: assumed, why: why})
	}
}

// followElsewhere handles a link to a URL that no repaired subschema has as its id.
func (r *repairer) followElsewhere(l link, whole scope) {
	w := l.wants()
	c := r.loader.choose(r.version, w)
	pointer, isNamed := r.named[w.written]
	isLocal := isNamed && c.match == noMatch && l.keyword == "$ref"

	switch {
	case isLocal && (l.hasPointer() || l.fragment == ""):
		// The id stands outside the draft's keywords, such as in "$defs" in draft 7.
		r.lead(l, whole, pointer+l.fragment)
		return

	case c.rival != nil:
		why := fmt.Sprintf("the reference %.200q is both %v and %v, so the schema needs one of its own with that name",
			c.Name, c.Target, c.rival)
		dropLink(l.from, l.keyword, why)
		return

	case c.match == sameEnd:
		why := fmt.Sprintf("no reference has its name, so it counts as the reference %.200q; name that as it is written here", c.Name)
		note(l.from, finding{keyword: l.keyword, effect: assumed, why: why})
	}

	address := l.document
	if c.match != noMatch {
		address = r.loader.bind(address, c.Target)
	}
	l.redirect(address)
	if l.hasPointer() {
		r.loader.targets[address] = append(r.loader.targets[address], l.fragment)
	}
}

// lead makes a link lead to a pointer, and reports whether a subschema is there.
func (r *repairer) lead(l link, in scope, pointer string) bool {
	if pointer != "" && pointer[0] != '/' {
		return false
	}

	repaired, found := r.follow(in, pointer)
	if found && (repaired != l.fragment || in.url.String() != l.document) {
		l.from["$ref"] = in.url.String() + (&url.URL{Fragment: repaired}).String()
	}
	return found
}

// follow repairs the subschema at a pointer, and returns the pointer that leads to it after repairs.
func (r *repairer) follow(in scope, pointer string) (repaired string, found bool) {
	var value any = in.root
	inKeyword := false // the pointer ends within a keyword that has had its repair
	tokens := strings.Split(pointer, "/")

	for i, name := range splitPointer(pointer) {
		if object, _ := value.(map[string]any); isRepaired(object) {
			if _, wasRemoved := object[name+removedSuffix]; wasRemoved {
				name += removedSuffix
				tokens[i+1] += removedSuffix
			}
			_, constrains := constraints[name]
			inKeyword = constrains || slices.Contains(definitionKeywords(in.draft), name)
		}
		value = childOf(value, name)
	}

	object, isObject := value.(map[string]any)
	if isObject && !inKeyword {
		r.repair(object, in, false)
	}
	_, isBoolean := value.(bool)
	return strings.Join(tokens, "/"), isObject || isBoolean
}

// childOf returns a member of an object or an element of an array, or nil.
func childOf(value any, name string) any {
	switch value := value.(type) {
	case map[string]any:
		return value[name]
	case []any:
		i, err := strconv.Atoi(name)
		if err == nil && 0 <= i && i < len(value) {
			return value[i]
		}
	}
	return nil
}

// splitPointer returns the names in a JSON pointer.
func splitPointer(pointer string) []string {
	names := strings.Split(pointer, "/")[1:]
	for i, name := range names {
		names[i] = strings.ReplaceAll(strings.ReplaceAll(name, "~1", "/"), "~0", "~")
	}
	return names
}

var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

// joinPointer returns the JSON pointer of a path.
func joinPointer(path []string) string {
	var pointer strings.Builder
	for _, name := range path {
		pointer.WriteString("/" + pointerEscapes.Replace(name))
	}
	return pointer.String()
}
