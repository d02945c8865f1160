package plan

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestAPlanNamesWhatIsNotKnownToMatch(t *testing.T) {
	state := cluster()
	state.Topics["growing"] = Topic{Replicas: threeEach, AwaitsReplicas: true}
	state.Topics["secret"] = Topic{Config: Config{"plugin.password": {Own: true, Secret: true}}}

	p, err := Make(load(t, `
topics: {growing: {replicas: 3}, plain: {replicas: 3}, secret: {config: {plugin.password: x}}}
schemas: {money: {type: avro, text: m1}}
users: {ops: {password_file: PASSWORD}, same: {password_file: PASSWORD}}
connectors: {c: {}}`), state, Options{})
	if err != nil {
		t.Fatal(err)
	}

	want := []string{
		"the latest version of schema money",
		"the replicas of topic growing",
		"plugin.password at standard input:2",
		"the password of ops",
		"the connectors",
	}
	if diff := cmp.Diff(want, p.Unconfirmed); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if len(p.Changes) > 0 || len(p.Notes) != len(want) {
		t.Errorf("want no change, and a note for each; got %q", outcome(p, nil))
	}
}
