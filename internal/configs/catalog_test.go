package configs

import (
	"reflect"
	"strings"
	"testing"
)

func TestKeysForFrontEnds(t *testing.T) {
	got := map[string]Key{}
	for _, k := range Keys() {
		got[k.Name] = k
	}
	for _, want := range []Key{
		{Name: "retention.ms", OfTopic: true, Alterable: true, whole: true},
		{Name: "millrace.durability", OfTopic: true, Values: []string{"fsync", "replicated"}},
		{Name: "millrace.drained", Alterable: true, Values: []string{"true", "false"}},
		{Name: "node.id", whole: true},
	} {
		if !reflect.DeepEqual(got[want.Name], want) {
			t.Errorf("got %+v, want %+v", got[want.Name], want)
		}
	}
	if k, offered := got["preallocate"]; offered {
		t.Errorf("%s has no effect, and is offered", k.Name)
	}
}

func TestPlain(t *testing.T) {
	for key, want := range map[string]string{"retention.bytes": "1000", "broker.rack": "1kB"} {
		if got, err := Plain(key, "1kB"); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %s", key, got, err, want)
		}
	}
	if _, err := Plain("max.connection.creation.rate", "1kB"); err == nil || !strings.Contains(err.Error(), "without a unit") {
		t.Errorf("a count with a unit: %v", err)
	}
}
