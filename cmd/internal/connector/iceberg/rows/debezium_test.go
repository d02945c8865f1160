package rows

import (
	"fmt"
	"testing"
)

func avroDebezium(base, name string) string {
	return fmt.Sprintf(`{"type":%q,"connect.version":1,"connect.name":"io.debezium.time.%s"}`, base, name)
}

func TestDebeziumTimesInNewColumns(t *testing.T) {
	date := avroDebezium("int", "Date")

	for _, c := range []struct{ schema, column, json, want string }{
		{`["null",` + date + `]`, "date", `20455`, "2026-01-02"},
		{avroDebezium("long", "Timestamp"), "timestamp", `-1`, "1969-12-31T23:59:59.999"},
		{avroDebezium("long", "MicroTimestamp"), "timestamp", `1529507596945104`, "2018-06-20T15:13:16.945104"},
		{avroDebezium("string", "ZonedTimestamp"), "timestamptz", `"2026-01-02T03:04:05.5+01:00"`, "2026-01-02T02:04:05.5"},
		{avroMap(avroArray(date)), "map<string, list<date>>", `{"k":[0,1]}`, "[k:[1970-01-01 1970-01-02]]"},
		{avroDebezium("long", "NanoTimestamp"), "long", `1`, "1"},
		{avroDebezium("string", "Date"), "string", `"a"`, "a"},
	} {
		r := newRig(t)
		value := r.avro("x " + c.schema).encode(`{"x":` + c.json + `}`)
		r.wantRow(value, "x="+c.want)

		r.restart()
		r.wantRow(value, "x="+c.want)
		r.wantColumns("x: " + c.column)
	}
}

func TestDebeziumInfinityIsUnfit(t *testing.T) {
	r := newRig(t)
	p := r.avro("a "+avroArray(avroDebezium("long", "MicroTimestamp")), "b "+avroDebezium("string", "ZonedTimestamp"))

	r.wantUnfit(p.encode(`{"a":[9223372036825200000,0],"b":"infinity"}`), "a=[null 1970-01-01T00:00:00]",
		`field "a": the time is outside the years 1 to 9999; field "b": want a valid time`)
}

func TestDebeziumTimesGoOnFillingPlainColumns(t *testing.T) {
	// These are the columns that stored tables have for such fields.
	r := newRig(t)
	r.avro("after " + avroRecord("Value", "days "+avroArray(`"int"`), `millis "long"`, `zoned "string"`))
	r.start(nil, r.options)
	r.restart()

	date := avroDebezium("int", "Date")
	p := r.avro("after " + avroRecord("Value", "days "+avroArray(date), "millis "+avroDebezium("long", "Timestamp"),
		"zoned "+avroDebezium("string", "ZonedTimestamp"), "added "+date))

	r.wantRow(p.encode(`{"after":{"days":[2147483647],"millis":5,"zoned":"infinity","added":1}}`),
		"after={days=[2147483647] millis=5 zoned=infinity added=1970-01-02}")
	r.wantColumns("after: struct<days: list<int>, millis: long, zoned: string, added: date>")
}
