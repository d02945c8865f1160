package registry

import (
	"testing"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

func TestSettingsStayUntilTheLastVersionIsDeletedPermanently(t *testing.T) {
	for name, paths := range map[string][]string{
		"the subject":  {"/subjects/s"},
		"each version": {"/subjects/s/versions/2", "/subjects/s/versions/1"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.want(enum("s", "A"), 0)
			r.want(enum("s", "A B"), 0)
			r.want(`PUT /config/s {"compatibility":"FULL_TRANSITIVE"}`, 0)
			r.want(`PUT /mode/s {"mode":"READWRITE"}`, 0)

			for _, path := range paths {
				r.want("DELETE "+path, 0)
			}
			for _, path := range paths {
				r.wantText("GET /config/s", "FULL_TRANSITIVE")
				r.wantText("GET /mode/s", "READWRITE")
				r.want("DELETE "+path+"?permanent=true", 0)
			}

			r.want("GET /config/s", schemas.NoSubjectConfig)
			r.want("GET /mode/s", schemas.NoSubjectMode)
			r.checkSnapshot()
		})
	}
}
