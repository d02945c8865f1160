package configs

import (
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/millrace/millrace/replication/metadata"
)

func TestKeysNeedTheirLevel(t *testing.T) {
	type values = map[string]string
	const key = "millrace.max.topics"
	state := metadata.NewState()
	err := CheckBrokerLevel(state.View(), nil, values{key: "5", "max.connections": "9"})
	if text := fmt.Sprint(err); !strings.Contains(text, key+" needs cluster level 2") || !strings.HasSuffix(text, "millrace cluster upgrade finalize") {
		t.Errorf("at level 1: %v", err)
	}
	if CheckBrokerLevel(state.View(), values{key: "5"}, values{key: "6"}) == nil {
		t.Error("the key was changed at level 1")
	}
	for _, after := range []values{{key: "5", "max.connections": "9"}, {}, {"of.a.later.version": "1"}} {
		if err := CheckBrokerLevel(state.View(), values{key: "5"}, after); err != nil {
			t.Errorf("%v: %v", after, err)
		}
	}

	command, err := state.View().EncodeCommand(metadata.Origin{}, &metadata.SetLevel{Level: 2})
	if err == nil {
		_, err = state.Apply(1, command)
	}
	if err == nil {
		err = CheckBrokerLevel(state.View(), nil, values{key: "5"})
	}
	if err != nil {
		t.Errorf("at level 2: %v", err)
	}
}

// TestNewKeysHaveALevel freezes the keys with an effect that can be stored at the base level.
func TestNewKeysHaveALevel(t *testing.T) {
	var names []string
	add := func(k configKey, stored bool) {
		if k.level > metadata.NewestLevel {
			t.Errorf("%s has the unknown level %d", k.name, k.level)
		}
		// Earlier releases accept the keys of tiering, which do nothing until CheckTiering lets a topic pass.
		tiering := strings.HasPrefix(k.name, "remote.") || strings.Contains(k.name, "local.retention.")
		if stored && !tiering && !k.ignored() && k.unsupported == "" && k.level <= metadata.BaseLevel {
			names = append(names, k.name)
		}
	}
	for _, k := range topicKeys {
		add(k, true)
	}
	for _, k := range brokerKeys {
		add(k, k.alterable())
	}
	if sum := crc32.ChecksumIEEE(fmt.Append(nil, names)); sum != 0x21b87efe {
		t.Errorf("the %d keys of level 1 have the checksum %#x: a key that is new, or newly has an effect, needs a level; "+
			"see docs/internals/metadata.md#adding-a-level", len(names), sum)
	}
}
