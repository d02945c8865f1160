//go:build costs && linux

package costs

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
)

// recordsInRequest is how many records a request of the HTTP API sends or asks for.
const recordsInRequest = 1000

// call sends a request to the first broker, and returns the body and the headers of its response.
func (t *turn) call(method, path string, body []byte) ([]byte, http.Header) {
	request, err := http.NewRequestWithContext(t.ctx, method, "http://"+t.cluster.HTTPAddr(1)+path, bytes.NewReader(body))
	must(t.T, err)
	if body != nil {
		request.Header.Set("Content-Type", "application/x-ndjson")
	}

	response, err := http.DefaultClient.Do(request)
	must(t.T, err)
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	must(t.T, err)
	if response.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %s\n%.2000s", method, path, response.Status, text)
	}
	return text, response.Header
}

func (t *turn) postNDJSON() {
	var bodies [][]byte
	for values := range slices.Chunk(t.orders.values, recordsInRequest) {
		var body []byte
		for _, value := range values {
			body = fmt.Appendf(body, "{\"value\":%s}\n", value)
		}
		bodies = append(bodies, body)
	}

	t.write(fewPartitions, len(t.orders.values), func(topic string) {
		for _, body := range bodies {
			t.call("POST", "/api/v1/topics/"+topic+"/records", body)
		}
	})
}

func (t *turn) getRecords() {
	var all []byte
	query := url.Values{"limit": {fmt.Sprint(recordsInRequest)}}

	t.measure(func() {
		for hasMore := true; hasMore; {
			page, headers := t.call("GET", "/api/v1/topics/"+backlog+"/records?"+query.Encode(), nil)
			all = append(all, page...)

			query.Set("cursor", headers.Get("Millrace-Cursor"))
			hasMore = headers.Get("Millrace-More") == "true"
		}
	}, t.cluster)
	t.requireLines(all, len(t.orders.values))
}

func (t *turn) openPages() {
	t.measure(func() {
		for _, page := range []string{"", "topics", "topic?topic=" + backlog, "records?topic=" + backlog, "groups", "brokers"} {
			t.call("GET", "/ui/"+page, nil)
		}
	}, t.cluster)
}
