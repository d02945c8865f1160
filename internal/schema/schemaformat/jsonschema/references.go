package jsonschema

import (
	"net/url"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// match says how well the name of a reference fits a $ref. A better one is greater.
type match int

const (
	noMatch match = iota
	// sameEnd: the name is only the end of the URL, so another schema may be meant.
	sameEnd
	// samePath: they differ only in a start such as "./" or "../".
	samePath
	// sameURL: both resolve to one URL.
	sameURL
	// sameText: the name is the $ref as it is written.
	sameText
)

// wanted is the document that a $ref or a "$schema" asks for.
type wanted struct {
	written string // without the fragment
	url     string
	base    *url.URL // against which it was resolved; may be nil
}

// choice is the reference that stands for a wanted document.
type choice struct {
	core.Link
	match match
	// rival is another version whose name fits as well, or nil.
	rival *core.Version
}

// rootVersion returns the schema with its references. Without a tree, all count as its own.
func rootVersion(source core.Source) *core.Version {
	root := &core.Version{Text: source.Text, Links: source.Tree.Links}
	if len(root.Links) > 0 {
		return root
	}

	for _, ref := range source.References {
		target := &core.Version{Subject: ref.Name, Text: ref.Text}
		root.Links = append(root.Links, core.Link{Name: ref.Name, Target: target})
	}
	return root
}

// query is the input of loader.choose.
type query struct {
	from *core.Version
	wanted
}

// choose returns the reference that a version means by w.
func (l *loader) choose(from *core.Version, w wanted) choice {
	c, known := l.chosen[query{from, w}]
	if !known {
		c = l.search(from, w)
		l.chosen[query{from, w}] = c
	}
	return c
}

// search looks among a version's own references, then among theirs, and then among all others, since
// Confluent's clients know them all by name.
func (l *loader) search(from *core.Version, w wanted) choice {
	own := bestOf(from.Links, w)
	if own.match > sameEnd {
		return own
	}

	best := own
	for _, v := range []*core.Version{from, l.root} {
		c := bestOf(l.linksBelow(v), w)
		if c.match > sameEnd {
			return c
		}
		if len(shortName(c.Name)) > len(shortName(best.Name)) {
			best = c
		}
	}
	return best
}

// linksBelow returns the direct and indirect references of a version, each once.
func (l *loader) linksBelow(v *core.Version) []core.Link {
	if links, known := l.below[v]; known {
		return links
	}

	var links []core.Link
	seen := map[core.Link]bool{}
	for _, link := range core.AllLinks(v.Links) {
		if !seen[link] {
			seen[link] = true
			links = append(links, link)
		}
	}
	l.below[v] = links
	return links
}

// bestOf returns the link that fits w best. Of those that fit alike, the longest name is the best.
func bestOf(links []core.Link, w wanted) (best choice) {
	for _, link := range links {
		m := w.matchOf(link.Name)
		if m == noMatch || m < best.match {
			continue
		}

		longer := len(shortName(link.Name)) - len(shortName(best.Name))
		switch {
		case m > best.match || longer > 0:
			best = choice{Link: link, match: m}
		case longer == 0 && link.Target.Text != best.Target.Text:
			best.rival = link.Target
		}
	}
	return best
}

func (w wanted) matchOf(name string) match {
	name = strings.TrimSuffix(name, "#")
	short := shortName(name)
	switch {
	case short == "":
		return noMatch
	case name == w.written:
		return sameText
	case w.isURLOf(name):
		return sameURL
	case short == shortName(w.written):
		return samePath
	case strings.HasSuffix("/"+w.url, "/"+short):
		return sameEnd
	}
	return noMatch
}

// isURLOf reports whether a name resolves to the wanted URL.
func (w wanted) isURLOf(name string) bool {
	if name == w.url {
		return true
	}
	// Most names end otherwise, and need no parsing.
	lastPart := name[strings.LastIndexByte(name, '/')+1:]
	if w.base == nil || !strings.HasSuffix(w.url, lastPart) {
		return false
	}

	target, err := url.Parse(name)
	return err == nil && documentURL(w.base, target) == w.url
}

// shortName returns a name without what makes it relative, and without an empty fragment.
func shortName(name string) string {
	name = strings.TrimSuffix(name, "#")
	for _, prefix := range []string{"./", "../", "/"} {
		for strings.HasPrefix(name, prefix) {
			name = name[len(prefix):]
		}
	}
	return name
}

// documentURL returns the URL of the document that target, which has no fragment, means at base.
func documentURL(base, target *url.URL) string {
	if base.Opaque != "" && target.String() != "" {
		// A URN has no path to which a relative one could be joined, so it counts as no id.
		base, _ = url.Parse(baseURL) // a constant
	}
	return scope{url: base}.resolve(target).String()
}

// bind returns a URL under which the library loads a version. That is address, unless another version
// has it, since the library knows one document for each URL.
func (l *loader) bind(address string, v *core.Version) string {
	if bound := l.bound[address]; bound != nil && bound != v {
		address, _, _ = strings.Cut(address, "?")
		address += "?" + url.Values{"subject": {v.Subject}, "version": {strconv.Itoa(int(v.Number))}}.Encode()
	}
	l.bound[address] = v
	return address
}
