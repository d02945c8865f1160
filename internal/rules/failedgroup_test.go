package rules

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol"
)

func TestWhichMissingRecordsAreCopied(t *testing.T) {
	headers := []kgo.RecordHeader{{Key: protocol.HeaderErrorTopic, Value: []byte("t")}}
	for name, c := range map[string]struct {
		letter   kgo.Record
		keepsAll bool
		want     error
	}{
		"a record":                    {kgo.Record{Value: []byte("v")}, true, nil},
		"a tombstone":                 {kgo.Record{Key: []byte("k")}, true, nil},
		"Kafka's letter with no copy": {kgo.Record{}, true, ErrNotCopied},
		"a record of a compacted one": {kgo.Record{Key: []byte("k"), Value: []byte("v")}, false, ErrWouldReplace},
	} {
		c.letter.Headers = headers
		_, err := Redrive{}.Route(&c.letter, func(string) (LetterTarget, error) { return LetterTarget{KeepsAll: c.keepsAll}, nil })

		var reason error
		if unroutable, ok := errors.AsType[*UnroutableError](err); ok {
			reason = unroutable.Reason
		}
		if reason != c.want {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
