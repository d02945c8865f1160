package sharepartition

import (
	"encoding/base64"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
)

// wantIdentity checks the headers by which a letter identifies its record. "" stands for no header.
func wantIdentity(t *testing.T, letter segment.Record, hash, topicID string) {
	t.Helper()
	for name, value := range map[string]string{protocol.HeaderErrorHash: hash, protocol.HeaderErrorTopicID: topicID} {
		var want []string
		if value != "" {
			want = []string{value}
		}
		if got := headerList(letter.Headers, name); !slices.Equal(got, want) {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func hashOfValue(value []byte) string {
	hash := tags.ContentHash(nil, value)
	return base64.RawURLEncoding.EncodeToString(hash[:])
}

func TestALetterWithoutACopyDoesNotWaitForItsRecord(t *testing.T) {
	p, l := failedPartition(t, 11, sharestate.Reject)
	l.corrupt = true // the offsets 0 to 9

	letters, _, err := p.buildLetters(deadRecords{records: p.state.Archiving(11)}, false)
	if len(letters) != 11 || err != nil {
		t.Fatalf("%d letters, want 11: %v", len(letters), err)
	}

	unreadable, readable := letters[0], letters[10]
	wantIdentity(t, unreadable, "", p.topic.ID.Kafka())
	wantIdentity(t, readable, hashOfValue(make([]byte, 1000)), "")
	if readable.Value != nil {
		t.Errorf("the letter has a value of %d bytes", len(readable.Value))
	}
}

func TestOnlyTheCopyOfAnEmptyRecordHasAHash(t *testing.T) {
	p, _ := failedPartition(t, 1, sharestate.Reject)
	copyOf := func(r segment.Record) segment.Record {
		return p.letter(sharestate.Returned{}, &originalRecord{Record: r}, true, "failed")
	}

	wantIdentity(t, copyOf(segment.Record{}), hashOfValue(nil), "")
	wantIdentity(t, copyOf(segment.Record{Value: []byte("v")}), "", "")
}
