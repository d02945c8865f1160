package configs

import (
	"testing"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

func TestOnlyNewClustersReplaceBrokersByDefault(t *testing.T) {
	founded := startBrokers(t).state.View()
	old := &brokersWith{T: t, state: metadata.NewState()}
	old.apply(&metadata.SetLevel{Level: metadata.HealthLevel - 1})
	old.apply(&metadata.SetLevel{Level: metadata.MinLevel})
	upgraded := old.state.View()

	for _, c := range []struct {
		set               map[string]string
		founded, upgraded time.Duration
	}{
		{nil, 15 * time.Minute, 0},
		{map[string]string{replaceAfterKey: "60000"}, time.Minute, time.Minute},
		{map[string]string{replaceAfterKey: "-1"}, 0, 0},
		{map[string]string{replaceAfterKey: "60000", "millrace.rebalance.enable": "false"}, 0, 0},
	} {
		settings, err := NewBroker(c.set)
		if err != nil {
			t.Fatal(err)
		}
		inNew, inOld := settings.Responses(founded).ReplaceAfter, settings.Responses(upgraded).ReplaceAfter
		if inNew != c.founded || inOld != c.upgraded {
			t.Errorf("%v: %v in a new cluster and %v in an upgraded one", c.set, inNew, inOld)
		}
	}
}
