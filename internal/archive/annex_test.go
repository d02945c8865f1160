package archive

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
)

func TestAnnexIsHiddenFromOlderReaders(t *testing.T) {
	plain := State{Topics: []Topic{{Name: "orders"}}}
	state := State{
		Topics:  []Topic{{Name: "orders", Replicas: 3, Own: []string{"retention.ms"}}},
		LeftOut: map[string]Omission{"cache": NotArchived},
	}
	document := got(encode(state))

	var read State
	if err := decode(document, &read); err != nil || !reflect.DeepEqual(read, state) {
		t.Errorf("read %+v, %v; want %+v", read, err, state)
	}
	if state.Digest() == plain.Digest() {
		t.Error("the digest ignores the annex, so a round would not upload a change of it")
	}

	// A reader without annexes reads one value, and rejects unknown fields.
	older := json.NewDecoder(bytes.NewReader(document[8 : len(document)-4]))
	older.DisallowUnknownFields()
	var seen State
	if err := older.Decode(&seen); err != nil || !reflect.DeepEqual(seen, plain) {
		t.Errorf("a reader without annexes gets %+v, %v; want %+v", seen, err, plain)
	}
}

func TestARootsAnnexHasTheCompleteDeletions(t *testing.T) {
	plain := Root{Deleted: []Deleted{{Name: Name{ID: "whole"}}, {Name: Name{ID: "cut"}}}}
	root := Root{Deleted: []Deleted{{Name: Name{ID: "whole"}, Complete: true}, {Name: Name{ID: "cut"}}}}
	document := got(encode(root))

	var read Root
	if err := decode(document, &read); err != nil || !reflect.DeepEqual(read, root) {
		t.Errorf("read %+v, %v; want %+v", read, err, root)
	}

	older := json.NewDecoder(bytes.NewReader(document[8 : len(document)-4]))
	older.DisallowUnknownFields()
	var seen Root
	if err := older.Decode(&seen); err != nil || !reflect.DeepEqual(seen, plain) {
		t.Errorf("a reader without annexes gets %+v, %v; want %+v", seen, err, plain)
	}
}
