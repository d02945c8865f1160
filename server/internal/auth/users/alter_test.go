package users

import (
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func newService(t testing.TB, superusers ...string) *Service {
	cluster := apitest.NewCluster(t, 1)
	return New(Config{Cluster: cluster, Switches: func() metadata.Switches { return cluster.View().Switches() },
		Superusers: superusers, Logger: slog.New(slog.DiscardHandler)})
}

// upsertion sets a password of a user, with options unless they are empty.
func upsertion(name, options string) *kmsg.AlterUserSCRAMCredentialsRequest {
	req := &kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
		{Name: name, Mechanism: 1, Iterations: 4096, Salt: []byte{1}, SaltedPassword: make([]byte, 32)}}}
	if options != "" {
		req.UnknownTags.Set(tags.AlterUser, []byte(options))
	}
	return req
}

// Whoever may alter users must not become a superuser by that.
func TestOnlySuperusersChangeSuperusers(t *testing.T) {
	s := newService(t, "User:named")
	for _, step := range []struct {
		superuser     bool
		name, options string
		want          error
	}{
		{true, "root", `{"name":"root","superuser":true}`, nil},
		{false, "root", "", kerr.ClusterAuthorizationFailed},
		{false, "named", "", kerr.ClusterAuthorizationFailed},
		{false, "eve", `{"name":"eve","superuser":true}`, kerr.ClusterAuthorizationFailed},
		{false, "eve", `{"name":`, kerr.InvalidRequest},
		{false, "eve", `{"name":"eve","exists":false}`, nil},
		{true, "named", "", nil},
		{true, "root", `{"name":"root","superuser":false}`, nil}, // super.users is left
	} {
		resp := s.Alter(t.Context(), Caller{Superuser: step.superuser}, upsertion(step.name, step.options), nil)
		if got := kerr.ErrorForCode(resp.Results[0].ErrorCode); got != step.want {
			t.Errorf("%+v: %v", step, got)
		}
	}
}

func FuzzAlterOptions(f *testing.F) {
	for _, seed := range []string{`{"name":"a","superuser":true,"exists":false}`, `{"name":"b","exists":true}`, "null", "["} {
		f.Add("a", seed)
	}
	f.Fuzz(func(t *testing.T, name, options string) {
		s := newService(t)
		resp := s.Alter(t.Context(), Caller{}, upsertion(name, options), nil)
		if view := s.config.Cluster.View(); len(resp.Results) == 0 || view.HasSuperuser() {
			t.Errorf("results %v; a superuser was made: %v", resp.Results, view.HasSuperuser())
		}
	})
}
