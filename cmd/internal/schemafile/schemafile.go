// Package schemafile has the checks of a schema that somebody wants to register from a file.
package schemafile

import (
	"context"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

var typesByExtension = map[string]string{".avsc": schemas.Avro, ".proto": schemas.Protobuf, ".json": schemas.JSON}

// TypeOf returns the type that the name of a file stands for, or "".
func TypeOf(path string) string { return typesByExtension[strings.ToLower(filepath.Ext(path))] }

// wrapperFields are those with which registries send a schema's text.
var wrapperFields = []string{"schema", "schemaType", "references", "subject", "version", "id", "guid", "deleted", "ts",
	"metadata", "ruleSet", "schemaTags", "unchecked"}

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

// CheckCompatible fails unless a schema is valid and compatible. Its result has only Unchecked.
func CheckCompatible(ctx context.Context, registry schemaclient.Client, v schemas.Version) (schemas.Version, error) {
	verdict, err := registry.Test(ctx, v)
	if err == nil && !verdict.Compatible {
		err = schemas.Errorf(schemas.Incompatible, "the schema is incompatible with subject %q: %s", v.Subject, strings.Join(verdict.Messages, ". "))
	}
	return schemas.Version{Unchecked: verdict.Unchecked}, err
}
