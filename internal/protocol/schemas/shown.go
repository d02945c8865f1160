package schemas

// Form is what a line of JSON says about the schema of its key or value.
type Form int

const (
	// Unstated is a part of a line that does not mention its schema. A writer's schema applies to it.
	Unstated Form = iota
	// AsStored is a part that a reader left as it is, though it was asked to decode. Its id is null.
	AsStored
	// AsJSON is a part that was decoded.
	AsJSON
)

// Shown says how a line of JSON shows a key or value, so that a writer can store it again.
type Shown struct {
	Form Form

	// ID is the schema's id in the registry from which the line was read. It is set for AsJSON, and
	// with GUID or GUIDUnknown.
	ID int32
	// GUID names that schema in any registry. It is zero if the line does not tell.
	GUID [16]byte
	// GUIDUnknown says that the registry could not tell what ID means, so that no writer can translate it.
	GUIDUnknown bool

	// The rest is set only for AsJSON.

	// Message is the full name of a Protobuf message.
	Message string
	// AvroJSON says that Avro is in its own JSON encoding.
	AvroJSON bool
}

// The fields of a line that a decoder adds. The arrays are indexed by Part.
var (
	IDFields      = [2]string{"key_schema_id", "value_schema_id"}
	MessageFields = [2]string{"key_message", "value_message"}
)

// The fields that are about both parts.
const (
	AvroJSONField = "avro_json"
	FaultField    = "decode_error"
	// GUIDsField has the GUID of each of the line's schemas, by its id. So an id that a user has put
	// into the line has none, and means a schema of the registry that is written to.
	GUIDsField = "schema_guids"
)
