package api

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/server/internal/api/access"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

func TestImportNeedsWriteAlterAndDelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newGuardedScene(t, false)
		s.node.Topic(t, secretTopic, 1, map[string]string{protocol.ImportSourceKey: "a/b"}, 1, 2)
		with := func(granted []access.Permission) error {
			s.grant(granted...)
			resp := s.alice.Request(t, apitest.ImportRequest(secretTopic, "a/b", 0, apitest.Batch(0)))
			return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
		}
		all := []access.Permission{{Operation: acl.Write, Type: acl.Topic}, {Operation: acl.Alter, Type: acl.Topic}, {Operation: acl.Delete, Type: acl.Topic}}
		for i, missing := range all {
			if err := with(slices.Concat(all[:i], all[i+1:])); err != kerr.TopicAuthorizationFailed {
				t.Errorf("without %v: %v", missing.Operation, err)
			}
		}
		apitest.Must(t, with(all))
	})
}
