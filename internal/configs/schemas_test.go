package configs

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/replication/metadata"
)

func TestValidationOfKeysLeavesThatOfValues(t *testing.T) {
	broker, err := NewBroker(nil)
	if err != nil {
		t.Fatal(err)
	}

	keys, values := validationKeys[schemas.Key], validationKeys[schemas.Value]
	set := func(name, value string) Edit { return Edit{Name: name, Value: &value} }
	reset := func(name string) Edit { return Edit{Name: name, Op: kmsg.IncrementalAlterConfigOpDelete} }
	payloadAlone := map[string]string{validationDepthKey: "payload"}
	onlyKeys := map[string]string{validationDepthKey: "payload", keys: "true"}

	for name, row := range map[string]struct {
		before     map[string]string
		edits      []Edit
		wantValues bool
	}{
		"keys are turned on":           {payloadAlone, []Edit{set(keys, "true")}, true},
		"keys are turned off":          {payloadAlone, []Edit{set(keys, "false")}, true},
		"values are turned off":        {payloadAlone, []Edit{set(keys, "true"), set(values, "false")}, false},
		"values are reset":             {payloadAlone, []Edit{set(keys, "true"), reset(values)}, false},
		"the payload's check is reset": {payloadAlone, []Edit{set(keys, "true"), reset(validationDepthKey)}, false},
		"only keys were checked":       {onlyKeys, []Edit{set(validationActionKey, "count")}, false},
		"nothing was checked":          {nil, []Edit{set(keys, "true")}, false},
	} {
		after, err := broker.EditTopic(&metadata.Topic{Configs: row.before}, row.edits, false)
		if err != nil || validated(after)[schemas.Value] != row.wantValues {
			t.Errorf("%s: %v, %v; want values checked: %t", name, after, err, row.wantValues)
		}
	}

	whole := []Edit{set(validationDepthKey, "payload"), set(keys, "true")}
	_, err = broker.EditTopic(&metadata.Topic{Configs: payloadAlone}, whole, true)
	if !strings.Contains(fmt.Sprint(err), "also set "+values) {
		t.Errorf("a replacement of all configs: error = %v, want one that names %s", err, values)
	}
}
