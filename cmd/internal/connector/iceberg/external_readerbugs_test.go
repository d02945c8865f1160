//go:build external && unix

package iceberg_test

import (
	"regexp"

	"github.com/millrace/millrace/internal/testing/testlake"
)

// This file has the known bugs of the pinned readers. Each also shows in a table that Spark has written,
// and the other readers are held to the right result. Try without them when a pin changes.

var collectionOfStructs = regexp.MustCompile(`^(list<|map<\w+, )struct<`)

// readsNullAsEmpty reports whether a reader gives text for a null of some type. PyIceberg drops the nulls
// of a list or map of structs.
func readsNullAsEmpty(reader *testlake.Reader, columnType, text string) bool {
	isEmpty := text == "[]" || text == "{}"
	return reader == testlake.PyIceberg && isEmpty && collectionOfStructs.MatchString(columnType)
}

// cannotFilter reports whether a reader is known to fail with a filter. PyIceberg does on a file from
// before a decimal was widened, if the value has too many digits for that file.
func cannotFilter(reader *testlake.Reader, f testlake.Filter) bool {
	return reader == testlake.PyIceberg && f.Column == "to_decimal30" && f.Operator == "<="
}
