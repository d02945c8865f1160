package server

import (
	"html"
	"strings"
	"testing"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestConsoleOffersTheNewestRecordAsATemplate(t *testing.T) {
	t.Parallel()
	c, _ := openAPIBroker(t, 1)
	const template = "/ui/produce?topic=t&template=1"
	wantForm := func(texts ...string) string {
		t.Helper()
		page, _ := c.want("GET", template, "", 200)
		for _, text := range texts {
			if !strings.Contains(html.UnescapeString(page), text) {
				t.Errorf("the form lacks %q:\n%s", text, page)
			}
		}
		return page
	}
	c.want("GET", "/ui/produce?topic=t", "", 200, "Start from the newest record")
	wantForm("no record yet")

	c.want("POST", "/ui/register-schema", schemaForm("t-value", "int")+"&step=apply", 200)
	c.want("POST", "/ui/register-schema", schemaForm("t-value", "long")+"&step=apply", 200)
	c.want("POST", "/ui/produce?topic=t", `key=o-7&value={"total":7}&value-schema=1&headers=source:web%0Atraceparent:x`, 200)
	page := wantForm(`value="o-7"`, `{"total":7}</textarea>`, "source: web", `value="1" selected`)
	if strings.Contains(page, "traceparent") {
		t.Error("the template continues the old record's trace")
	}

	c.want("POST", recordsOfT, "plain", 200)
	wantForm("plain</textarea>", `value="" selected>None`)
	c.want("POST", recordsOfT, "\xff", 200)
	wantForm("does not fit a form")
}

func TestConsoleProducesWithADelay(t *testing.T) {
	t.Parallel()
	c, kafka := openAPIBroker(t, 1)
	const produce = "/ui/produce?topic=t"
	if page, _ := c.want("GET", produce, "", 200); strings.Contains(page, `name="after"`) {
		t.Error("a topic without a schedule offers a delay")
	}
	c.want("POST", produce, "value=v&after=1h", 400, "schedule")

	_, err := kafka.Request(t.Context(), scheduleRequest("t", 1))
	apitest.Must(t, err)
	c.want("GET", produce, "", 200, `name="after"`)
	c.want("POST", produce, "value=v&after=10", 400, "with a unit")
	c.want("POST", produce, "value=v&after=-1h", 400, "between 0")
	c.want("POST", produce, "key=k&value=reminder&after=1h", 200, "Scheduled with the id", "--after 1h")

	c.want("GET", "/ui/scheduled?topic=t", "", 200, "reminder")
	c.want("GET", "/ui/records?topic=t", "", 200, "No records here")
}
