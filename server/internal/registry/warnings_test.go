package registry

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

// changesOfMeaning has pairs of schemas that can read each other's records, though wrongly.
var changesOfMeaning = []struct{ kind, before, after, change string }{
	{
		kind:   "AVRO",
		before: `{"type":"long","logicalType":"timestamp-millis"}`,
		after:  `{"type":"long","logicalType":"timestamp-micros"}`,
		change: "from timestamp-millis to timestamp-micros",
	},
	{
		kind:   "PROTOBUF",
		before: `syntax = "proto3"; message Order { int64 total = 1; }`,
		after:  `syntax = "proto3"; message Order { int64 total = 2; }`,
		change: "of Order changes from number 1 to 2",
	},
	{
		kind:   "PROTOBUF",
		before: `syntax = "proto3"; message Order { message Line { int64 net = 1; int64 tax = 2; } }`,
		after:  `syntax = "proto3"; message Order { message Line { int64 net = 2; int64 tax = 1; } }`,
		change: "of Order.Line changes from number 2 to 1",
	},
	{
		kind:   "PROTOBUF",
		before: `syntax = "proto3"; enum State { NEW = 0; PAID = 1; } message Order { map<string, State> states = 1; }`,
		after:  `syntax = "proto3"; enum State { NEW = 0; LOST = 1; PAID = 2; } message Order { map<string, State> states = 1; }`,
		change: "value PAID of State changes from number 1 to 2",
	},
}

const versionsOfS = "/subjects/s/versions"

func bodyOf(kind, schema string) string {
	return fmt.Sprintf(` {"schemaType":%q,"schema":%q}`, kind, schema)
}

func TestChangedMeaningIsIncompatible(t *testing.T) {
	for _, level := range []string{"BACKWARD", "FORWARD", "FULL_TRANSITIVE"} {
		for _, row := range changesOfMeaning {
			r := newRig(t)
			r.want(`PUT /config {"compatibility":"`+level+`"}`, 0)
			r.want("POST "+versionsOfS+bodyOf(row.kind, row.before), 0)

			code, body := r.send("POST " + versionsOfS + bodyOf(row.kind, row.after))
			if code != schemas.Incompatible || !strings.Contains(body, row.change) {
				t.Errorf("under %s the registration gets %s, want a refusal with %q", level, body, row.change)
			}

			_, body = r.send("POST /compatibility" + versionsOfS + bodyOf(row.kind, row.after))
			if !strings.Contains(body, `"is_compatible":false`) {
				t.Errorf("under %s the check of %q gets %s", level, row.change, body)
			}
		}
	}
}

func TestRenamedProtobufFieldKeepsItsMeaning(t *testing.T) {
	r := newRig(t)
	r.want("POST "+versionsOfS+bodyOf("PROTOBUF", `syntax = "proto3"; message Order { int64 total = 1; int64 tax = 2; }`), 0)
	r.want("POST "+versionsOfS+bodyOf("PROTOBUF", `syntax = "proto3"; message Order { int64 sum = 1; string note = 3; }`), 0)
}

func TestChangedMeaningGetsAWarningUnderNone(t *testing.T) {
	for _, row := range changesOfMeaning {
		r := newRig(t)
		var log strings.Builder
		r.deps.Logger = slog.New(slog.NewTextHandler(&log, nil))
		r.want(`PUT /config {"compatibility":"NONE"}`, 0)
		r.want("POST "+versionsOfS+bodyOf(row.kind, row.before), 0)

		for _, prefix := range []string{"/schemas/dry-run", "/compatibility", ""} {
			code, body := r.send("POST " + prefix + versionsOfS + "?unchecked=true" + bodyOf(row.kind, row.after))
			if code != 0 || !strings.Contains(body, row.change) {
				t.Errorf("at %q the response is %s, want a warning with %q", prefix, body, row.change)
			}
		}
		if count := strings.Count(log.String(), "changes the meaning"); count != 1 {
			t.Errorf("the log has %d warnings, want that of the registration: %s", count, &log)
		}
	}
}

// A registry may hold such versions. A copy brings them, and their producers still find them.
func TestChangedMeaningIsCopied(t *testing.T) {
	for _, row := range changesOfMeaning {
		r := newRig(t)
		for i, schema := range []string{row.before, row.after} {
			entry := fmt.Sprintf(`{"subject":"s","version":%d,"id":%[1]d,"schemaType":%q,"schema":%q}`, i+1, row.kind, schema)
			r.want("POST "+schemas.DumpPath+" "+entry, 0)
		}

		r.want("POST "+versionsOfS+bodyOf(row.kind, row.before), 0)
		r.want("POST "+versionsOfS+bodyOf(row.kind, row.after), 0)
	}
}
