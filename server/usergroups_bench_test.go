package server

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/acl"
)

// BenchmarkUserGroupsRatio compares the produce rates of users with 100 groups and of one with none. Each
// group has an ACL on the topic, and each request has one small record, so the check weighs the most.
func BenchmarkUserGroupsRatio(b *testing.B) {
	c, settings := newStaffCluster(b)
	c.open(b, settings)

	groups := staffAnd(99)
	acls := []admin.ACL{{Principal: "User:none", Operation: acl.Write, ResourceType: acl.Topic, Resource: "t"}}
	for _, group := range groups {
		acls = append(acls, admin.ACL{Principal: "Group:" + group, Operation: acl.Write, ResourceType: acl.Topic, Resource: "t"})
	}
	apitest.Must(b, c.root.CreateACLs(b.Context(), acls...))

	const none, stored, inToken = 0, 1, 2
	producers := [...]*kgo.Client{
		none:    c.withPassword(b, "none"),
		stored:  c.withPassword(b, "stored", groups...),
		inToken: c.withToken(b, c.token("token", groups...)),
	}
	for _, producer := range producers {
		apitest.Must(b, writeToT(b, producer))
	}

	var took [len(producers)]time.Duration
	order := rand.New(rand.NewPCG(1, 2))
	for b.Loop() {
		for _, i := range order.Perm(len(producers)) {
			began := time.Now()
			apitest.Must(b, writeToT(b, producers[i]))
			took[i] += time.Since(began)
		}
	}
	b.ReportMetric(took[none].Seconds()/took[stored].Seconds(), "stored/none")
	b.ReportMetric(took[none].Seconds()/took[inToken].Seconds(), "token/none")
}
