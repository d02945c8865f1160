package browsertest

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestKeyedTopicWithASchedule(t *testing.T) {
	t.Parallel()
	c, kafka := startCluster(t, 1, false)
	b := openBrowser(t, "http://"+c.HTTPAddr(1))
	b.open("create-topic")
	b.follow("Create topic", "name", "orders", "keyed", "true")
	_, err := kadm.NewClient(kafka).CreateTopic(t.Context(), 1, 1, map[string]*string{"millrace.schedule": new("true")}, "__scheduled.orders")
	must(t, err)
	post := func(query string, records int) {
		b.eval(fmt.Sprintf(`fetch('/api/v1/topics/orders/records?%s', {method: 'POST', headers: {'Content-Type': 'application/x-ndjson'}, body: %q})`,
			query, strings.Repeat(`{"value":{"total":40}}`+"\n", records)))
	}
	post("key="+url.QueryEscape(markup), 60)
	post("after=1h&id="+url.QueryEscape(markup), 1)
	post("after=3d&key=bob", 3)

	b.open("topics")
	b.follow("Show all")
	b.check("topic-kinds", "Keyed topic", "Schedule of orders")
	b.follow("orders")
	b.follow("By key")
	b.follow("Look up", "key", "nobody")
	b.sees("no such key")
	b.follow("Look up", "key", markup)
	b.check("key", "Version 59")
	b.follow("Look up", "history", "true")
	b.eval("document.getElementById('more').click()")
	b.await("document.querySelectorAll('summary').length == 60")
	b.follow("Details")
	b.await("!document.body.innerText.includes('Add partitions')")

	b.follow("Scheduled")
	b.check("scheduled", markup, "in 3 days")
	b.follow("Cancel")
	b.check("cancel-scheduled", markup)
	b.follow("Cancel delivery")
	b.follow("Continue")
	b.await("document.querySelectorAll('tbody tr').length == 3")
}
