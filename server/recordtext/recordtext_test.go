package recordtext

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/recordtext"
)

func TestParseJSONRejectsADecodedRecord(t *testing.T) {
	in, err := ParseJSON([]byte(`{"partition":2,"value":"v"}`))
	if err != nil || string(in.Value) != "v" || !in.HasPartition {
		t.Errorf("a plain record: got %+v, %v", in, err)
	}

	_, err = ParseJSON([]byte(`{"value":{"total":1},"value_schema_id":7}`))
	if err == nil || !strings.Contains(err.Error(), "it was decoded") {
		t.Errorf("a decoded record: got %v, want that it is rejected", err)
	}
}

func TestContentHasAllFields(t *testing.T) {
	for _, r := range []*kgo.Record{
		{},
		{Offset: 3, Key: []byte("k"), Value: []byte("\xff"), Headers: []kgo.RecordHeader{{Key: "\xff", Value: []byte("\xfe")}}},
	} {
		got, _ := json.Marshal(ContentOf(r))
		want, _ := json.Marshal(recordtext.ContentOf(r))
		if string(got) != string(want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
