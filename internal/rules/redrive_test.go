package rules

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol"
)

func TestRoute(t *testing.T) {
	describe := func(topic string) (LetterTarget, error) {
		switch topic {
		case "gone":
			return LetterTarget{Unavailable: ErrNoTopic}, nil
		case "t.compacted.retry.1":
			return LetterTarget{Compacted: true}, nil
		case "t.keyed.retry.1":
			return LetterTarget{Keyed: true, Compacted: true}, nil
		case "silent":
			return LetterTarget{}, errors.New("no response")
		}
		return LetterTarget{Partitions: 2, Internal: topic == "own", Compacted: topic == "keyed"}, nil
	}
	const all = "topic=t partition=1 offset=5 group=g delivery.count=3 message=m"
	back, elsewhere, retry := Redrive{From: "dead"}, Redrive{From: "dead", To: "u"}, Redrive{From: "dead", ToRetryTopic: true}
	for _, c := range []struct {
		redrive       Redrive
		headers, want string // want is the end of an error, or topic, partition and headers
	}{
		{back, all, "t 1 []"},
		{back, "topic=first other=x " + all, "t 1 [{topic first} {other x}]"},
		{back, "topic=t partition=2", "t -1 []"},
		{back, "topic=t partition=-2", "t -1 []"},
		{back, "topic=t", "t -1 []"},
		{elsewhere, all, "u -1 []"},
		{elsewhere, "", "u -1 []"},
		{retry, all, "t.g.retry.1 -1 [{topic t} {partition 1} {offset 5}]"},
		{back, "group=g", "the record at partition 3 offset 9 has no header topic"},
		{retry, "topic=t", "has no header group"},
		{back, "topic=gone", `cannot go to topic "gone": there is no such topic`},
		{back, "topic=gone copied=false", ErrNotCopied.Error()},
		{back, "topic=dead", errSameTopic.Error()},
		{back, "topic=own", errInternal.Error()},
		{back, "topic=keyed", errNoKey.Error()},
		{retry, "topic=t group=compacted", errCompacted.Error()},
		{retry, "topic=t group=keyed", errKeyed.Error()},
		{back, "topic=silent", "no response"},
	} {
		letter := &kgo.Record{Partition: 3, Offset: 9, Value: []byte("v"), Timestamp: time.Unix(1, 0)}
		for header := range strings.FieldsSeq(c.headers) {
			name, value, _ := strings.Cut(header, "=")
			letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: protocol.HeaderPrefix + name, Value: []byte(value)})
		}
		before := fmt.Sprint(letter)
		out, err := c.redrive.Route(letter, describe)
		got := fmt.Sprint(err)
		if err == nil && string(out.Value) == "v" && out.Timestamp.IsZero() {
			got = fmt.Sprintf("%s %d %s", out.Topic, out.Partition, out.Headers)
		}
		if !strings.HasSuffix(strings.ReplaceAll(got, protocol.HeaderPrefix, ""), c.want) {
			t.Errorf("%+v of %q: got %s, want %s", c.redrive, c.headers, got, c.want)
		}
		if fmt.Sprint(letter) != before {
			t.Errorf("%+v of %q has changed the letter", c.redrive, c.headers)
		}
	}
}

func TestOnlyARetryTopicGetsALettersFirstTimestamp(t *testing.T) {
	letter := &kgo.Record{Value: []byte("v"), Headers: []kgo.RecordHeader{
		{Key: protocol.HeaderErrorTopic, Value: []byte("t")},
		{Key: protocol.HeaderErrorGroup, Value: []byte("g")},
		{Key: protocol.HeaderRetryTimestamp, Value: []byte("7")},
	}}
	anyTopic := func(string) (LetterTarget, error) { return LetterTarget{}, nil }

	for _, toRetryTopic := range []bool{false, true} {
		out, err := Redrive{From: "dead", ToRetryTopic: toRetryTopic}.Route(letter, anyTopic)
		if err != nil {
			t.Fatal(err)
		}

		if isKept := lastHeader(out.Headers, protocol.HeaderRetryTimestamp) >= 0; isKept != toRetryTopic {
			t.Errorf("topic %s gets %s", out.Topic, out.Headers)
		}
	}
}

func TestALetterWithAnyPartOfItsRecordHasACopy(t *testing.T) {
	origin := kgo.RecordHeader{Key: "__dlq.errors.topic", Value: []byte("orders")}
	for name, c := range map[string]struct {
		letter kgo.Record
		want   bool
	}{
		"nothing, as from Kafka": {kgo.Record{Headers: []kgo.RecordHeader{origin}}, false},
		"a tombstone":            {kgo.Record{Key: []byte("o-7"), Headers: []kgo.RecordHeader{origin}}, true},
		"only a header":          {kgo.Record{Headers: []kgo.RecordHeader{{Key: "event"}, origin}}, true},
	} {
		if got := HasCopy(&c.letter); got != c.want {
			t.Errorf("%s: HasCopy is %t", name, got)
		}
	}
}
