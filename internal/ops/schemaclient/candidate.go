package schemaclient

import (
	"cmp"
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// wrapperFields are those with which registries send a schema's text.
var wrapperFields = []string{"schema", "schemaType", "references", "subject", "version", "id", "guid", "deleted", "ts",
	"metadata", "ruleSet", "schemaTags", "unchecked", "warnings"}

// IsWrapped reports whether a text is a message of the API that has a schema in it. As a JSON Schema it
// would be valid, and accept every record.
func IsWrapped(text string) bool {
	var fields map[string]any
	if err := json.Unmarshal([]byte(text), &fields); err != nil {
		return false
	}

	for name := range fields {
		if !slices.Contains(wrapperFields, name) {
			return false
		}
	}
	_, hasText := fields["schema"].(string)
	return hasText
}

// CheckCompatible fails unless a schema is valid and compatible. Its result has only Unchecked and Warnings.
func (c Client) CheckCompatible(ctx context.Context, v schemas.Version) (schemas.Version, error) {
	verdict, err := c.Test(ctx, v)
	if err == nil && !verdict.Compatible {
		reasons := cmp.Or(strings.Join(verdict.Messages, ". "), "the registry gives no reason")
		err = schemas.Errorf(schemas.Incompatible, "the schema is incompatible with subject %q: %s", v.Subject, reasons)
	}
	return schemas.Version{Unchecked: verdict.Unchecked, Warnings: verdict.Warnings}, err
}

var referenceText = regexp.MustCompile(`^(.+?)=(.+):([^:]+)$`)

// ParseReference reads NAME=SUBJECT:VERSION.
func ParseReference(text string) (_ schemas.Reference, ok bool) {
	parts := referenceText.FindStringSubmatch(text)
	if parts == nil {
		return schemas.Reference{}, false
	}

	number, ok := schemas.ParseVersion(parts[3])
	return schemas.Reference{Name: parts[1], Subject: parts[2], Version: number}, ok
}
