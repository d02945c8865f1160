package server

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testing/referencetest"
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/certs/certstest"
	"github.com/millrace/millrace/server/internal/metrics"
)

const metricsReferencePage = "../docs/reference/metrics.md"

const metricsReferenceIntroduction = `# Metrics reference

<!-- Generated from a running broker by "make docs". Do not edit. -->

Each broker serves these metrics at ~/metrics~ on its HTTP address, in Prometheus's format.
[Monitoring](../operations/monitoring.md) says which of them deserve an alert.

- The ~millrace_cluster_*~ metrics describe the whole cluster as the scraped broker sees it. The
  others describe that broker's share.
- A series with the label ~topic~ appears on the brokers that hold a replica of the topic, and one
  with the label ~group~ on the group's coordinator. The ~millrace_scheduled_*~ series appear on the
  leaders of the topic's schedule. The label ~peer~ is the id of another broker.
- The ~millrace_tls_*~ metrics appear on a broker that has certificates, and the
  ~millrace_audit_*~ metrics on one that has the audit on. The ~millrace_archive_*~ metrics need
  an archive, and describe the whole cluster.
- A histogram has the series ~_bucket~, ~_sum~ and ~_count~.
- The Prometheus client library adds its usual ~go_*~ and ~process_*~ metrics.

| Name | Type | Labels | Meaning |
|---|---|---|---|
`

// TestReferenceMetrics documents what a broker exports once it has a topic and a group, since many
// metrics have no series before that.
func TestReferenceMetrics(t *testing.T) {
	s := scraper{t, &sync.Map{}, &sync.Map{}}
	config := s.config()
	files := certstest.NewCA(t, "CA").Issue(certstest.Spec{}).Write(t.TempDir())
	config.RPCTLS, config.Settings["ssl.keystore.location"], config.Settings["millrace.ssl.key.location"] = "off", files.Certificate, files.Key
	config.KafkaAddr, config.Settings["listeners"] = "", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0"
	config.Settings["millrace.audit.enable"] = "true"
	config.Settings["millrace.http.metrics.login"] = "false"
	config.Archive = t.TempDir()
	b := openBroker(t, config)
	s.create(b, "t", []int32{1})
	s.write(b, "t", 0, hourly(time.Now(), 1))
	s.commit(b, "g", 1)
	_, failed := apitest.NewClient(t, []string{b.KafkaAddr()}).Request(t.Context(), apitest.EditRequest("t", "confluent.value.schema.validation=true"))
	s.ok(failed)
	_, err := apitest.NewClient(t, []string{b.KafkaAddr()}).Request(t.Context(), &kmsg.AlterShareGroupOffsetsRequest{GroupID: "q",
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "t", Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1)}}})
	s.ok(err)
	apiClient{TB: t, broker: b}.createSchedule(1)
	s.reach(series{lagRecords: 0, lagSeconds: 0, pendingOfT: 0}, b)

	// The queue has not finished the record, so retention would wait for it.
	topic, _ := b.host.Meta().View().TopicNamed("t")
	expired := []replication.Expiry{{ID: replication.GroupID{Topic: topic.ID}, End: 1}}
	apitest.Eventually(t, "a wait for the queue", func() bool {
		b.readers.Disks().Limits(t.Context(), time.Now(), expired)
		return len(b.readers.Waits()) > 0
	})

	_, cluster, _ := openThree(t) // for the series with the label peer
	page := strings.ReplaceAll(metricsReferenceIntroduction, "~", "`")
	for _, family := range metricFamiliesOf(b, cluster[0]) {
		name, help, kind, firstSeries := family[1], family[2], family[3], family[4]
		var labels []string
		for _, label := range metricLabel.FindAllStringSubmatch(firstSeries, -1) {
			if label[1] != "le" { // a histogram's bucket
				labels = append(labels, "`"+label[1]+"`")
			}
		}
		page += fmt.Sprintf("| `%s` | %s | %s | %s |\n", name, kind, strings.Join(labels, ", "), strings.ReplaceAll(help, "|", `\|`))
	}
	for _, name := range metricsInSource(t) {
		if !strings.Contains(page, "| `"+metrics.Prefix+name+"` |") {
			t.Fatalf("%s has no series: make the broker of this test export one", name)
		}
	}

	var p referencetest.Page
	p.WriteString(page)
	p.Check(t, metricsReferencePage)
}

// metricFamiliesOf returns a match of metricFamily for each metric that any of the brokers exports.
func metricFamiliesOf(brokers ...*Broker) [][]string {
	var families [][]string
	for _, b := range brokers {
		scraped := httptest.NewRecorder()
		b.http.ServeHTTP(scraped, localRequest("/metrics"))
		families = append(families, metricFamily.FindAllStringSubmatch(scraped.Body.String(), -1)...)
	}

	slices.SortStableFunc(families, func(a, b []string) int { return strings.Compare(a[1], b[1]) })
	return slices.CompactFunc(families, func(a, b []string) bool { return a[1] == b[1] })
}

// metricFamily matches the beginning of a metric in a scrape, and metricLabel the name of a label.
var (
	metricFamily = regexp.MustCompile(`# HELP (` + metrics.Prefix + `\w+) (.*)\n# TYPE \w+ (\w+)\n(.*)`)
	metricLabel  = regexp.MustCompile(`(\w+)="`)
)

// metricDeclaration matches the calls that name a metric.
var metricDeclaration = regexp.MustCompile(
	`(?:\.gauge\(|\.counter\(|newDurations\(|\.add\(prometheus\.\w+,)\s*"(\w+)"`)

// metricsInSource returns the names of the metrics that a broker can export. The exporter
// describes none in advance, so only the source can show that the page is complete.
func metricsInSource(t *testing.T) (names []string) {
	files, _ := filepath.Glob("internal/*/*.go") // the patterns are valid
	inAreas, _ := filepath.Glob("internal/*/*/*.go")
	for _, file := range append(files, inAreas...) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range metricDeclaration.FindAllSubmatch(source, -1) {
			names = append(names, string(match[1]))
		}
	}
	if !slices.Contains(names, "build_info") {
		t.Fatal("the source files do not declare metrics in the way that this test expects")
	}
	return names
}
