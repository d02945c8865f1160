package browsertest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/schema"
)

func TestSchemas(t *testing.T) {
	t.Parallel()
	c, kafka := startCluster(t, 1, false)
	b := openBrowser(t, "http://"+c.HTTPAddr(1))
	b.createOrders("1", "1")
	b.follow("Schemas")
	b.sees("No schemas yet", "http://"+c.HTTPAddr(1))

	sdk, err := client.Open(t.Context(), c.Addrs())
	must(t, err)
	defer sdk.Close()
	registry, err := schema.NewRegistry(sdk)
	must(t, err)
	register := func(subject, total, doc string) {
		_, err := registry.Register(t.Context(), subject, schema.Schema{Type: schema.TypeAvro, Text: fmt.Sprintf(`{"type": "record", "name": "Order",
			"fields": [{"name": "item", "type": "string", "doc": %q}, {"name": "total", "type": %q}]}`, doc, total)})
		must(t, err)
	}
	register("orders-value", "int", "")
	register("orders-value", "long", markup+strings.Repeat("wide", 60))
	register(markup, "int", "")
	b.follow("Schemas")
	b.check("schemas", markup, "Avro", "BACKWARD")
	b.follow("orders-value")
	b.check("schema", "Changes from version 1 to 2", "class=injected")
	changed := func(tone, text string) {
		b.Helper()
		b.await(fmt.Sprintf("[...document.querySelectorAll('.changed.%s')].some(e => e.textContent.includes(%q))", tone, text))
	}
	changed("bad", `"int"`)
	changed("good", `"long"`)
	b.follow("Show", "version", "1", "against", "2")
	changed("good", `"int"`)

	// The total fits only the latest version, which is the form's default.
	order := fmt.Sprintf(`{"item": %q, "total": 5000000000}`, markup)
	b.open("produce?topic=orders")
	b.await("document.querySelector('[name=value-schema]').selectedOptions[0].text == 'orders-value, version 2'")
	b.follow("Produce", "value", order, "value-schema", "1")
	b.check("produce-schema", "Schema of the value", `does not match schema 1: field "total"`)
	b.follow("Produce", "value-schema", "2")
	b.sees("offset 0 of")
	b.follow("Continue")
	b.press("j\r")
	b.check("decoded", `"total": 5000000000`, "class=injected", "Id 2, for the value")
	b.follow("Show raw bytes")
	b.press("j\r")
	b.sees("00 00 00 00 02")
	b.follow("Decode")
	b.follow("Search", "q", "value.total > 100")
	b.sees("1 found")
	b.follow("Id 2, for the value")
	b.sees("Version 2 · id 2")

	b.open("produce?topic=orders")
	b.follow("Produce", "value", "no order", "value-schema", "")
	b.open("record?topic=orders&partition=0&offset=1", "no order")
	must(t, kafka.ProduceSync(t.Context(), kgo.StringRecord("\x00\x00\x00\x00\x02\xff")).FirstErr())
	b.open("record?topic=orders&partition=0&offset=2", "Not decoded", "00 00 00 00 02 ff")
}
