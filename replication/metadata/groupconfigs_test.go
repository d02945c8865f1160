package metadata

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestReplaceGroupConfigs(t *testing.T) {
	one, two := map[string]string{"a": "1"}, map[string]string{"a": "2"}
	m := upgraded(t)
	m.want(LevelTooLow, &ReplaceGroupConfigs{Group: "g", Configs: one})
	m.want(OK, &SetLevel{Level: 3})
	m.want(OK, &ReplaceGroupConfigs{Group: "g", Configs: one})
	m.want(OK, &ReplaceGroupConfigs{Group: "g2", Configs: one})
	m.want(ConfigsChanged, &ReplaceGroupConfigs{Group: "g", Configs: two})
	m.want(OK, &ReplaceGroupConfigs{Group: "g", Seen: one, Configs: two})
	m.want(Malformed, &ReplaceGroupConfigs{Configs: one})
	m.want(Malformed, &ReplaceGroupConfigs{Group: strings.Repeat("g", maxConfiguredGroupID+1), Configs: one})
	golden(t, "snapshot_v11", m.bytes())

	restored, err := ReadSnapshot(bytes.NewReader(m.bytes()))
	if err != nil || restored.GroupConfigs("g")["a"] != "2" || restored.GroupConfigs("g2")["a"] != "1" {
		t.Fatalf("the snapshot has lost configurations (%v)", err)
	}
	m.want(OK, &ReplaceGroupConfigs{Group: "g", Seen: two})
	if groups := slices.Collect(m.View().ConfiguredGroups()); !slices.Equal(groups, []string{"g2"}) {
		t.Errorf("configured groups: %v", groups)
	}
}

func TestConfiguredGroupsAreLimited(t *testing.T) {
	one := map[string]string{"a": "1"}
	d := draft{View{targetLevel: 3}}
	for i := range maxConfiguredGroups {
		d.setGroupConfigs(fmt.Sprint(i), one)
	}
	wantRefusal(t, d.Try(&ReplaceGroupConfigs{Group: "new", Configs: one}), Malformed, "which is the limit")
	wantRefusal(t, d.Try(&ReplaceGroupConfigs{Group: "7", Seen: one, Configs: map[string]string{"a": "2"}}), OK, "")
}
