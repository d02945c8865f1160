package schemacodec

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemaformat"
)

// UnparsedError is the error for a stored schema whose text does not parse. Clients still get the text.
type UnparsedError struct {
	ID    int32
	Cause error
}

// Error names the schema and the cause.
func (e *UnparsedError) Error() string {
	return fmt.Sprintf("schema %d was imported unchecked, and only a client's own library can use it, since Millrace cannot parse it: %.300v", e.ID, e.Cause)
}

// Unwrap makes it count as the registry's rejection of an invalid schema.
func (e *UnparsedError) Unwrap() error {
	return schemas.Errorf(schemas.InvalidSchema, "%s", e.Error())
}

// Unchecked is [schemaformat.Schema.Unchecked] for such a schema.
func (e *UnparsedError) Unchecked() []string {
	return []string{fmt.Sprintf("the whole schema is not checked, so its records are not decoded and fail payload validation; it does not parse: %.300v", e.Cause)}
}

// Copied is a schema that another registry has taken. Its text and id are kept even if it does not parse.
type Copied struct {
	// Parsed is nil if the text does not parse.
	Parsed *schemaformat.Schema
	// Text is what the registry stores.
	Text string
	// Unchecked has a sentence for each part that no record is checked against.
	Unchecked []string

	byMeaning, byText [32]byte
}

type (
	// Finder returns the version to which a reference leads.
	Finder = func(schemas.Reference) (schemas.Version, error)
	// IdentityOf returns the identity of that version.
	IdentityOf = func(schemas.Reference) [32]byte
)

// ParseCopied parses a version as laxly as it can. It fails only for what the registry cannot store.
func ParseCopied(v schemas.Version, find Finder, identityOf IdentityOf) (Copied, error) {
	source, err := sourceOf(v, find)
	if err != nil {
		return Copied{}, err
	}
	if err := checkStorable(source); err != nil {
		return Copied{}, err
	}

	parsed, err := schemaformat.Parse(source)
	if err != nil {
		unparsed := UnparsedError{Cause: err}
		return Copied{Text: v.Schema, Unchecked: unparsed.Unchecked(), byText: textIdentity(v, identityOf)}, nil
	}
	return copiedOf(parsed, v, find, identityOf), nil
}

// ParseSent parses a version that a client has sent. If the strict parser refuses it, it returns the
// refusal beside the result of [ParseCopied], with which it can still be found, or imported.
func ParseSent(v schemas.Version, find Finder, identityOf IdentityOf) (_ Copied, refusal, err error) {
	source, err := sourceOf(v, find)
	if err != nil {
		return Copied{}, nil, err
	}

	parsed, refusal := parseStrictly(source)
	if refusal != nil {
		copied, err := ParseCopied(v, find, identityOf)
		return copied, refusal, err
	}
	return copiedOf(parsed, v, find, identityOf), nil, nil
}

func copiedOf(parsed *schemaformat.Schema, v schemas.Version, find Finder, identityOf IdentityOf) Copied {
	return Copied{
		Parsed:    parsed,
		Text:      parsed.Text(),
		Unchecked: parsed.Unchecked(),
		byMeaning: Identity(parsed, v.References, find, identityOf),
		byText:    textIdentity(v, identityOf),
	}
}

// checkStorable rejects an unknown type, and a text that is empty, too large or not UTF-8.
func checkStorable(source schemaformat.Source) error {
	switch source.Type {
	case schemaformat.Avro, schemaformat.Protobuf, schemaformat.JSON:
	default:
		return schemas.Errorf(schemas.InvalidSchema, "invalid schema: unknown schema type %.40q; use AVRO, PROTOBUF or JSON", source.Type)
	}

	_, err := source.Clean()
	switch {
	case err == nil:
		return nil
	case len(source.Text) > schemaformat.MaxSchemaBytes:
		return schemas.Errorf(schemas.TooLarge, "%v", err)
	}
	return schemas.Errorf(schemas.InvalidSchema, "invalid schema: %v", err)
}

// IdentityFor returns the identity under which the schema is stored. known is the identity that its id
// has so far, or nil. Releases differ in what they parse, and an id must keep its identity among them.
func (c Copied) IdentityFor(known []byte) [32]byte {
	if c.Parsed == nil || bytes.Equal(known, c.byText[:]) {
		return c.byText
	}
	return c.byMeaning
}

// textIdentity is Identity for a text that does not parse. Registries store it, so it never changes.
func textIdentity(v schemas.Version, of IdentityOf) [32]byte {
	text := strings.TrimSpace(strings.ReplaceAll(v.Schema, "\r\n", "\n"))
	var compact bytes.Buffer
	if json.Compact(&compact, []byte(text)) == nil {
		text = compact.String()
	}

	references := strings.Join(referenceLines(v.References, of), "")
	return sha256.Sum256(fmt.Appendf(nil, "text %s %x%s", v.Type(), sha256.Sum256([]byte(text)), references))
}
