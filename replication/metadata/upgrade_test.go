package metadata

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"
)

// registerNew registers a broker with a release that supports level 2.
func registerNew(n NodeID) *RegisterBroker {
	r := register(n)
	r.Version = JoinVersion("0.2.0", 2)
	return r
}

func confirm(n NodeID) *ConfirmLevel {
	return &ConfirmLevel{Node: n, Incarnation: register(n).Incarnation, Level: 2}
}

// upgraded is a trio at level 1 whose brokers all support level 2.
func upgraded(t *testing.T) *machine {
	m := trio(t)
	for n := NodeID(1); n <= 3; n++ {
		m.want(OK, registerNew(n))
	}
	return m
}

// wantLevels checks the state, and replaces it with its snapshot so that each step is also tested
// after a restore.
func (m *machine) wantLevels(level, target Level, unconfirmed ...NodeID) {
	m.Helper()
	if err := m.Restore(bytes.NewReader(m.bytes())); err != nil {
		m.Fatal(err)
	}
	v := m.View()
	var waiting []NodeID
	for b := range v.Brokers() {
		if !v.Confirmed(b) {
			waiting = append(waiting, b.Node)
		}
	}
	if v.Level() != level || v.TargetLevel() != target || !slices.Equal(waiting, unconfirmed) {
		m.Fatalf("level %d, target %d, waiting for %v; want %d, %d, %v", v.Level(), v.TargetLevel(), waiting, level, target, unconfirmed)
	}
}

func TestLevelIsInForceWhenAllHaveConfirmed(t *testing.T) {
	m := upgraded(t)
	m.want(OK, confirm(1)) // before SetLevel it does not count
	m.want(OK, &SetLevel{Level: 1})
	m.wantLevels(1, 1)
	m.want(OK, &SetLevel{Level: 2})
	m.wantLevels(1, 2, 1, 2, 3)
	m.want(OK, confirm(1))
	m.want(OK, confirm(1))
	m.want(OK, &SetLevel{Level: 2})
	m.want(OK, &ConfirmLevel{Node: 2, Incarnation: 0x1001, Level: 2})
	m.want(OK, &ConfirmLevel{Node: 2, Incarnation: 0x1002, Level: 1})
	m.want(OK, confirm(9))
	m.wantLevels(1, 2, 2, 3)
	m.want(OK, confirm(2))
	m.want(OK, confirm(3))
	m.wantLevels(2, 2)

	m.want(OK, registerNew(4))
	m.want(InvalidLevel, &SetLevel{Level: 1})
	m.want(InvalidLevel, &SetLevel{Level: -1})
	m.wantLevels(2, 2)
}

func TestPendingLevelFollowsTheBrokers(t *testing.T) {
	m := upgraded(t)
	m.want(OK, &SetLevel{Level: 2})
	m.want(OK, confirm(1))
	m.want(OK, confirm(2))
	restarted, replaced := registerNew(1), registerNew(2)
	restarted.Start, restarted.Session = 2, 7
	replaced.Incarnation, replaced.Replaces = 0xf2, 0x1002
	m.want(OK, restarted)
	m.want(OK, replaced)
	m.want(OK, registerNew(4))
	m.wantLevels(1, 2, 2, 3, 4)
	m.want(OK, &ConfirmLevel{Node: 2, Incarnation: 0xf2, Level: 2})
	m.want(OK, confirm(4))
	m.wantLevels(1, 2, 3)
	m.want(OK, &UnregisterBroker{Node: 3, Incarnation: 0x1003})
	m.wantLevels(2, 2)
}

func TestLevelOfAClusterWithoutBrokersIsInForceAtOnce(t *testing.T) {
	m := newMachine(t)
	m.want(OK, &BootstrapCluster{ClusterID: "c"})
	m.want(OK, &SetLevel{Level: 2})
	m.wantLevels(2, 2)
}

// A SetLevel in the log stops a broker that went back, so the state must not say that it still can.
func TestSetLevelWaitsForABrokerThatWentBack(t *testing.T) {
	m := upgraded(t)
	m.want(OK, register(3))
	m.want(OK, &SetLevel{Level: 2})
	m.want(OK, confirm(1))
	m.want(OK, confirm(2))
	m.wantLevels(1, 2, 3)
}

func TestOldReleaseIsNeverToldToGiveUpItsDisk(t *testing.T) {
	m := upgraded(t)
	m.want(OK, registerNew(4))
	m.want(OK, &UnregisterBroker{Node: 4, Incarnation: 0x1004})
	m.want(OK, &SetLevel{Level: 2})
	rolledBack := register(1)
	rolledBack.Start = 0
	for _, r := range []*RegisterBroker{register(1), rolledBack, register(4), register(5)} {
		const text = "runs a version that supports only up to level 1: start it with a newer version"
		wantRefusal(t, m.do(r).Err(), Malformed, text)
		wantRefusal(t, m.View().TargetLevel().CheckVersion(r.Node, r.Version), Malformed, text)
	}
	wantRefusal(t, m.View().TargetLevel().CheckVersion(1, registerNew(1).Version), OK, "")
}

func TestCheckUpgrade(t *testing.T) {
	m := trio(t)
	check := func(level Level, away []NodeID, code Code, text string) {
		t.Helper()
		wantRefusal(t, m.View().CheckUpgrade(level, func(b *Broker) bool { return !slices.Contains(away, b.Node) }), code, text)
	}
	check(1, []NodeID{1}, OK, "")
	check(0, nil, InvalidLevel, "a level never falls")
	m.want(OK, registerNew(2))
	check(2, []NodeID{2}, InvalidLevel, "level 2 is not supported by brokers 1, 3")
	m.want(OK, registerNew(1))
	m.want(OK, registerNew(3))
	check(2, []NodeID{2}, BrokerAway, "no response from broker 2")
	check(99, nil, InvalidLevel, "level 99 is unknown: this version supports levels 1 to ")
	check(2, nil, OK, "")
	m.want(OK, &SetLevel{Level: 2})
	check(2, []NodeID{2}, OK, "")
	check(1, nil, InvalidLevel, "finalized at level 2 and cannot go to level 1")
}

func TestSnapshotVersion10(t *testing.T) {
	m := upgraded(t)
	m.want(OK, &SetLevel{Level: 2})
	m.want(OK, confirm(3))
	m.want(OK, confirm(1))
	golden(t, "snapshot_v10", m.bytes())
	m.wantLevels(1, 2, 2)
}

// A broker must stop at a level that it lacks, before it confirms it or writes anything.
func TestLevelAboveTheNewestStopsTheBroker(t *testing.T) {
	m := upgraded(t)
	command, err := EncodeCommand(Origin{}, &SetLevel{Level: NewestLevel})
	if err != nil {
		t.Fatal(err)
	}
	binary.BigEndian.PutUint32(command[envelopeSize:], uint32(NewestLevel+1))
	_, err = m.Apply(m.index+1, reseal(command))
	wantError(t, err, ErrUnknownCommand)

	m.want(OK, &SetLevel{Level: 2})
	for _, tt := range []struct {
		level, target Level
		want          error
	}{{1, NewestLevel + 1, ErrUnknownCommand}, {2, 1, ErrCorrupt}, {-2, -1, ErrCorrupt}} {
		b := m.bytes()
		end := b[len(b)-checksumSize-12:] // level, target, and an empty list
		binary.BigEndian.PutUint32(end, uint32(tt.level))
		binary.BigEndian.PutUint32(end[4:], uint32(tt.target))
		wantError(t, m.Restore(bytes.NewReader(reseal(b))), tt.want)
	}
}
