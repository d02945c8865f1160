package clientlist

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

var errDown = errors.New("down")

// cluster responds with a broker's report. A nil one is that of a release without the list, and a broker
// without an entry is down.
type cluster map[int32]*tags.ClientReport

func (c cluster) request(_ context.Context, broker int32, _ kmsg.Request) (kmsg.Response, error) {
	report, up := c[broker]
	if !up {
		return nil, errDown
	}

	response := kmsg.NewPtrDescribeClusterResponse()
	if report != nil {
		text, _ := json.Marshal(report)
		response.UnknownTags.Set(tags.Clients, text)
	}
	return response, nil
}

func at(second int) time.Time { return time.Date(2026, 1, 1, 0, 0, second, 0, time.UTC) }

func TestAskJoinsTheBrokers(t *testing.T) {
	identity := tags.ClientIdentity{ID: "app", User: "User:a", Host: "10.0.0.1", Library: "librdkafka", Version: "2.0"}
	brokers := cluster{
		1: {Clients: []tags.Client{{
			ClientIdentity: identity, Connections: 1, FirstSeen: at(2), LastSeen: at(9), Groups: []string{"g"},
			Writes:    []tags.TopicUse{{Topic: "b", Mode: tags.Idempotent, RecordsPerSecond: 1, BytesPerSecond: 10, Last: at(9)}},
			LastError: &tags.ClientError{Time: at(3), Error: "EARLIER"},
			Findings:  []tags.Finding{{Name: tags.NotIdempotent, Topics: []string{"b"}}},
		}}},
		2: {Cut: true, Clients: []tags.Client{{
			ClientIdentity: identity, Connections: 2, FirstSeen: at(1), LastSeen: at(5), Groups: []string{"g"},
			Writes:    []tags.TopicUse{{Topic: "a", Last: at(1)}, {Topic: "b", Mode: tags.Acknowledged, RecordsPerSecond: 2, BytesPerSecond: 20, Last: at(5)}},
			LastError: &tags.ClientError{Time: at(4), Error: "LATER"},
			Findings:  []tags.Finding{{Name: tags.NotIdempotent, Topics: []string{"a"}}, {Name: tags.NotIdempotent, Topics: []string{"b"}}},
		}}},
		3: nil,
	}

	got, err := Ask(t.Context(), brokers.request, []int32{4, 3, 2, 1}, tags.ClientQuery{})
	if err != nil {
		t.Fatal(err)
	}

	want := List{Young: []int32{}, Cut: []int32{2}, Outdated: []int32{3}, Silent: []int32{4}, Clients: []tags.Client{{
		ClientIdentity: identity, Connections: 3, FirstSeen: at(1), LastSeen: at(9), Groups: []string{"g"},
		Writes:    []tags.TopicUse{{Topic: "a", Last: at(1)}, {Topic: "b", Mode: tags.Idempotent, RecordsPerSecond: 3, BytesPerSecond: 30, Last: at(9)}},
		Reads:     []tags.TopicUse{},
		LastError: &tags.ClientError{Time: at(4), Error: "LATER"},
		Findings: []tags.Finding{{Name: tags.NotIdempotent, Topics: []string{"a", "b"}, Problem: problems[tags.NotIdempotent],
			Remedy: "set `enable.idempotence=true` and `acks=all`"}},
	}}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got\n%+v, want\n%+v", got, want)
	}

	gaps := strings.Join(got.Gaps(), "\n")
	for _, words := range []string{"broker 4, which did not respond", "broker 3, which sent none", "the list is cut"} {
		if !strings.Contains(gaps, words) {
			t.Errorf("the gaps lack %q:\n%s", words, gaps)
		}
	}
}

func TestAskFailsWithoutAnyList(t *testing.T) {
	_, err := Ask(t.Context(), cluster{1: nil}.request, []int32{1, 2}, tags.ClientQuery{})
	if !errors.Is(err, ErrNoList) {
		t.Errorf("a cluster of Kafka: %v", err)
	}

	_, err = Ask(t.Context(), cluster{}.request, []int32{1}, tags.ClientQuery{})
	if !errors.Is(err, errDown) {
		t.Errorf("a cluster that is down: %v", err)
	}
}

func TestEveryFindingHasItsWords(t *testing.T) {
	for _, name := range tags.FindingNames {
		advised := advise(tags.ClientIdentity{Library: "apache-kafka-java"}, []tags.Finding{{Name: name}})
		if problems[name] == "" || len(advised) != 1 || advised[0].Remedy == "" {
			t.Errorf("%s: %+v", name, advised)
		}
	}
}

func TestLibraryThatCannotBeIdempotentHasNoSuchFinding(t *testing.T) {
	for identity, remedy := range map[tags.ClientIdentity]string{
		{ID: "kafkajs"}:                                                         "",
		{ID: "kafka-python-producer-1"}:                                         "",
		{ID: "rdkafka", Library: "ClickHouse"}:                                  "enable.idempotence=true",
		{ID: "billing", Library: "kafka-python", Version: "2.1.5"}:              "",
		{ID: "billing", Library: "kafka-python", Version: "2.10.0"}:             "enable_idempotence=True",
		{ID: "connect-statuses", Library: "apache-kafka-java"}:                  "",
		{ID: "connector-producer-jdbc-offsets-0", Library: "apache-kafka-java"}: "producer.enable.idempotence=true",
		{ID: "billing"}:             "",
		{ID: "aiokafka-producer-1"}: "enable_idempotence=True",
		{ID: "kafkajs", Library: "confluent-kafka-javascript"}: "enable.idempotence=true",
		{ID: "billing", Library: "sarama"}:                     "Producer.Idempotent",
	} {
		advised := advise(WithLibrary(identity), []tags.Finding{{Name: tags.NotIdempotent}})
		hasRemedy := slices.ContainsFunc(advised, func(f tags.Finding) bool { return strings.Contains(f.Remedy, remedy) })
		if hasRemedy != (remedy != "") {
			t.Errorf("%+v gets %+v, want the remedy %q", identity, advised, remedy)
		}
	}
}

func TestLibraryIsFoundInTheID(t *testing.T) {
	for id, want := range map[string]string{
		"aiokafka-0.14.0":         "aiokafka/0.14.0",
		"kafka-python-producer-1": "kafka-python",
		"billing-kafkajs":         "kafkajs",
		"rdkafka":                 "librdkafka",
		"kgo":                     "kgo",
		"app@host (github.com/segmentio/kafka-go)": "kafka-go",
		"linkgo": "",
		"":       "",
	} {
		joined := Join([]tags.Client{{ClientIdentity: tags.ClientIdentity{ID: id}}})
		if got := Library(joined[0].ClientIdentity); got != want {
			t.Errorf("the id %q gives the library %q, want %q", id, got, want)
		}
	}
}
