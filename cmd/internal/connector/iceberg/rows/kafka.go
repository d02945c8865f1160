package rows

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/columns"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/datafile"
	"github.com/millrace/millrace/internal/schema/schemaformat/core"
	"github.com/millrace/millrace/internal/schema/schemaformat/typed"
)

// kafkaFields returns the columns with which every table ends. addKafkaColumns has the same order.
func kafkaFields() []columns.Field {
	header := columns.Type{Kind: columns.Struct, Fields: []columns.Field{
		{ID: 10, Name: "key", Type: columns.Type{Kind: columns.String}, Required: true},
		{ID: 11, Name: "value", Type: columns.Type{Kind: columns.Binary}},
	}}
	headers := columns.Type{Kind: columns.List, Fields: []columns.Field{
		{ID: 9, Name: columns.ElementName, Type: header, Required: true},
	}}

	return []columns.Field{
		{ID: 1, Name: columns.PartitionName, Type: columns.Type{Kind: columns.Int}, Required: true},
		{ID: 2, Name: columns.OffsetName, Type: columns.Type{Kind: columns.Long}, Required: true},
		{ID: 3, Name: columns.TimestampName, Type: columns.Type{Kind: columns.TimestampTZ}, Required: true},
		{ID: 4, Name: columns.RecordKeyName, Type: columns.Type{Kind: columns.Binary}},
		{ID: 5, Name: "kafka_headers", Type: headers, Required: true},
		{ID: 6, Name: "kafka_tombstone", Type: columns.Type{Kind: columns.Boolean}, Required: true},
		{ID: 12, Name: "kafka_value_type", Type: columns.Type{Kind: columns.String}},
		{ID: 7, Name: "kafka_value", Type: columns.Type{Kind: columns.Binary}},
		{ID: 8, Name: columns.ErrorName, Type: columns.Type{Kind: columns.String}},
	}
}

// EmptySchema returns that of a table which has no column for its values yet.
func EmptySchema() *columns.Schema { return &columns.Schema{Fields: kafkaFields()} }

func endsWithKafkaFields(s *columns.Schema) bool {
	want := &columns.Schema{Fields: kafkaFields()}
	start := len(s.Fields) - len(want.Fields)
	return start >= 0 && want.Equal(&columns.Schema{Fields: s.Fields[start:]})
}

// valueFields returns the columns before the kafka_ ones.
func valueFields(s *columns.Schema) []columns.Field {
	return s.Fields[:len(s.Fields)-len(kafkaFields())]
}

// Day returns the UTC day since 1970 of a record's kafka_timestamp.
func Day(r *kgo.Record) int32 { return typed.DayOf(timestampOf(r)) }

// timestampOf returns a record's kafka_timestamp.
func timestampOf(r *kgo.Record) time.Time {
	if !hasUsableTimestamp(r) {
		return time.Unix(0, 0)
	}
	return r.Timestamp
}

// hasUsableTimestamp reports whether a record's time is of the years 1970 to 2261. DuckDB's filters miss rows
// of earlier days. A later time is one in microseconds or nanoseconds, whose "days" would each get a file.
func hasUsableTimestamp(r *kgo.Record) bool {
	const year2262 = 9_214_646_400

	seconds := r.Timestamp.Unix()
	return 0 <= seconds && seconds < year2262
}

// addKafkaColumns ends a row.
func (b *rowBuilder) addKafkaColumns(r *kgo.Record, result outcome, fault string) {
	b.addColumn(datafile.Int32Value(r.Partition), 0)
	b.addColumn(datafile.Int64Value(r.Offset), 0)
	b.addColumn(datafile.Int64Value(timestampOf(r).UnixMicro()), 0)
	b.addOptionalColumn(r.Key, r.Key != nil)
	b.addHeaderColumns(r.Headers)
	b.addColumn(datafile.BooleanValue(r.Value == nil), 0)
	b.addOptionalColumn(b.bytesOf(result.typeName), result.typeName != "")
	b.addOptionalColumn(r.Value, result.incomplete || fault != "")
	b.addOptionalColumn(b.bytesOf(fault), fault != "")
}

func (b *rowBuilder) addOptionalColumn(data []byte, isSet bool) {
	if isSet {
		b.addColumn(datafile.ByteArrayValue(data), 1)
	} else {
		b.addColumn(datafile.NullValue(), 0)
	}
}

// addHeaderColumns adds the column of the keys, and that of the values.
func (b *rowBuilder) addHeaderColumns(headers []kgo.RecordHeader) {
	// The definition levels.
	const noHeader, hasHeader, hasValue = 0, 1, 2

	if len(headers) == 0 {
		b.addColumn(datafile.NullValue(), noHeader)
		b.addColumn(datafile.NullValue(), noHeader)
		return
	}

	for i, header := range headers {
		key := b.bytesOf(core.EscapeText(header.Key))
		b.add(datafile.ByteArrayValue(key), min(i, 1), hasHeader)
	}
	b.column++

	for i, header := range headers {
		if header.Value == nil {
			b.add(datafile.NullValue(), min(i, 1), hasHeader)
		} else {
			b.add(datafile.ByteArrayValue(header.Value), min(i, 1), hasValue)
		}
	}
	b.column++
}

// bytesOf returns a copy of text that lasts as long as the row.
func (b *rowBuilder) bytesOf(text string) []byte {
	start := len(b.text)
	b.text = append(b.text, text...)
	return b.text[start:]
}
