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

	// The library takes quadratic time in the number of subschemas, and keeps the path of each.
	maxSubschemas = 10_000
	maxPathBytes  = 2048
)

// compiled is one copy of a schema in the library's form.
type compiled struct {
	document   any
	root       *js.Schema
	negation   *js.Schema   // "not" root, under which the library builds no detailed errors
	subschemas []*js.Schema // all but the boolean and empty ones
}

func (s *Schema) compile() (out compiled, err error) {
	l := &loader{references: s.source.References}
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
	if out.root, err = c.Compile(rootURL); err != nil {
		return out, explainSchema(err)
	}
	out.negation, err = c.Compile(negationURL)
	return out, err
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
	references               []core.Reference
	subschemas, bytes, loads int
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
	if l.measure(document, 0) > maxPathBytes {
		return nil, errors.New("a path of keys and ids is longer than 2,048 bytes; shorten them")
	}
	if l.subschemas > maxSubschemas {
		return nil, errors.New("the schema and its references hold more than 10,000 objects and " +
			`booleans; share repeated parts with "$ref"`)
	}
	return document, nil
}

// measure counts the values that could be subschemas, and returns the length of the longest path.
func (l *loader) measure(value any, pathBytes int) int {
	longest := pathBytes
	switch value := value.(type) {
	case bool:
		l.subschemas++
	case []any:
		for _, item := range value {
			longest = max(longest, l.measure(item, pathBytes))
		}
	case map[string]any:
		l.subschemas++
		id, _ := value["$id"].(string)
		draft4ID, _ := value["id"].(string)
		for key, item := range value {
			longest = max(longest, l.measure(item, pathBytes+len(id)+len(draft4ID)+len(key)))
		}
	}
	return longest
}

// nestsTooDeeply reports whether a chain of subschemas for one value is longer than the limit. The
// library searches that chain on every visit.
func nestsTooDeeply(subschemas []*js.Schema) bool {
	heights := map[*js.Schema]int{}
	var height func(*js.Schema) int
	height = func(s *js.Schema) int {
		if heights[s] == 0 {
			heights[s] = core.MaxDepth // A cycle finds this value, and so exceeds the limit.
			highest := 0
			for _, child := range applied(s) {
				highest = max(highest, height(child))
			}
			heights[s] = highest + 1
		}
		return heights[s]
	}
	for _, s := range subschemas {
		if !strings.HasPrefix(s.Location, negationURL) && height(s) > core.MaxDepth {
			return true
		}
	}
	return false
}
