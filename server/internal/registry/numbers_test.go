package registry

import (
	"math"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacopy"
)

// wantRefusal expects schemas.NotPermitted, and a part of the message.
func (r rig) wantRefusal(line, part string) {
	r.Helper()
	code, body := r.send(line)
	if code != schemas.NotPermitted || !strings.Contains(body, part) {
		r.Errorf("%.200s: %.400s, want a refusal with %q", line, body, part)
	}
}

func TestNoVersionFollowsTheHighestNumber(t *testing.T) {
	r := newRig(t)
	r.copyIn(schemacopy.Options{}, dumpWith(schemas.Version{Subject: "s", Version: math.MaxInt32, ID: 1, Schema: `"int"`}))

	r.wantRefusal(post("/subjects/s/versions", schemas.Version{Schema: `"long"`}), "the highest number")
	r.wantRefusal(post("/subjects/s/versions", schemas.Version{Schema: `"long"`, Version: 5}), "no next version")
}

func TestImportSaysThatItLeavesNoID(t *testing.T) {
	r := newRig(t)
	plan := r.copyIn(schemacopy.Options{}, dumpWith(schemas.Version{Subject: "s", Version: 1, ID: math.MaxInt32, Schema: `"int"`}))
	if !strings.Contains(strings.Join(plan.Notes, "\n"), "no id is left") {
		t.Errorf("notes = %q, want one that no id is left", plan.Notes)
	}

	r.wantRefusal(enum("n", "A"), "needs the mode IMPORT")
	r.want(`PUT /mode/n {"mode":"IMPORT"}`, 0)
	r.wantText(post("/subjects/n/versions", schemas.Version{Schema: `"long"`, ID: 5}), `"id":5`)
}

func TestRestoreIntoItsOwnClusterSkipsNoIDs(t *testing.T) {
	r := newRig(t)
	r.want(enum("gone", "A"), 0)
	backup := Dump(r.View().Registry())
	r.want("DELETE /subjects/gone", 0)
	r.want("DELETE /subjects/gone?permanent=true", 0)

	r.copyIn(schemacopy.Options{ForRecords: true, SameCluster: true}, backup)

	r.wantText(enum("next", "B"), `"id":2,`)
}
