package ops

import (
	"context"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol/tags"
)

func responding(response kmsg.Response, err error) RequestorFunc {
	return func(context.Context, kmsg.Request) (kmsg.Response, error) { return response, err }
}

func TestMetadataQueryAsksForNothingUnlessTold(t *testing.T) {
	request := MetadataQuery{}.Request()
	if request.Topics == nil || request.AllowAutoTopicCreation || request.UnknownTags.Len() > 0 {
		t.Errorf("the zero query asks for all topics, creates them or has tags: %+v", request)
	}
	if request := (MetadataQuery{AllTopics: true}).Request(); request.Topics != nil {
		t.Errorf("the query for all topics has the list %v", request.Topics)
	}
}

func TestOffsetsQueryNamesEachTopicOnce(t *testing.T) {
	request := OffsetsQuery{Lookup: StableEnd, Partitions: []Partition{{"a", 0}, {"b", 0}, {"a", 1}}}.Request()
	if len(request.Topics) != 2 || len(request.Topics[0].Partitions) != 2 || request.IsolationLevel != ReadCommitted {
		t.Errorf("%+v", request)
	}
}

func TestOffsetsQueryGivesEachPartitionItsError(t *testing.T) {
	query := OffsetsQuery{Lookup: HighWatermark, Partitions: []Partition{{"a", 0}, {"a", 1}, {"a", 2}}}
	partial := &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{
		Topic:      "a",
		Partitions: []kmsg.ListOffsetsResponseTopicPartition{{Partition: 1, ErrorCode: kerr.NotLeaderForPartition.Code}, {Partition: 0, Offset: 7}},
	}}}

	for name, c := range map[string]struct {
		leader RequestorFunc
		want   []Listed
	}{
		"one is omitted":   {responding(partial, nil), []Listed{{Offset: 7}, {Err: kerr.NotLeaderForPartition}, {Err: ErrOmitted}}},
		"one leader fails": {responding(partial, io.EOF), []Listed{{Offset: 7}, {Err: kerr.NotLeaderForPartition}, {Err: io.EOF}}},
		"no response":      {responding(nil, io.EOF), []Listed{{Err: io.EOF}, {Err: io.EOF}, {Err: io.EOF}}},
	} {
		if got := query.Ask(t.Context(), c.leader); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestConfigsQueryIsOptionalByItsContext(t *testing.T) {
	query := ConfigsQuery{Kind: kmsg.ConfigResourceTypeTopic, Names: []string{"a"}}
	if tags.Has(&query.Request(t.Context()).Resources[0].UnknownTags, tags.Optional) {
		t.Error("a plain request is optional")
	}
	if !tags.Has(&query.Request(Optional(t.Context())).Resources[0].UnknownTags, tags.Optional) {
		t.Error("an optional request is not marked")
	}
}

func TestCreationWithoutAResultIsNoSuccess(t *testing.T) {
	_, err := Creation{}.Create(t.Context(), responding(&kmsg.CreateTopicsResponse{}, nil), TopicSpec{Name: "a"})
	if !errors.Is(err, ErrUnnamed) {
		t.Errorf("got %v, want ErrUnnamed", err)
	}
}
