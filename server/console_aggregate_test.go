package server

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

const (
	rowsOfT     = "topics/t/rows"
	pageOfSales = "/ui/aggregate?name=sales"
)

// totalOf returns a row of the table t, from inside a transaction.
func totalOf(country string, count int) *kgo.Record {
	return &kgo.Record{
		Topic:   "t",
		Key:     fmt.Appendf(nil, `{"by":{"country":%q}}`, country),
		Value:   fmt.Appendf(nil, `{"by":{"country":%q},"count":%d,"sum":{"total":%d.50}}`, country, count, count),
		Headers: []kgo.RecordHeader{{Key: protocol.ProjectionHeader}},
	}
}

// withPosition makes a record the last of a transaction, after which the table has so many rows.
func withPosition(record *kgo.Record, rows int) *kgo.Record {
	record.Headers[0].Value = fmt.Appendf(nil, `{"rows":%d}`, rows)
	return record
}

// reportSales writes the report of an aggregate whose table is t.
func (c apiClient) reportSales(browser apiClient) {
	c.Helper()
	report := connectorstatus.Report{Connector: "sales", Type: connectorstatus.AggregateType, Copy: "a", State: connectorstatus.Running,
		Topics: connectorstatus.Topics{Reads: "orders", Writes: []string{"t"}}}
	record := report.Record()
	line, err := json.Marshal(map[string]string{"key": string(record.Key), "value": string(record.Value)})
	apitest.Must(c, err)

	browser.want("POST", "/ui/create-topic", "name="+record.Topic+"&partitions=1", 200)
	c.with(asLines).want("POST", "topics/"+record.Topic+"/records", string(line), 200)
}

// wantRows fails unless the route has rows with these counts, and says that there are no more.
func (c apiClient) wantRows(counts ...int) {
	c.Helper()
	text, _ := c.want("GET", rowsOfT, "", 200, `"more":false`)

	var response struct {
		Updated time.Time
		Rows    []struct{ Count int }
	}
	apitest.Must(c, json.Unmarshal([]byte(text), &response))
	if len(counts) > 0 && time.Since(response.Updated) > time.Hour {
		c.Errorf("got %s, want the time of the last commit", text)
	}
	if len(response.Rows) != len(counts) {
		c.Fatalf("got %s, want the counts %v", text, counts)
	}
	for i, row := range response.Rows {
		if row.Count != counts[i] {
			c.Errorf("got %s, want the counts %v", text, counts)
		}
	}
}

func TestAggregateRowsAreThoseOfWholeTransactions(t *testing.T) {
	t.Parallel()
	c, _ := openAPIBroker(t, 1)
	writer := apitest.NewClient(t, []string{c.broker.KafkaAddr()}, kgo.TransactionalID("sales"))
	begin := func(records ...*kgo.Record) {
		apitest.Must(t, writer.BeginTransaction())
		apitest.Must(t, writer.ProduceSync(t.Context(), records...).FirstErr())
	}
	end := func(how kgo.TransactionEndTry) { apitest.Must(t, writer.EndTransaction(t.Context(), how)) }

	c.reportSales(c)
	c.wantRows()
	c.want("GET", pageOfSales, "", 200, "No rows yet")
	c.want("GET", "/ui/connectors", "", 200, `href="aggregate?name=sales"`)

	// A transaction has ended at the table once the next one has written there.
	noRow := totalOf("", 0)
	noRow.Key = []byte(protocol.ProjectionHeader)
	noRow.Value = nil
	deleted := totalOf("FR", 0)
	deleted.Value = nil
	begin(withPosition(noRow, 0), totalOf("FR", 7), totalOf("DE", 1), totalOf("<i>", 2), deleted, withPosition(totalOf("DE", 4), 2))
	end(kgo.TryCommit)
	begin(withPosition(totalOf("DE", 90), 2))
	c.wantRows(4, 2)

	end(kgo.TryAbort)
	begin(totalOf("DE", 91))
	c.wantRows(4, 2)

	c.want("GET", pageOfSales, "", 200, `id="refresh"`, "&lt;i&gt;", `width="100.00"`, `width="50.00"`)
	c.want("GET", pageOfSales+"&measure=sum(total)", "", 200, `width="55.56"`)
	c.wantWithout(pageOfSales, "<i>")

	c.want("GET", pageOfSales+"&measure=avg(total)", "", 400, "no measure")
	c.want("GET", "/ui/aggregate?name=absent", "", 404, "No aggregate has reported")
	c.want("GET", rowsOfT+"?since=1h", "", 400, "have no windows")
	c.want("GET", rowsOfT+"?since=soon", "", 400, "is no time")
}

func TestAggregateRowsOfADamagedTableAreRefused(t *testing.T) {
	t.Parallel()
	c, kafka := openAPIBroker(t, 1)
	write := func(record *kgo.Record) { apitest.Must(t, kafka.ProduceSync(t.Context(), record).FirstErr()) }

	write(totalOf("DE", 1))
	c.want("GET", rowsOfT, "", 400, "ends inside a transaction")

	write(withPosition(totalOf("FR", 1), 3))
	c.want("GET", rowsOfT, "", 400, "it has 2 rows, and its connector has written 3")

	write(&kgo.Record{Topic: "t", Value: []byte(`{"count":1}`)})
	c.want("GET", rowsOfT, "", 400, "offset 2 was not written by a connector")
}

func TestAggregateRowsBeyondTheLimitAreNotLeftOutInSilence(t *testing.T) {
	t.Parallel()
	c, kafka := openAPIBroker(t, 1)
	c.reportSales(c)

	const rows = 50_001
	records := make([]*kgo.Record, rows)
	for i := range records {
		records[i] = totalOf(fmt.Sprint("c", i), i+1)
	}
	withPosition(records[rows-1], rows)
	apitest.Must(t, kafka.ProduceSync(t.Context(), records...).FirstErr())

	c.want("GET", rowsOfT, "", 400, "the table has 50001 rows", "with limit")
	c.want("GET", rowsOfT+"?limit=1", "", 200, `"more":true`, `"count":50001`)
	c.want("GET", pageOfSales, "", 200, "This page has 50,000 of", "50,001 rows")
}

func TestAggregateRowsNeedReadOnTheTable(t *testing.T) {
	t.Parallel()
	b := openBroker(t, httpLoginConfig(t, "millrace.authorizer=enforce", "super.users=User:root", "listener.name.sasl_plaintext.sasl.enabled.mechanisms=PLAIN"))
	changeUser(t, b, "root", "r")
	changeUser(t, b, "alice", "a")
	c := apiClient{TB: t, broker: b}
	root, alice := c.logIn("root", "r"), c.logIn("alice", "a")
	allowRead := func(topic string) {
		root.want("POST", "/ui/add-acl", "user=alice&operation=Read&type=topic&resource="+topic, 200)
	}

	root.want("POST", "/ui/create-topic", "name=t&partitions=1", 200)
	c.as("root:r").reportSales(root)
	alice.want("GET", pageOfSales, "", 403, connectorstatus.ReportsTopic("sales"))

	allowRead(connectorstatus.ReportsTopic("sales"))
	alice.want("GET", pageOfSales, "", 403, "Read", "Counts orders into t")
	c.as("alice:a").want("GET", rowsOfT, "", 403, "Read")

	allowRead("t")
	alice.want("GET", pageOfSales, "", 200, "No rows yet")
	c.as("alice:a").wantRows()
}
