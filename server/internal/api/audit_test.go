package api

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/api/access"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/auth/audit"
)

func TestEveryAdministrativeAPIIsAudited(t *testing.T) {
	administers := func(p access.Permission) bool {
		return slices.Contains([]kmsg.ACLOperation{acl.Create, acl.Delete, acl.Alter, acl.AlterConfigs, acl.ClusterAction}, p.Operation)
	}
	for _, row := range apis {
		want := slices.ContainsFunc(row.access.Needs, administers) && row.name != "AlterReplicaLogDirs" // which moves nothing
		want = want || row.name == "AlterShareGroupOffsets"                                             // which needs only Read, but no worker sends it
		if got := audit.IsChange(kmsg.RequestForKey(row.key)); got != want {
			t.Errorf("%s is audited: %v", row.name, got)
		}
	}
}
