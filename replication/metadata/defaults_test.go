package metadata

import (
	"bytes"
	"maps"
	"testing"
)

func TestDefaultsLastUntilTheirBrokerIsUnregistered(t *testing.T) {
	m := trio(t)
	values := map[string]string{"log.retention.ms": "-1"}
	m.want(LevelTooLow, &SetDefaults{Node: 3, Values: values})

	m.want(OK, &SetLevel{Level: IdentityLevel})
	m.want(UnknownBroker, &SetDefaults{Node: 9, Values: values})
	version := m.View().BrokerConfigsVersion()
	m.want(OK, &SetDefaults{Node: 3, Values: values})
	if m.View().BrokerConfigsVersion() == version {
		t.Error("the version of the configurations has not changed")
	}

	for _, snapshot := range [][]byte{goldenBytes(t, "snapshot_v14"), goldenBytes(t, "snapshot_v15"), m.bytes()} {
		if err := m.Restore(bytes.NewReader(snapshot)); err != nil {
			t.Fatal(err)
		}
		if got := m.View().Defaults(3); !maps.Equal(got, values) {
			t.Errorf("a snapshot has the defaults %v, want %v", got, values)
		}
	}

	m.want(OK, &UnregisterBroker{Node: 3, Incarnation: 0x1003})
	if got := m.View().Defaults(3); got != nil {
		t.Errorf("an unregistered broker has the defaults %v", got)
	}
}
