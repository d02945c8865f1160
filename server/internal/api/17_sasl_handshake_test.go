package api

import (
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/login"
	"github.com/millrace/millrace/server/internal/sasl"
)

var aliceCredential = sync.OnceValues(func() (metadata.Credential, error) {
	return sasl.NewCredential(metadata.ScramSHA256, "secret", sasl.DefaultIterations)
})

// listenWithLogin makes Dial reach a listener with SASL, for the scripts. Package login has the other
// tests.
func (n *testNode) listenWithLogin(t *testing.T, cluster *apitest.Cluster) *testNode {
	credential, err := aliceCredential()
	apitest.Must(t, err)
	cluster.MustChange(&metadata.SetLevel{Level: metadata.SecurityLevel})
	cluster.MustChange(&metadata.AlterUsers{Changes: []metadata.UserChange{{Name: "alice", Set: []metadata.Credential{credential}}}})
	s, config := login.New(login.Deps{Metadata: cluster, Logger: n.Logger, Draining: n.Draining}), n.listener
	config.SASL = s.ForListener(login.Options{Listener: "SASL", MaxBytes: 1024, Offers: []login.Offer{
		{Mechanism: s.ByPassword(sasl.Plain), MaxLifetime: time.Hour}, {Mechanism: s.ByPassword(sasl.ScramSHA256)}}})
	n.ListenOnPipes(t, config, 0)
	return n
}
