// Package schemafile tells the type of a schema that somebody wants to register from a file.
package schemafile

import (
	"path/filepath"
	"strings"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

var typesByExtension = map[string]string{".avsc": schemas.Avro, ".proto": schemas.Protobuf, ".json": schemas.JSON}

// TypeOf returns the type that the name of a file stands for, or "".
func TypeOf(path string) string { return typesByExtension[strings.ToLower(filepath.Ext(path))] }
