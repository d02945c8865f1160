package transfer

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/protocol/tags"
)

func TestAListOfErasuresIsReadWholeOrNotAtAll(t *testing.T) {
	part := tags.ErasureTopic{Name: "t", Partitions: []tags.ErasurePartition{{End: 42, Offsets: []int64{41}}}}
	list := ErasureList{Cluster: "c", Orders: []tags.ErasureOrder{{ID: 1<<63 + 1, Topics: []tags.ErasureTopic{part}}}}
	written, err := list.Encode()
	if err != nil {
		t.Fatal(err)
	}

	var indented bytes.Buffer
	if err := json.Indent(&indented, written, "", "\t"); err != nil {
		t.Fatal(err)
	}
	if read, err := DecodeErasureList(indented.Bytes()); err != nil || !reflect.DeepEqual(read, list) {
		t.Errorf("an indented file gives %+v, %v", read, err)
	}

	text := string(written)
	for changed, want := range map[string]string{
		text[:len(text)/2]:                       "cut off",
		text + text:                              "damaged",
		strings.Replace(text, "[41]", "[40]", 1): "was changed",
		strings.Replace(text, `"format":1`, `"format":2`, 1): "newer version",
		`[{"erasure":1}]`: "not from millrace erase export",
		"c-7\n":           "not from millrace erase export",
	} {
		if _, err := DecodeErasureList([]byte(changed)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", changed, err, want)
		}
	}
}
