package scheduler

import (
	"testing"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

func TestEarlyClaimsServeOnlyTheirOwnRound(t *testing.T) {
	due := []segment.Record{{Key: []byte("a"), Value: []byte("1")}, {Key: []byte("b"), Value: []byte("2")}}
	target := &metadata.Topic{Partitions: make([]metadata.Partition, 1)}
	own := round{target: target, settings: &configs.Topic{}, producer: segment.Producer{ID: 7, Epoch: 1}}.of(due)

	laterEpoch, otherTarget := own, own
	laterEpoch.producer.Epoch++
	otherTarget.target = new(*target)

	var early earlyBuild
	for name, other := range map[string]round{"epoch": laterEpoch, "target": otherTarget, "count": own.of(due[:1]), "start": own.of(due[1:])} {
		early.start(own, due, 1)
		if early.take(other) != nil {
			t.Errorf("the claims were used with another %s", name)
		}
	}

	early.start(own, due, 1)
	if claims := early.take(own); len(claims) != 1 || claims[0].records != len(due) {
		t.Errorf("got %+v, want one claim with all records", claims)
	}
	if early.take(own) != nil {
		t.Error("the claims were used twice")
	}
}
