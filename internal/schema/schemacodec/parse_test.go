package schemacodec

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"testing"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

func TestParseParts(t *testing.T) {
	for list, want := range map[string][2]bool{"key": {schemas.Key: true}, "value": {schemas.Value: true}, "value, key": {true, true}} {
		if got, err := ParseParts(list); err != nil || got != want {
			t.Errorf("%q gives %v, %v; want %v", list, got, err, want)
		}
	}

	for _, list := range []string{"", "key,", "keys", "key value"} {
		if _, err := ParseParts(list); err == nil {
			t.Errorf("%q is accepted", list)
		}
	}
}

func TestWordsOfAChoice(t *testing.T) {
	codec := newCodec()
	for word, want := range map[string]int32{"latest": avroLong, "2": 2, "counts-value:1": avroInt, "urn:text:latest": avroText} {
		if got, err := codec.find(t.Context(), "counts-value", word); err != nil || got.ID != want {
			t.Errorf("%q gives schema %d, %v; want %d", word, got.ID, err, want)
		}
	}

	for _, word := range []string{"0", "-2", "4294967297", ":1", "avro", "avro:", "avro:0"} {
		if _, err := codec.find(t.Context(), "counts-value", word); !schemas.Has(err, http.StatusBadRequest) {
			t.Errorf("%q gives %v, want a bad request", word, err)
		}
	}
}

// Registries store identities, so this test spells out what is hashed.
func TestIdentitiesNeverChange(t *testing.T) {
	referred := [32]byte{1}
	find := func(schemas.Reference) (schemas.Version, error) { return schemas.Version{Schema: `"int"`}, nil }
	identityOf := func(schemas.Reference) [32]byte { return referred }

	v := schemas.Version{Schema: "[ \"int\" ]\r\n", References: []schemas.Reference{{Name: "a", Subject: "b", Version: 3}}}
	copied, err := ParseCopied(v, find, identityOf)
	must(t, err)

	byMeaning := sha256.Sum256(fmt.Appendf(nil, "%x 61 62 3 %x", copied.Parsed.Fingerprint(), referred))
	if copied.IdentityFor(nil) != byMeaning {
		t.Error("the identity of a parsed schema has changed")
	}

	byText := sha256.Sum256(fmt.Appendf(nil, "text AVRO %x 61 62 3 %x", sha256.Sum256([]byte(`["int"]`)), referred))
	if copied.IdentityFor(byText[:]) != byText {
		t.Error("a schema that was stored unparsed has lost its identity")
	}
}

func TestDamagedSchemasCanBeImported(t *testing.T) {
	random := seeded()
	for range 500 {
		v := registered[random.IntN(len(registered))]
		at := random.IntN(len(v.Schema))
		v.Schema = v.Schema[:at] + randomText(random) + v.Schema[at+1:]

		sent, refusal, err := ParseSent(v, nil, nil)
		must(t, err)
		if sent.Parsed == nil && (refusal == nil || sent.Text != v.Schema || len(sent.Unchecked) == 0) {
			t.Fatalf("%q does not parse, but gives %+v and the refusal %v", v.Schema, sent, refusal)
		}

		stored, err := ParseCopied(schemas.Version{SchemaType: v.SchemaType, Schema: sent.Text}, nil, nil)
		must(t, err)
		if stored.IdentityFor(nil) != sent.IdentityFor(nil) {
			t.Fatalf("%q has another identity once it is stored as %q", v.Schema, sent.Text)
		}
	}
}
