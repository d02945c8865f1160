package configs

import (
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

func TestKeysNeedTheirLevel(t *testing.T) {
	type values = map[string]string
	keys := []configKey{{name: "new", level: metadata.NewestLevel}, {name: "old"}}
	c := &brokersWith{T: t, state: metadata.NewState()}
	c.apply(&metadata.SetLevel{Level: metadata.MinLevel})

	err := checkLevel(c.state.View(), keys, nil, values{"new": "5", "old": "9"})
	if text := fmt.Sprint(err); !strings.Contains(text, "new needs cluster level") || !strings.HasSuffix(text, "millrace cluster upgrade finalize") {
		t.Errorf("below its level: %v", err)
	}
	if checkLevel(c.state.View(), keys, values{"new": "5"}, values{"new": "6"}) == nil {
		t.Error("the key was changed below its level")
	}
	for _, after := range []values{{"new": "5", "old": "9"}, {}, {"of.a.later.version": "1"}} {
		if err := checkLevel(c.state.View(), keys, values{"new": "5"}, after); err != nil {
			t.Errorf("%v: %v", after, err)
		}
	}

	c.apply(&metadata.SetLevel{Level: metadata.NewestLevel})
	if err := checkLevel(c.state.View(), keys, nil, values{"new": "5"}); err != nil {
		t.Errorf("at its level: %v", err)
	}
}

// TestNewKeysHaveALevel freezes the keys with an effect that can be stored at [metadata.MinLevel].
func TestNewKeysHaveALevel(t *testing.T) {
	var names []string
	add := func(k configKey, stored bool) {
		if k.level > metadata.NewestLevel {
			t.Errorf("%s has the unknown level %d", k.name, k.level)
		}
		if stored && !k.ignored() && k.unsupported == "" && k.level <= metadata.MinLevel {
			names = append(names, k.name)
		}
	}
	for _, k := range topicKeys {
		// Kafka's tool sets these at any level. The metadata acts on them only from level 11 on.
		// No broker acts on the origin, so an older one may ignore it.
		if k.name != protocol.LeaderListKey && k.name != protocol.FollowerListKey && k.name != protocol.OriginKey {
			add(k, true)
		}
	}
	for _, k := range brokerKeys {
		add(k, k.alterable())
	}
	if sum := crc32.ChecksumIEEE(fmt.Append(nil, names)); sum != 0x4628b54c {
		t.Errorf("the %d keys without a level have the checksum %#x: a key that is new, or newly has an effect, needs a level; "+
			"see docs/internals/metadata.md#adding-a-level", len(names), sum)
	}
}
