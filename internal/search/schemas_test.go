package search

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
)

// firstID is how a key or value of schema 1 begins.
const firstID = "\x00\x00\x00\x00\x01"

// registryWith returns a registry in which every id has one schema, under one subject.
func registryWith(subject, format, schema string) schemaclient.Client {
	return func(_ context.Context, r schemas.Request) (schemas.Response, error) {
		var result any = schemas.Version{ID: 1, SchemaType: format, Schema: schema}
		if strings.Contains(r.Target, "/versions") {
			result = []schemas.Place{{Subject: subject, Version: 1}}
		}

		body, err := json.Marshal(result)
		return schemas.Response{Status: http.StatusOK, Body: body}, err
	}
}

// responding returns a registry that has one response to everything.
func responding(status int, body string) schemaclient.Client {
	return func(context.Context, schemas.Request) (schemas.Response, error) {
		return schemas.Response{Status: status, Body: []byte(body)}, nil
	}
}

var (
	emptyRegistry   = responding(http.StatusNotFound, `{"error_code":40403,"message":"no such schema"}`)
	denyingRegistry = responding(http.StatusForbidden, "")
)

func deadRegistry(context.Context, schemas.Request) (schemas.Response, error) {
	return schemas.Response{}, errors.New("down")
}

func searchWith(t *testing.T, registry schemaclient.Client, request Request) *Search {
	return New(parse(t, request), &schemacodec.Codec{Registry: registry, Cache: new(schemacodec.Cache)})
}

// verdict is what the user learns from a search of one record.
type verdict string

const (
	found      verdict = "a match"
	notFound   verdict = "no match"
	noted      verdict = "no match, with a note"
	incomplete verdict = "an incomplete search"
)

func verdictOn(t *testing.T, s *Search, r *kgo.Record) verdict {
	t.Helper()
	matches, err := s.Match(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}

	switch {
	case len(s.Unfinished()) > 0:
		return incomplete
	case matches:
		return found
	case len(s.Notes()) > 0:
		return noted
	}
	return notFound
}

