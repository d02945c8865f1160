//go:build external && unix

package iceberg_test

import (
	"math"

	"github.com/millrace/millrace/internal/testing/testlake"
)

func evolution(s *scenario) {
	first := s.subject.avro(avroRecord("Event",
		`count "int"`, `ratio "float"`, "price "+avroDecimal(5, 2), `removed "string"`, `old_name "int"`, `qty "int"`))
	sendFirst := func() {
		s.send(first(object{"count": -1, "ratio": 0.1, "price": decimal("-999.99"), "removed": "", "old_name": 1, "qty": 2}),
			testlake.Row{"count": "-1", "ratio": "0.10000000149011612", "price": "-999.99", "removed": "''", "old_name": "1", "qty": "2"})
	}
	sendFirst()

	running := s.startCopy("format: registry")
	s.wantColumns = map[string]string{
		"count": "int", "ratio": "float", "price": "decimal(5,2)", "removed": "string", "old_name": "int", "qty": "int",
	}
	s.expectTable()

	// A row of the first schema waits for its commit while the second arrives.
	second := s.subject.avro(avroRecord("Event",
		`added "boolean"`, `qty "string"`, `new_name "int"`, "price "+avroDecimal(12, 2), `ratio "double"`, `count "long"`))
	sendFirst()
	s.send(second(object{"added": false, "qty": "two", "new_name": 1, "price": decimal("-9999999999.99"), "ratio": 0.1, "count": math.MaxInt64}),
		testlake.Row{"added": "false", "qty_string": "'two'", "new_name": "1", "price": "-9999999999.99", "ratio": "0.1", "count": "9223372036854775807"})
	s.awaitCommit()
	running.awaitLog("qty_string")

	// The decimal gets its third and fourth form in Parquet.
	for _, precision := range []int{20, 38} {
		price := "-" + nines(precision-2) + ".99"
		encode := s.subject.avro(avroRecord("Event", "price "+avroDecimal(precision, 2)))
		s.send(encode(object{"price": decimal(price)}), testlake.Row{"price": price})
		s.awaitCommit()
	}

	running.stop()
	sendFirst()
	s.startCopy("format: registry")

	s.wantColumns = map[string]string{
		"count": "long", "ratio": "double", "price": "decimal(38,2)", "removed": "string", "old_name": "int", "qty": "int",
		"added": "boolean", "new_name": "int", "qty_string": "string",
	}
	s.expectSnapshots(s.expectAroundCompaction().Snapshots)
}

// nestedEvolution changes a record that is a struct, the element of a list and the value of a map.
func nestedEvolution(s *scenario) {
	send := func(itemSchema, numberSchema string, item object, text string) {
		encode := s.subject.avro(avroRecord("Event",
			"one "+avroOptional(itemSchema),
			"many "+avroArray(avroOptional(`"Item"`)),
			"named "+avroMap(`"Item"`),
			"numbers "+avroArray(numberSchema)))

		s.send(encode(object{"one": item, "many": []any{item, nil, item}, "named": object{"a": item}, "numbers": []any{-1, 1}}),
			testlake.Row{"one": text, "many": "[" + text + ", null, " + text + "]", "named": "{'a': " + text + "}", "numbers": "[-1, 1]"})
		s.send(encode(object{"one": nil, "many": []any{}, "named": object{}, "numbers": []any{}}),
			testlake.Row{"many": "[]", "named": "{}", "numbers": "[]"})
	}
	sendFirst := func() {
		item := avroRecord("Item", `count "int"`, `qty "int"`, `ratio "float"`, `removed "int"`)
		send(item, `"int"`, object{"count": -1, "qty": 2, "ratio": 0.5, "removed": 3}, "{count: -1, qty: 2, ratio: 0.5, removed: 3}")
	}

	sendFirst()
	s.startCopy("format: registry")
	s.awaitCommit()

	send(avroRecord("Item", `count "long"`, `qty "string"`, `ratio "double"`), `"long"`,
		object{"count": 1 << 40, "qty": "two", "ratio": 0.1}, "{count: 1099511627776, qty_string: 'two', ratio: 0.1}")
	s.awaitCommit()

	send(avroRecord("Item", "a_list "+avroArray(`"int"`), "a_map "+avroMap(`"int"`), "a_struct "+avroRecord("Inner", `x "int"`)), `"long"`,
		object{"a_list": []any{1, 2}, "a_map": object{"k": 3}, "a_struct": object{"x": 4}}, "{a_list: [1, 2], a_map: {'k': 3}, a_struct: {x: 4}}")
	sendFirst()

	const item = "struct<a_list: list<int>, a_map: map<string, int>, a_struct: struct<x: int>, " +
		"count: long, qty: int, qty_string: string, ratio: double, removed: int>"
	s.wantColumns = map[string]string{"one": item, "many": "list<" + item + ">", "named": "map<string, " + item + ">", "numbers": "list<long>"}
	s.expectSnapshots(s.expectAroundCompaction().Snapshots)
}

// changedFormats has all three formats in one topic, and a value that is no record.
func changedFormats(s *scenario) {
	inAvro := s.subject.avro(avroRecord("Event", `id "int"`))
	s.send(inAvro(object{"id": 1}), testlake.Row{"id": "1"})
	s.startCopy("format: registry")
	s.awaitCommit()

	inProtobuf := s.subject.protobuf(`syntax = "proto3"; message Event { int64 id = 1; map<string, int32> counts = 2; }`)
	unknownField := []byte{15 << 3, 1}
	s.sendPartial(append(inProtobuf("id: 2"), unknownField...), testlake.Row{"id": "2", "counts": "{}", "kafka_value_type": "'Event'"})

	inJSON := s.subject.jsonSchema(jsonObjectSchema([]field{
		{name: "id", schema: `{"type": "integer"}`},
		{name: "tags", schema: `{"type": "array", "items": {"type": "string"}}`},
	}))
	s.send(inJSON(`{"id": 3, "tags": ["a"]}`), testlake.Row{"id": "3", "tags": "['a']"})

	bare := s.subject.avro(`"string"`)
	s.send(bare("four"), testlake.Row{"value": "'four'"})

	s.wantColumns = map[string]string{"id": "long", "counts": "map<string, int>", "tags": "list<string>", "value": "string"}
	s.expectAroundCompaction()
}

func editedColumns(s *scenario) {
	s.send([]byte(`{"price": 1.25, "qty": 2, "removed": true}`), testlake.Row{"price": "1.25", "qty": "2", "removed": "true"})
	running := s.startCopy("format: json", `columns: {price: "decimal(5,2)", qty: long, removed: boolean}`)
	s.awaitCommit()
	running.stop()

	s.send([]byte(`{"price": 123456789012.50, "qty": "two", "added": 0}`),
		testlake.Row{"price": "123456789012.50", "qty_string": "'two'", "added": "0"})
	s.startCopy("format: json", `columns: {added: long, qty: string, price: "decimal(20,2)"}`)

	s.wantColumns = map[string]string{"price": "decimal(20,2)", "qty": "long", "removed": "boolean", "added": "long", "qty_string": "string"}
	s.expectAroundCompaction()
}
