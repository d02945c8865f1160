package browsertest

import (
	"bytes"
	"errors"
	"io"
	"math"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cloudevents/sdk-go/v2/binding"
	"github.com/cloudevents/sdk-go/v2/event"
	cehttp "github.com/cloudevents/sdk-go/v2/protocol/http"
	"github.com/twmb/franz-go/pkg/kadm"
)

// The SDK writes each mode, and must read the same event from the record.
func TestCloudEventsSDK(t *testing.T) {
	c, kafka := startCluster(t, 1, false)
	_, err := kadm.NewClient(kafka).CreateTopic(t.Context(), 1, 1, nil, "orders")
	must(t, err)
	kafka.AddConsumeTopics("orders")
	sent := event.New()
	sent.SetID("1")
	sent.SetSource("/shop")
	sent.SetType("order.placed")
	sent.SetSubject("Grüße, 100% sure")
	sent.SetTime(time.Unix(1e9, 0))
	sent.SetExtension("partitionkey", "k")
	must(t, sent.SetData(event.ApplicationJSON, map[string]int64{"n": math.MaxInt64}))
	target := "http://" + c.HTTPAddr(1) + "/api/v1/topics/orders/events"
	asBinary, err1 := cehttp.NewHTTPRequestFromEvent(binding.WithForceBinary(t.Context()), target, sent)
	asStructured, err2 := cehttp.NewHTTPRequestFromEvent(binding.WithForceStructured(t.Context()), target, sent)
	asBatch, err3 := cehttp.NewHTTPRequestFromEvents(t.Context(), target, []event.Event{sent})
	must(t, errors.Join(err1, err2, err3))
	for _, request := range []*http.Request{asBinary, asStructured, asBatch} {
		response, err := http.DefaultClient.Do(request)
		must(t, err)
		if response.Body.Close(); response.StatusCode != http.StatusOK {
			t.Fatal(response.Status)
		}
		r, headers := kafka.PollRecords(t.Context(), 1).Records()[0], http.Header{}
		for _, h := range r.Headers { // the bindings differ in the prefix
			if name, _ := strings.CutPrefix(h.Key, "ce-"); name == h.Key {
				headers.Add(strings.Replace(name, "ce_", "ce-", 1), string(h.Value))
			}
		}
		got, err := binding.ToEvent(t.Context(), cehttp.NewMessage(headers, io.NopCloser(bytes.NewReader(r.Value))))
		if err != nil || got.String() != sent.String() || string(r.Key) != "k" {
			t.Errorf("%s: key %q, %v (%v)", request.Header.Get("Content-Type"), r.Key, got, err)
		}
	}
}
