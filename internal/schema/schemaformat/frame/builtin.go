package frame

import (
	"slices"
	"strings"
)

var builtinProtos = []struct{ directory, names string }{
	{"google/protobuf/", "any api compiler/plugin cpp_features descriptor duration empty " +
		"field_mask go_features java_features source_context struct timestamp type wrappers"},
	{"google/type/", "calendar_period color date datetime dayofweek decimal expr fraction " +
		"interval latlng localized_text money month phone_number postal_address quaternion " +
		"timeofday"},
	{"confluent/", "meta type/decimal type/variant types/decimal"},
}

// IsBuiltinProto reports whether a Protobuf schema may import path without a reference.
func IsBuiltinProto(path string) bool {
	path, isProto := strings.CutSuffix(path, ".proto")
	for _, group := range builtinProtos {
		if name, ok := strings.CutPrefix(path, group.directory); ok && isProto {
			return slices.Contains(strings.Fields(group.names), name)
		}
	}
	return false
}
