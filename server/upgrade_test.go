package server

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

func TestFinalizeUpgrades(t *testing.T) {
	t.Parallel()
	config := testConfig(t)
	open := func(version string, finalize bool) *Broker {
		config.Version, config.FinalizeUpgrades = version, finalize
		b := openBroker(t, config)
		awaitReady(t, b)
		return b
	}
	// This version stands in for the previous release.
	if err := open(metadata.JoinVersion("old", metadata.MinLevel), true).Close(); err != nil {
		t.Fatal(err)
	}
	b := open("new", false)
	level := b.host.Meta().View().TargetLevel()
	if err := b.Close(); err != nil || level != metadata.MinLevel {
		t.Fatalf("level %d without the option (%v)", level, err)
	}

	meta := open("new", true).host.Meta()
	changed := make(chan struct{}, 1)
	defer meta.Watch(changed)()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for meta.View().Level() != metadata.NewestLevel {
		select {
		case <-changed:
		case <-ctx.Done():
			t.Fatal("the upgrade was not finalized")
		}
	}
}

func TestBadValuesForTheFloorAreRejected(t *testing.T) {
	for want, config := range map[string]Config{
		"--upgrade-without 2 names this broker": {NodeID: 2, UpgradeWithout: []int32{3, 2}},
		"--upgrade-without -1: want the id":     {NodeID: 2, UpgradeWithout: []int32{-1}},
		"serves only from cluster level":        {Version: metadata.JoinVersion("old", metadata.MinLevel-1)},
	} {
		config = config.withDefaults()
		if _, err := config.validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
