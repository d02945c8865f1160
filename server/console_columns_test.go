package server

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestConsoleShowsFieldsAsColumns(t *testing.T) {
	t.Parallel()
	c, _ := openAPIBroker(t, 1)
	const list = "/ui/records?topic=t&columns=id,+value.customer.name,items.1,a.b"
	fieldCell := regexp.MustCompile(`data-path="[^"]*">(.*?)</code>`)

	for _, row := range []struct {
		value string
		cells []string
	}{
		{`{"id":9223372036854775807,"customer":{"name":"<i>"},"items":[1,{"n":2}],"a.b":null}`, []string{"9223372036854775807", "&lt;i&gt;", "{&#34;n&#34;:2}", "null"}},
		{`{"id":"","customer":7}`, []string{"empty", "–", "–", "–"}},
		{"no JSON", []string{"–", "–", "–", "–"}},
		{`{"id":1,"items":[0,"` + strings.Repeat("x", 20_000) + `"]}`, []string{"1", "?", "?", "?"}},
	} {
		c.want("POST", recordsOfT, row.value, 200)
		page, _ := c.want("GET", list, "", 200)

		var newest []string
		for _, cell := range fieldCell.FindAllStringSubmatch(page, len(row.cells)) {
			newest = append(newest, cell[1])
		}
		if !slices.Equal(newest, row.cells) {
			t.Errorf("%.40s has the cells %q, want %q", row.value, newest, row.cells)
		}
	}

	c.with(asLines).want("POST", recordsOfT, strings.Repeat(`{"value":"v"}`+"\n", 50), 200)
	page, _ := c.want("GET", list, "", 200)
	for _, link := range []string{`id="more" href`, "data-href"} {
		if href := c.attribute(page, link); !strings.Contains(href, "columns=id") {
			t.Errorf("%s loses the columns", href)
		}
	}
	c.want("GET", "/ui/records?topic=t&columns=1,2,3,4,5,6,7,8,9", "", 400, "8 columns")
}
