package configs

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// SchemasMaxBytesKey bounds the registry, which is part of a metadata snapshot.
const SchemasMaxBytesKey = "millrace.schemas.max.bytes"

// The strategies by which a record's subject is named.
const (
	ByTopicName       = "io.confluent.kafka.serializers.subject.TopicNameStrategy"
	ByRecordName      = "io.confluent.kafka.serializers.subject.RecordNameStrategy"
	ByTopicRecordName = "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"
)

const (
	validationDepthKey  = "millrace.schema.validation"
	validationActionKey = "millrace.schema.validation.action"
)

// These are by schemas.Part.
var (
	validationKeys = [2]string{"confluent.key.schema.validation", "confluent.value.schema.validation"}
	strategyKeys   = [2]string{"confluent.key.subject.name.strategy", "confluent.value.subject.name.strategy"}
)

var schemaBrokerKeys = []configKey{
	{name: SchemasMaxBytesKey, kind: typeLong, value: "16777216", low: 0, high: 32 << 20, dynamic: true,
		doc: "The size of all schemas in the registry. Each id, version and setting counts 256 bytes."},
}

func schemaTopicKeys() []configKey {
	keys := []configKey{
		{name: validationDepthKey, kind: typeString, value: "id", oneOf: []string{"id", "payload"},
			doc: "What schema validation checks: only the id, or also that the bytes match the schema."},
		{name: validationActionKey, kind: typeString, value: "reject", oneOf: []string{"reject", "count"},
			doc: "Whether a record that fails schema validation is rejected with its batch, or stored and only counted."},
	}
	for _, part := range schemas.Parts {
		keys = append(keys,
			configKey{name: validationKeys[part], kind: typeBoolean, value: "false",
				doc: "Whether each " + part.String() + " must name a schema of its subject."},
			configKey{name: strategyKeys[part], kind: typeString, value: ByTopicName, oneOf: []string{ByTopicName, ByRecordName, ByTopicRecordName},
				doc: "How schema validation names the subject of a " + part.String() + "."})
	}
	return keys
}

// Validation is how a topic's records are checked against the schema registry.
type Validation struct {
	// Strategies are by schemas.Part, and empty for one that is not checked.
	Strategies         [2]string
	Payload, OnlyCount bool
}

// Validates reports whether a topic's configs turn validation on.
func Validates(configs map[string]string) bool { return validated(configs) != [2]bool{} }

// validated returns which parts are checked. A topic that asks for the payload's check and names no
// part means the value, and would otherwise silently check nothing.
func validated(configs map[string]string) (on [2]bool) {
	for part, key := range validationKeys {
		on[part] = strings.EqualFold(strings.TrimSpace(configs[key]), "true")
	}
	if configs[validationKeys[schemas.Key]]+configs[validationKeys[schemas.Value]] == "" {
		on[schemas.Value] = strings.TrimSpace(configs[validationDepthKey]) == "payload"
	}
	return on
}

// keepValueValidation keeps the values of a topic checked when an alteration names the keys' validation,
// and so ends what the payload's check has meant alone. It adds the values' setting to after. What stored
// configs mean cannot change instead, since brokers of all releases must agree on it.
func keepValueValidation(before, after map[string]string, edits []Edit, replace bool) error {
	valueKey := validationKeys[schemas.Value]
	wasImplied := before[valueKey] == "" && validated(before)[schemas.Value]
	wantsPayload := strings.TrimSpace(after[validationDepthKey]) == "payload"
	namesValues := namesKey(edits, valueKey)
	if !wasImplied || !wantsPayload || namesValues || validated(after)[schemas.Value] {
		return nil
	}

	if replace {
		// The same request, sent again, would reset an added setting.
		return fmt.Errorf("with %s set, %s=payload no longer checks the values; also set %s to true or false",
			validationKeys[schemas.Key], validationDepthKey, valueKey)
	}

	after[valueKey] = "true"
	return nil
}

// validation returns nil for a topic without any.
func (s *Broker) validation(configs map[string]string) *Validation {
	if !Validates(configs) {
		return nil
	}
	v := &Validation{Payload: topicValue(validationDepthKey, configs, s) == "payload", OnlyCount: topicValue(validationActionKey, configs, s) == "count"}
	for part, on := range validated(configs) {
		if on {
			v.Strategies[part] = topicValue(strategyKeys[part], configs, s)
		}
	}
	return v
}
