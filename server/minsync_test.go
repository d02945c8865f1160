package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// min.insync.replicas reads back as it was set, and what is in force is told beside it.
func TestEffectiveMinInSync(t *testing.T) {
	for _, c := range []struct {
		replicas    int16
		broker, set string
		want        string
		inForce     string // if it differs
	}{
		{1, "", "", "1@default", ""},
		{3, "", "", "1@default", "2"},
		{5, "", "", "1@default", "3"},
		{3, "", "1", "1@topic", "2"},
		{3, "", "2", "2@topic", ""},
		{3, "", "3", "3@topic", ""},
		{3, "", "5", "5@topic", "3"},
		{1, "", "2", "2@topic", "1"},
		{1, "2", "", "2@static", "1"},
		{3, "3", "1", "1@topic", "2"},
	} {
		settings, created := map[string]string{}, createRequest("t", 1, c.replicas)
		if c.broker != "" {
			settings["min.insync.replicas"] = c.broker
		}
		if c.set != "" {
			created = createRequest("t", 1, c.replicas, "min.insync.replicas", c.set)
		}
		n := newTestNode(t, 5, settings)
		for _, got := range n.call(t, created).(*kmsg.CreateTopicsResponse).Topics[0].Configs {
			if got.Name == "min.insync.replicas" && !strings.HasPrefix(c.want, *got.Value+"@") {
				t.Errorf("%+v: created with %s", c, *got.Value)
			}
		}
		w := dial(t, n.addr)
		text := w.config(t, "t", "min.insync.replicas")
		w.close()
		_, told, _ := strings.Cut(strings.TrimSuffix(text, "@default]"), "millrace.effective."+"min.insync.replicas"+"=")
		if !strings.HasPrefix(text, c.want) || told != c.inForce {
			t.Errorf("%+v: described as %s", c, text)
		}
		doc := *n.described(t, kmsg.ConfigResourceTypeTopic, "t")["min.insync.replicas"].Documentation
		if strings.HasPrefix(doc, fmt.Sprintf("In force for this topic: %s.", c.inForce)) != (c.inForce != "") {
			t.Errorf("%+v: documented as %s", c, doc)
		}
	}
}
