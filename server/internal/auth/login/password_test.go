package login

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/sasl"
)

func TestAPasswordThatIsReplacedDuringTheDelayFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := apitest.NewCluster(t, 1)
		setPassword := func(password string) {
			credential, err := sasl.NewCredential(metadata.ScramSHA256, password, sasl.DefaultIterations)
			apitest.Must(t, err)
			cluster.MustChange(&metadata.AlterUsers{Changes: []metadata.UserChange{{Name: "alice", Set: []metadata.Credential{credential}}}})
		}
		setPassword("old")
		s := New(Deps{Metadata: cluster, Logger: slog.New(slog.DiscardHandler), Draining: t.Context()})
		s.penalties.fail("192.0.2.1", "alice", time.Second)

		result := make(chan error)
		go func() {
			_, err := s.CheckPassword(t.Context(), Password{Client: "192.0.2.1:1", Name: "alice", Password: "old"})
			result <- err
		}()
		synctest.Wait()
		setPassword("new")

		if err := <-result; err == nil {
			t.Error("the old password was accepted")
		}
	})
}
