package server

import (
	"html"
	"strings"
	"testing"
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
