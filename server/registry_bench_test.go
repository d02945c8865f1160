package server

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemacodec"
	"github.com/millrace/millrace/internal/testing/paired"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// benchOrders returns an order of about 1 KiB as JSON, and its schema in each format.
func benchOrders() (next func() []byte, texts map[string]string) {
	random := rand.New(rand.NewPCG(1, 1))
	next = func() []byte {
		items := make([]string, 10)
		for i := range items {
			items[i] = fmt.Sprintf(`{"sku":"%016x","name":"an article of the catalog with the number %d","cents":%d}`, random.Uint64(), random.IntN(1e6), random.IntN(1e5))
		}
		return fmt.Appendf(nil, `{"id":%d,"items":[%s]}`, random.IntN(1e9), strings.Join(items, ","))
	}
	return next, map[string]string{
		schemas.Avro: order(`{"name":"items","type":{"type":"array","items":{"type":"record","name":"Item","fields":[
			{"name":"sku","type":"string"},{"name":"name","type":"string"},{"name":"cents","type":"int"}]}}}`),
		schemas.Protobuf: `syntax = "proto3"; message Order { int64 id = 1; repeated Item items = 2; } message Item { string sku = 1; string name = 2; int32 cents = 3; }`,
		schemas.JSON: `{"type":"object","required":["id"],"properties":{"id":{"type":"integer"},"items":{"type":"array","items":{"type":"object",
			"additionalProperties":false,"properties":{"sku":{"type":"string"},"name":{"type":"string"},"cents":{"type":"integer","minimum":0}}}}}}`,
	}
}

// BenchmarkValidation reports the produce rate as a share of that to a topic without validation.
func BenchmarkValidation(b *testing.B) {
	next, texts := benchOrders()
	plain := texts[schemas.JSON]
	texts["JSON-uniqueItems"] = strings.Replace(plain, `"array"`, `"array","uniqueItems":true`, 1)
	texts["JSON-if"] = `{"if":{"required":["items"]},"then":` + plain + `,"else":{"required":["reason"]}}`
	texts["JSON-allOf"] = `{"allOf":[` + plain + `,{"properties":{"items":{"items":{"required":["sku"]}}}}]}`
	texts["JSON-oneOf"] = `{"type":"object","properties":{"items":{"items":{"oneOf":[{"required":["coupon"]},{"required":["fee"]},
		{"required":["sku"],"properties":{"sku":{"type":"string"},"name":{"type":"string"},"cents":{"type":"integer","minimum":0}}}]}}}}`

	for _, name := range []string{"id/AVRO", "payload/AVRO", "payload/PROTOBUF", "payload/JSON",
		"payload/JSON-uniqueItems", "payload/JSON-if", "payload/JSON-allOf", "payload/JSON-oneOf"} {
		b.Run(name, func(b *testing.B) {
			depth, format, _ := strings.Cut(name, "/")
			c, kafka := openAPIBroker(b, 4)
			createTopic1(b, kafka, "plain", 4, 1)
			c.registers("t-value", texts[format], 1, `"schemaType":"`+strings.Split(format, "-")[0]+`"`)
			_, err := kafka.Request(b.Context(), apitest.EditRequest("t", "confluent.value.schema.validation=true", "millrace.schema.validation="+depth))
			c.want("POST", recordsOfT, "invalid", 400)
			codec := schemacodec.Codec{Registry: schemaclient.OverKafka(kafka), Cache: new(schemacodec.Cache)}
			encoder, badSchema := codec.Encoder(b.Context(), "t", schemacodec.Choice{Value: "1"})
			apitest.Must(b, cmp.Or(err, badSchema))
			encoded := make([]kgo.Record, 20_000)
			for i := range encoded {
				encoded[i].Value = next()
				apitest.Must(b, encoder.Encode(&encoded[i]))
			}
			produce := func(topic string) {
				records := make([]*kgo.Record, len(encoded))
				for i, r := range encoded {
					records[i] = &kgo.Record{Topic: topic, Partition: int32(i % 4), Value: r.Value}
				}
				apitest.Must(b, kafka.ProduceSync(b.Context(), records...).FirstErr())
			}
			paired.Run(b, func() { produce("t") }, func() { produce("plain") })
		})
	}
}

// BenchmarkRegistry compares a read by id with /livez, a registration with a change of a topic's
// config, and a start with 10,000 schemas with one without.
func BenchmarkRegistry(b *testing.B) {
	full, empty := testConfig(b), testConfig(b)
	broker := openBroker(b, full)
	kafka, n := apitest.NewClient(b, []string{broker.KafkaAddr()}), 0
	createTopic1(b, kafka, "t", 1, 1)
	register := func() {
		n++
		_, err := schemaclient.OverKafka(kafka).Register(b.Context(), schemas.Version{Subject: fmt.Sprint("s", n/2), Schema: order(strings.Replace(noteField, "note", fmt.Sprint("n", n), 1))})
		apitest.Must(b, err)
	}
	b.Run("register", func(b *testing.B) {
		paired.Run(b, register, func() {
			_, err := kafka.Request(b.Context(), apitest.EditRequest("t", fmt.Sprint("retention.bytes=", rand.Int32())))
			apitest.Must(b, err)
		})
	})
	for n < 10_000 {
		register()
	}
	get := func(path string) func() {
		return paired.Times(100, func() {
			response, err := http.Get("http://" + broker.Info().HTTP + path)
			apitest.Must(b, err)
			io.Copy(io.Discard, response.Body)
			if response.Body.Close(); response.StatusCode != http.StatusOK {
				b.Fatal(response.Status)
			}
		})
	}
	b.Run("read", func(b *testing.B) { paired.Run(b, get("/schemas/ids/1"), get("/livez")) })
	kafka.Close()
	apitest.Must(b, cmp.Or(broker.Close(), openBroker(b, empty).Close()))
	b.Run("start", func(b *testing.B) {
		var took [2]time.Duration
		for b.Loop() {
			for i, config := range []Config{full, empty} {
				started := openBroker(b, config)
				took[i] += started.Info().Took
				apitest.Must(b, started.Close())
			}
		}
		b.ReportMetric(took[0].Seconds()*1000/float64(b.N), "ms")
		b.ReportMetric(float64(took[1])/float64(took[0]), "x-bare")
	})
}
