package jsonschema

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	baseURL     = "schema://registry/"
	rootURL     = baseURL + "(root)"
	negationURL = baseURL + "(not)"
)

// compiled is one copy of a schema in the library's form.
type compiled struct {
	root       *js.Schema
	negation   *js.Schema   // "not" root, under which the library builds no detailed errors
	subschemas []*js.Schema // all but the boolean and empty ones, in the order of their locations
	findings   map[*js.Schema][]finding
}

// compile returns a new copy of the schema.
func (s *Schema) compile() (compiled, error) {
	l := newLoader(s.source, &s.patterns)
	document, err := l.read(l.root, rootURL)
	if err != nil {
		return compiled{}, err
	}

	out := compiled{findings: map[*js.Schema][]finding{}}
	c := js.NewCompiler()
	c.DefaultDraft(js.Draft7)
	c.UseLoader(l)
	c.UseRegexpEngine(func(source string) (js.Regexp, error) { return s.patterns.compile(source), nil })
	c.AssertFormat() // a validator decides when to call the checks

	// Only a vocabulary sees every subschema, including the targets of dynamic references.
	c.AssertVocabs()
	c.RegisterVocabulary(&js.Vocabulary{URL: baseURL + "(vocabulary)", Compile: out.collect})

	negation := map[string]any{"not": map[string]any{"$ref": rootURL}}
	err = errors.Join(c.AddResource(rootURL, document), c.AddResource(negationURL, negation))
	if err != nil {
		return compiled{}, err
	}
	out.root, err = c.Compile(rootURL)
	if err != nil {
		return compiled{}, explainSchema(err)
	}
	out.negation, err = c.Compile(negationURL)
	if err != nil {
		return compiled{}, err
	}

	// The library's order varies, and all brokers must relax the same parts.
	slices.SortFunc(out.subschemas, func(a, b *js.Schema) int { return cmp.Compare(a.Location, b.Location) })
	return out, nil
}

// collect notes a subschema that the library has compiled. So the findings of a definition that
// nothing refers to never count.
func (c *compiled) collect(ctx *js.CompilerContext, object map[string]any) (js.SchemaExt, error) {
	s := ctx.Enqueue(nil)
	c.subschemas = append(c.subschemas, s)
	if found := findingsOf(object); len(found) > 0 {
		c.findings[s] = slices.Clone(found)
	}
	return nil, nil
}

func explainSchema(err error) error {
	if invalid, ok := errors.AsType[*js.SchemaValidationError](err); ok {
		if cause, ok := errors.AsType[*js.ValidationError](invalid.Err); ok {
			err = fmt.Errorf(`invalid keyword %.300v; correct it, or name its draft in "$schema"`,
				deepestCause(cause))
		}
	}
	return fmt.Errorf("%.1000s", withoutBase(err.Error()))
}

func withoutBase(text string) string {
	return ownParts.Replace(text)
}

// ownParts removes from a location what the schema's author has not written.
var ownParts = strings.NewReplacer(rootURL, "", baseURL, "", url.PathEscape(removedSuffix), "")