func TestRecordsWithSchemas(t *testing.T) {
	const hello = firstID + "\x0ahello"
	const twoPairs = firstID + "\x04\x02a\x02\x02b\x04\x00" // a is 1, and b is 2
	ofStrings := registryWith("any", "AVRO", `"string"`)
	ofMaps := registryWith("any", "AVRO", `{"type":"map","values":"int"}`)
	ofBytes := registryWith("any", "PROTOBUF", `syntax = "proto3"; message M { bytes b = 1; }`)
	withoutIDs := responding(http.StatusOK, `{"schema":"\"string\""}`)
	byValue := Request{Filter: `value == "hello"`}

	for name, c := range map[string]struct {
		registry schemaclient.Client
		request  Request
		record   *kgo.Record
		want     verdict
	}{
		"a value":                  {ofStrings, byValue, record("", hello), found},
		"a damaged value":          {ofStrings, Request{Text: "hel"}, record("", hello[:9]), found},
		"text in a field of bytes": {ofBytes, Request{Text: "hello"}, record("", firstID+"\x00\x0a\x05hello"), found},

		"a key":                  {ofStrings, Request{Key: "hello"}, record(hello, ""), found},
		"a key in quotes":        {ofStrings, Request{Key: `"hello"`}, record(hello, ""), found},
		"a key in another order": {ofMaps, Request{Key: `{"b": 2, "a": 1}`}, record(twoPairs, ""), found},
		"a key with only a GUID": {withoutIDs, Request{Key: "hello"}, record("\x0ahello", "", "__key_schema_id", "\x01sixteen bytes..."), found},
		"a part of a key":        {ofMaps, Request{Key: `{"a":1}`}, record(twoPairs, ""), notFound},

		"a value with an unknown id": {emptyRegistry, byValue, record("", hello), noted},
		"a key with an unknown id":   {emptyRegistry, Request{Key: "hello"}, record(hello, ""), noted},
		"a header's unknown id":      {emptyRegistry, byValue, record("", "\x0ahello", "__value_schema_id", firstID), incomplete},

		"a registry that is down":     {deadRegistry, byValue, record("", hello), incomplete},
		"a registry that fails":       {responding(http.StatusServiceUnavailable, ""), byValue, record("", hello), incomplete},
		"a wrong URL":                 {responding(http.StatusNotFound, ""), byValue, record("", hello), incomplete},
		"a wrong login":               {responding(http.StatusUnauthorized, ""), byValue, record("", hello), incomplete},
		"a schema that is unusable":   {registryWith("any", "AVRO", "nonsense"), byValue, record("", hello), incomplete},
		"a denied schema":             {denyingRegistry, byValue, record("", hello), incomplete},
		"a schema that is not needed": {denyingRegistry, Request{Key: "k"}, record("k", hello), found},
	} {
		if got := verdictOn(t, searchWith(t, c.registry, c.request), c.record); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestEightBytesNeedASchemaOfTheirTopic(t *testing.T) {
	// Both begin like schema 1. The first is the number 17064247, and also the Avro string "a7".
	const fitting, misfitting = firstID + "\x04a7", firstID + "\x00\x00\x01"
	const keyRecord = `{"type":"record","name":"shop.Key","fields":[{"name":"id","type":"string"}]}`
	stringsOf := func(subject string) schemaclient.Client { return registryWith(subject, "AVRO", `"string"`) }
	byString := Request{Key: "a7"}
	byField := Request{Key: `{"id":"a7"}`}

	scheduled := record(fitting, "")
	scheduled.Topic = protocol.SchedulePrefix + "t"

	for name, c := range map[string]struct {
		registry schemaclient.Client
		request  Request
		record   *kgo.Record
		want     verdict
	}{
		"the topic's subject":         {stringsOf("t-key"), byString, record(fitting, ""), found},
		"a dead letter's origin":      {stringsOf("u-key"), byString, record(fitting, "", protocol.HeaderErrorTopic, "u"), found},
		"a schedule's target":         {stringsOf("t-key"), byString, scheduled, found},
		"the record's name":           {registryWith("shop.Key", "AVRO", keyRecord), byField, record(fitting, ""), found},
		"the topic and record's name": {registryWith("t-shop.Key", "AVRO", keyRecord), byField, record(fitting, ""), found},
		"a damaged key of the topic":  {stringsOf("t-key"), byString, record(misfitting, ""), noted},

		"the number":                   {stringsOf("u-key"), Request{Key: "17064247"}, record(fitting, ""), found},
		"another topic's schema":       {stringsOf("u-key"), byString, record(fitting, ""), noted},
		"the schema of the values":     {stringsOf("t-value"), byString, record(fitting, ""), noted},
		"a value":                      {stringsOf("u-value"), Request{Filter: `value == "a7"`}, record("", fitting), noted},
		"a schema that does not fit":   {stringsOf("u-key"), byString, record(misfitting, ""), notFound},
		"another's denied schema":      {denyingRegistry, byString, record(fitting, ""), noted},
		"another's schema is unusable": {registryWith("u-key", "AVRO", "nonsense"), byString, record(fitting, ""), noted},
	} {
		if got := verdictOn(t, searchWith(t, c.registry, c.request), c.record); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestRandomNumbersCostFewRequests(t *testing.T) {
	requests := 0
	registry := func(ctx context.Context, r schemas.Request) (schemas.Response, error) {
		requests++
		switch {
		case strings.HasPrefix(r.Target, "/schemas?"):
			return responding(http.StatusOK, `[{"subject":"t-key","id":1}]`)(ctx, r)
		case r.Target == "/schemas/ids/1", strings.HasPrefix(r.Target, "/schemas/ids/1/"):
			return registryWith("t-key", "AVRO", `"string"`)(ctx, r)
		}
		return emptyRegistry(ctx, r)
	}
	s := searchWith(t, registry, Request{Key: "a7"})

	const numbers = 1000
	for i := range uint64(numbers) {
		key := binary.BigEndian.AppendUint64(nil, (i+2)<<24)
		verdictOn(t, s, record(string(key), ""))
	}
	if requests > numbers/5 {
		t.Errorf("%d numbers have cost %d requests", numbers, requests)
	}

	if got := verdictOn(t, s, record(firstID+"\x04a7", "")); got != found {
		t.Errorf("a later key with the topic's schema: got %s, want %s", got, found)
	}
}

func TestARegistryThatIsDownIsAskedOnce(t *testing.T) {
	calls := 0
	counting := func(ctx context.Context, r schemas.Request) (schemas.Response, error) {
		calls++
		return deadRegistry(ctx, r)
	}
	s := searchWith(t, counting, Request{Text: "x"})

	verdictOn(t, s, record("", firstID))
	verdictOn(t, s, record("", "\x00\x00\x00\x00\x02"))
	if calls != 1 {
		t.Errorf("it was asked %d times", calls)
	}
}
