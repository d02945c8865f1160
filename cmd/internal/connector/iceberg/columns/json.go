package columns

import (
	"bytes"
	"encoding/json"
	"fmt"
)

type structJSON struct {
	Type   Kind    `json:"type"`
	Fields []Field `json:"fields"`
}

type listJSON struct {
	Type            Kind `json:"type"`
	ElementID       int  `json:"element-id"`
	Element         Type `json:"element"`
	ElementRequired bool `json:"element-required"`
}

type mapJSON struct {
	Type          Kind `json:"type"`
	KeyID         int  `json:"key-id"`
	Key           Type `json:"key"`
	ValueID       int  `json:"value-id"`
	Value         Type `json:"value"`
	ValueRequired bool `json:"value-required"`
}

// MarshalJSON writes a type as appendix C of Iceberg's specification says.
func (t Type) MarshalJSON() ([]byte, error) {
	switch t.Kind {
	case Struct:
		return json.Marshal(structJSON{Type: Struct, Fields: t.Fields})
	case List:
		element := t.Fields[0]
		return json.Marshal(listJSON{Type: List, ElementID: element.ID, Element: element.Type, ElementRequired: element.Required})
	case Map:
		key, value := t.Fields[0], t.Fields[1]
		return json.Marshal(mapJSON{Type: Map, KeyID: key.ID, Key: key.Type, ValueID: value.ID, Value: value.Type, ValueRequired: value.Required})
	}
	return json.Marshal(t.String())
}

// UnmarshalJSON reads what MarshalJSON writes, and refuses Iceberg's other types.
func (t *Type) UnmarshalJSON(data []byte) (err error) {
	if bytes.HasPrefix(data, []byte(`"`)) {
		*t, err = unmarshalPrimitive(data)
	} else {
		*t, err = unmarshalNested(data)
	}
	return err
}

func unmarshalPrimitive(data []byte) (Type, error) {
	var kind Kind
	if err := json.Unmarshal(data, &kind); err != nil {
		return Type{}, err
	}

	switch kind {
	case Boolean, Int, Long, Float, Double, String, Binary, Date, Timestamp, TimestampTZ:
		return Type{Kind: kind}, nil
	}

	decimal := Type{Kind: Decimal}
	if _, err := fmt.Sscanf(string(kind), "decimal(%d,%d)", &decimal.Precision, &decimal.Scale); err != nil {
		return Type{}, fmt.Errorf("unknown type %.40q", kind)
	}
	return decimal, nil
}

func unmarshalNested(data []byte) (Type, error) {
	var nested structJSON
	if err := json.Unmarshal(data, &nested); err != nil {
		return Type{}, err
	}

	switch nested.Type {
	case Struct:
		return Type{Kind: Struct, Fields: nested.Fields}, nil

	case List:
		var list listJSON
		err := json.Unmarshal(data, &list)
		element := Field{ID: list.ElementID, Name: ElementName, Required: list.ElementRequired, Type: list.Element}
		return Type{Kind: List, Fields: []Field{element}}, err

	case Map:
		var m mapJSON
		err := json.Unmarshal(data, &m)
		key := Field{ID: m.KeyID, Name: KeyName, Required: true, Type: m.Key}
		value := Field{ID: m.ValueID, Name: ValueName, Required: m.ValueRequired, Type: m.Value}
		return Type{Kind: Map, Fields: []Field{key, value}}, err
	}
	return Type{}, fmt.Errorf("unknown type %.40q", nested.Type)
}
