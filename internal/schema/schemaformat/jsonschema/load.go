package jsonschema

import (
	"errors"
	"strings"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// loader replaces the library's loader, which reads files, with one that knows only the references.
type loader struct {
	source       core.Source
	patterns     *patterns
	size         *size
	bytes, loads int

	root   *core.Version
	bound  map[string]*core.Version      // by the URL under which the library asks for it
	below  map[*core.Version][]core.Link // see linksBelow
	chosen map[query]choice

	// targets has, by the URL of a document, the JSON pointers by which others refer into it.
	targets map[string][]string
}

func newLoader(source core.Source, patterns *patterns) *loader {
	root := rootVersion(source)
	return &loader{
		source:   source,
		patterns: patterns,
		size:     newSize(),
		root:     root,
		bound:    map[string]*core.Version{rootURL: root},
		below:    map[*core.Version][]core.Link{},
		chosen:   map[query]choice{},
		targets:  map[string][]string{},
	}
}

// Load returns the document that a $ref leads to.
func (l *loader) Load(url string) (any, error) {
	v := l.versionAt(url)
	found := v != nil
	if !found && !l.source.Lax {
		return nil, errors.New("a schema opens no file and no URL; " +
			"register that schema, and add a reference of that name")
	}

	l.loads++
	if found {
		l.bytes += len(v.Text)
	}
	if l.loads > 10*core.MaxReferences || l.bytes > core.MaxTotalBytes {
		return nil, errors.New(`the references are used under too many URLs; give each an "$id"`)
	}

	if !found {
		// The registry that stored the schema may have fetched this URL.
		document := placeholder(l.targets[url])
		return document, l.size.add(document, 0, 0)
	}
	return l.read(v, url)
}

// versionAt returns the version that the library means by a URL, or nil.
func (l *loader) versionAt(url string) *core.Version {
	if v := l.bound[url]; v != nil {
		return v
	}

	// No reference fits the $ref, or it stands where no repair has come.
	c := l.choose(l.root, wanted{written: url, url: url})
	if c.match == noMatch || c.rival != nil {
		return nil
	}
	l.bound[url] = c.Target
	return c.Target
}

// read parses and repairs the version at url.
func (l *loader) read(v *core.Version, url string) (any, error) {
	document, err := core.ParseSchemaJSON(v.Text)
	if err != nil {
		return nil, err
	}
	if err := l.size.add(document, 0, 0); err != nil {
		return nil, err
	}

	unversioned := withoutScheme(metaschemaOf(document)) == unversionedURL
	r := newRepairer(l, v)
	repaired := r.document(document, url, l.draftOf(document, v))
	if !unversioned || !r.needsLaterDraft {
		return repaired, nil
	}

	// The URL without a version means draft 4 to Confluent's registry, and the latest draft to
	// others. This document has keywords that only the second reading checks.
	document, _ = core.ParseSchemaJSON(v.Text) // it has succeeded above
	r = newRepairer(l, v)
	r.takesDraft4 = true
	return r.document(document, url, draft2020), nil
}

// draftOf returns the draft that a document names in "$schema", itself or through a reference that is
// its metaschema. Any other is draft 7, as in Confluent's registry.
func (l *loader) draftOf(document any, v *core.Version) draft {
	const maxMetaschemas = 10
	for range maxMetaschemas {
		url := metaschemaOf(document)
		if d, known := drafts[withoutScheme(url)]; known {
			return d
		}

		c := l.choose(v, wanted{written: url, url: url})
		if c.match == noMatch || l.bytes > core.MaxTotalBytes {
			break
		}
		v = c.Target
		l.bytes += len(v.Text)
		document, _ = core.ParseSchemaJSON(v.Text) // after an error it names no draft
	}
	return draft7
}

// placeholder returns a document that allows everything, at its root and at each of the pointers.
func placeholder(pointers []string) any {
	unknown := finding{effect: gap, why: "it is not among the schema's references"}
	root := map[string]any{}
	note(root, unknown)

	for _, pointer := range pointers {
		if strings.Count(pointer, "/") > core.MaxDepth {
			// No schema is that deep, so the library may report that the target is missing.
			continue
		}

		object := root
		for _, name := range splitPointer(pointer) {
			child, exists := object[name].(map[string]any)
			if !exists {
				child = map[string]any{}
				object[name] = child
			}
			object = child
		}
		if len(findingsOf(object)) == 0 {
			note(object, unknown)
		}
	}
	return root
}
