package protobuf

import (
	"errors"
	"strings"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/millrace/millrace/internal/schema/schemaformat/frame"

	// These packages register the files of google/type.
	_ "google.golang.org/genproto/googleapis/type/calendarperiod"
	_ "google.golang.org/genproto/googleapis/type/color"
	_ "google.golang.org/genproto/googleapis/type/date"
	_ "google.golang.org/genproto/googleapis/type/datetime"
	_ "google.golang.org/genproto/googleapis/type/dayofweek"
	_ "google.golang.org/genproto/googleapis/type/decimal"
	_ "google.golang.org/genproto/googleapis/type/expr"
	_ "google.golang.org/genproto/googleapis/type/fraction"
	_ "google.golang.org/genproto/googleapis/type/interval"
	_ "google.golang.org/genproto/googleapis/type/latlng"
	_ "google.golang.org/genproto/googleapis/type/localized_text"
	_ "google.golang.org/genproto/googleapis/type/money"
	_ "google.golang.org/genproto/googleapis/type/month"
	_ "google.golang.org/genproto/googleapis/type/phone_number"
	_ "google.golang.org/genproto/googleapis/type/postaladdress"
	_ "google.golang.org/genproto/googleapis/type/quaternion"
	_ "google.golang.org/genproto/googleapis/type/timeofday"
)

const confluentMeta = `syntax = "proto3";
package confluent;
import "google/protobuf/descriptor.proto";
message Meta {
  string doc = 1;
  map<string, string> params = 2;
  repeated string tags = 3;
  repeated Rule rules = 4;
}
message Rule {
  string name = 1;
  string doc = 2;
  string expr = 3;
  string sql = 4;
}
extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }
extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
extend google.protobuf.FileOptions { Meta file_meta = 1088; }
extend google.protobuf.MessageOptions { Meta message_meta = 1088; }`

const confluentDecimal = `syntax = "proto3";
package confluent.type;
message Decimal {
  bytes value = 1;
  uint32 precision = 2;
  int32 scale = 3;
}`

// confluentOldDecimal is the path under which Confluent's Go and Python clients shipped the decimal.
const confluentOldDecimal = `syntax = "proto3";
package confluent.type;
import public "confluent/type/decimal.proto";`

const confluentVariant = `syntax = "proto3";
package confluent.type;
message Variant {
  bytes metadata = 1;
  bytes value = 2;
}`

// builtin returns a file that needs no reference. It hides the other files that the program links.
func builtin(path string) (file protocompile.SearchResult, err error) {
	switch {
	case path == "confluent/meta.proto":
		file.Source = strings.NewReader(confluentMeta)
	case path == "confluent/type/decimal.proto":
		file.Source = strings.NewReader(confluentDecimal)
	case path == "confluent/types/decimal.proto":
		file.Source = strings.NewReader(confluentOldDecimal)
	case path == "confluent/type/variant.proto":
		file.Source = strings.NewReader(confluentVariant)
	case frame.IsBuiltinProto(path):
		file.Desc, err = protoregistry.GlobalFiles.FindFileByPath(path)
	default:
		err = errors.New("the import is not built in; register it, and add a reference of that name")
	}
	return file, err
}
