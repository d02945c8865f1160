package avro

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/schema/schemaformat/core"
)

// In Avro a name is one type. If references lead to two versions of it, Confluent's Java client takes
// the first and its Python client the last, so the same bytes can mean two things. A new schema is
// refused for that. A stored one has both readings, and each record's bytes must decide.

// typeClash is a type with two definitions that encode differently.
type typeClash struct {
	name          string
	first, second origin
}

func (c typeClash) String() string {
	return fmt.Sprintf("the type %s has different definitions in %s and in %s", c.name, c.first.place, c.second.place)
}

// ErrClash is the error of Parse for a type with two definitions.
var ErrClash = errors.New("clients disagree on which counts, so make all references lead to one definition, or rename one")

const clashRemedy = "register a version whose references all lead to one definition, or rename one"

// origin is one definition of a type.
type origin struct {
	place  string // the version that has it
	layout string
}

// checkClashes looks for types of the schema that have two definitions. With Lax it notes them and sets
// s.rival, and otherwise it fails.
func (s *Schema) checkClashes(src core.Source) error {
	if len(src.Tree.Links) == 0 {
		return nil
	}

	all, err := parseAllVersions(src)
	if err != nil && !src.Lax {
		return err
	}
	if err != nil {
		// A version that its name hides does not parse.
		s.unchecked = append(s.unchecked, fmt.Sprintf("it is not checked that each type has one definition: %.300v", err))
		return nil
	}

	clashes := all.clashesIn(s.root)
	if len(clashes) == 0 {
		return nil
	}
	if !src.Lax {
		return fmt.Errorf("%v; %w", clashes[0], ErrClash)
	}

	var notes []string
	for _, clash := range clashes {
		notes = core.AppendNote(notes, "%v, so a record may match either, and is neither decoded nor encoded "+
			"if they read it differently; %s", clash, clashRemedy)
	}
	s.unchecked = append(notes, s.unchecked...)
	s.clash = clashes[0]
	s.rival = all.withLastVersions(src.Tree.Links)
	return nil
}

// allVersions is a schema that was parsed with every version in its tree.
type allVersions struct {
	schema  *Schema
	tops    map[*core.Version]*node // the outermost type of each version
	origins map[string][]origin     // by the name of the type
}

func parseAllVersions(src core.Source) (allVersions, error) {
	all := allVersions{tops: map[*core.Version]*node{}, origins: map[string][]origin{}}
	p := parser{types: map[string]*node{}, lax: true, budget: core.Budget{Visits: core.MaxSteps}}

	for _, link := range core.AllLinks(src.Tree.Links) {
		if all.tops[link.Target] != nil {
			continue
		}

		top, _, err := p.document(blankComments(link.Target.Text))
		if err != nil {
			return allVersions{}, fmt.Errorf("%v: %w", link.Target, err)
		}
		all.tops[link.Target] = top
		all.addOrigins(p.local, link.Target.String())
	}

	root, _, err := p.document(src.Text)
	if err != nil {
		return allVersions{}, err
	}
	all.addOrigins(p.local, "the schema itself")
	all.schema = &Schema{root: root, hasLogical: p.hasLogical, hasMap: p.hasMap}
	return all, nil
}

func (all allVersions) addOrigins(types map[string]*node, place string) {
	for name, n := range types {
		all.origins[name] = append(all.origins[name], origin{place: place, layout: n.layout()})
	}
}

// clashesIn returns the clashes among the types that root uses.
func (all allVersions) clashesIn(root *node) (clashes []typeClash) {
	used := map[string]bool{}
	replaceTypes(root, map[*node]bool{}, func(n *node) *node {
		used[n.name] = true
		return n
	})

	for _, name := range core.SortedKeys(all.origins) {
		origins := all.origins[name]
		other := slices.IndexFunc(origins, func(o origin) bool { return o.layout != origins[0].layout })
		if used[name] && other >= 0 {
			clashes = append(clashes, typeClash{name: name, first: origins[0], second: origins[other]})
		}
	}
	return clashes
}

// withLastVersions returns the schema as Python's client reads it: of the versions of a type, the one
// that is referred to last stands for all. It changes all.schema.
func (all allVersions) withLastVersions(links []core.Link) *Schema {
	last := map[string]*node{}
	isTop := map[*node]bool{}

	var visit func([]core.Link)
	visit = func(links []core.Link) {
		for _, link := range slices.Backward(links) {
			top := all.tops[link.Target]
			if top.named() && last[top.name] == nil {
				last[top.name] = top
			}
			if !isTop[top] {
				isTop[top] = true
				visit(link.Target.Links)
			}
		}
	}
	visit(links)

	all.schema.root = replaceTypes(all.schema.root, map[*node]bool{}, func(n *node) *node {
		if isTop[n] {
			return last[n.name]
		}
		return n
	})
	return all.schema
}

// replaceTypes puts the result of replace in the place of each named type in n, and returns the new n.
func replaceTypes(n *node, visited map[*node]bool, replace func(*node) *node) *node {
	if n.named() {
		n = replace(n)
	}
	if visited[n] {
		return n
	}
	visited[n] = true

	for _, f := range n.fields {
		f.typ = replaceTypes(f.typ, visited, replace)
	}
	for i, branch := range n.branches {
		n.branches[i] = replaceTypes(branch, visited, replace)
	}
	if n.element != nil {
		n.element = replaceTypes(n.element, visited, replace)
	}
	return n
}

// layout returns all of a definition that decides what its bytes mean. That leaves out docs, aliases and
// defaults, and has only the names of the named types within it.
func (n *node) layout() string { return string(n.appendLayout(nil)) }

func (n *node) appendLayout(dst []byte) []byte {
	dst = fmt.Appendf(dst, "(%d %d %q %q %d %d", n.kind, n.size, n.symbols, n.logical, n.precision, n.scale)
	for _, f := range n.fields {
		dst = fmt.Appendf(dst, " %q", f.name)
		dst = f.typ.appendUse(dst)
	}
	for _, branch := range n.branches {
		dst = branch.appendUse(dst)
	}
	if n.element != nil {
		dst = n.element.appendUse(dst)
	}
	return append(dst, ')')
}

func (n *node) appendUse(dst []byte) []byte {
	if n.named() {
		// A schema can use a name of a thousand bytes 200,000 times, so the layout has only its hash.
		name := sha256.Sum256([]byte(n.name))
		return fmt.Appendf(dst, " #%s", name[:16])
	}
	return n.appendLayout(dst)
}

// Readings returns the schemas that ReadingOf can return. The first is s.
func (s *Schema) Readings() []*Schema {
	if s.rival == nil {
		return []*Schema{s}
	}
	return []*Schema{s, s.rival}
}

// ReadingOf returns the schema with which to read a payload. That is s, unless a type has two
// definitions and only the other fits. It fails if both fit, and give different values.
func (s *Schema) ReadingOf(payload []byte) (*Schema, error) {
	if s.rival == nil {
		return s, nil
	}

	other, err := s.rival.decode(payload, core.Options{})
	if err != nil {
		return s, nil
	}
	own, err := s.decode(payload, core.Options{})
	if err != nil {
		return s.rival, nil
	}

	if !bytes.Equal(own, other) {
		return nil, fmt.Errorf("the record can be read in two ways: %v; %s", s.clash, clashRemedy)
	}
	return s, nil
}

// withClash adds to an encoder's error that the value may be meant for another definition of a type.
func (s *Schema) withClash(err error) error {
	if s.rival == nil {
		return err
	}
	return fmt.Errorf("%w. Note that %v; %s", err, s.clash, clashRemedy)
}
