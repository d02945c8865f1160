package jsonschema

import (
	"errors"
	"fmt"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/millrace/millrace/internal/schemaformat/core"
)

const (
	baseURL     = "schema://registry/"
	rootURL     = baseURL + "(root)"
	negationURL = baseURL + "(not)"
)

// compiled is one copy of a schema in the library's form.
type compiled struct {
	document   any
	root       *js.Schema
	negation   *js.Schema   // "not" root, under which the library builds no detailed errors
	subschemas []*js.Schema // all but the boolean and empty ones
}

func (s *Schema) compile() (out compiled, err error) {
	l := &loader{references: s.source.References, size: size{targets: map[string]bool{}}}
	if out.document, err = l.parse(s.source.Text); err != nil {
		return out, err
	}
	c := js.NewCompiler()
	c.DefaultDraft(js.Draft7)
	c.UseLoader(l)
	c.UseRegexpEngine(s.patterns.compile)
	// Only a vocabulary sees every subschema, including the targets of dynamic references.
	c.AssertVocabs()
	c.RegisterVocabulary(&js.Vocabulary{
		URL: baseURL + "(vocabulary)",
		Compile: func(ctx *js.CompilerContext, _ map[string]any) (js.SchemaExt, error) {
			out.subschemas = append(out.subschemas, ctx.Enqueue(nil))
			return nil, nil
		},
	})
	negation := map[string]any{"not": map[string]any{"$ref": rootURL}}
	err = errors.Join(c.AddResource(rootURL, out.document), c.AddResource(negationURL, negation))
	if err != nil {
		return out, err
	}
	if out.root, err = c.Compile(rootURL); s.source.Lax && breaksDraft(err) {
		return compiled{document: out.document, root: anything}, nil
	} else if err != nil {
		return out, explainSchema(err)
	}
	out.negation, err = c.Compile(negationURL)
	return out, err
}

// breaksDraft reports a mistake that other registries accept.
func breaksDraft(err error) bool {
	return errors.As(err, new(*js.SchemaValidationError)) || errors.As(err, new(*js.DuplicateAnchorError)) || errors.As(err, new(*js.DuplicateIDError))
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
	return strings.ReplaceAll(strings.ReplaceAll(text, rootURL, ""), baseURL, "")
}

// loader replaces the library's loader, which reads files, with one that knows only the references.
type loader struct {
	references   []core.Reference
	size         size
	bytes, loads int
}

// Load returns the reference with the longest name that ends url. The library has resolved the name
// against the $id of the schema that uses it, so the start of url can be anything.
func (l *loader) Load(url string) (any, error) {
	var best core.Reference
	for _, ref := range l.references {
		ref.Name = strings.TrimSuffix(ref.Name, "#")
		for _, prefix := range []string{"./", "../", "/"} {
			for strings.HasPrefix(ref.Name, prefix) {
				ref.Name = ref.Name[len(prefix):]
			}
		}
		if len(ref.Name) > len(best.Name) && strings.HasSuffix("/"+url, "/"+ref.Name) {
			best = ref
		}
	}
	if best.Name == "" {
		return nil, errors.New("a schema opens no file and no URL; " +
			"register that schema, and add a reference of that name")
	}
	l.loads, l.bytes = l.loads+1, l.bytes+len(best.Text)
	if l.loads > 10*core.MaxReferences || l.bytes > core.MaxTotalBytes {
		return nil, errors.New(`the references are used under too many URLs; give each an "$id"`)
	}
	return l.parse(best.Text)
}

func (l *loader) parse(text string) (any, error) {
	document, err := core.ParseSchemaJSON(text)
	if err != nil {
		return nil, err
	}
	return document, l.size.add(document, 0, 0)
}
