package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/ops/connectorstatus"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

// wantWithout fails if a page has any of the texts.
func (c apiClient) wantWithout(path string, texts ...string) {
	c.Helper()
	page, _ := c.want("GET", path, "", 200)
	for _, text := range texts {
		if strings.Contains(page, text) {
			c.Errorf("%s says %q", path, text)
		}
	}
}

func TestLagBeforeTheFirstCommit(t *testing.T) {
	t.Parallel()
	config := testConfig(t)
	config.Settings = map[string]string{"group.initial.rebalance.delay.ms": "0"}
	c := apiClient{TB: t, broker: openBroker(t, config)}
	for _, topic := range []string{"t", connectorstatus.ReportsTopic("lake")} {
		c.want("POST", "/ui/create-topic", "partitions=1&name="+topic, 200)
		c.with(asLines).want("POST", "topics/"+topic+"/records", strings.Repeat(`{"value":1}`+"\n", 3), 200)
	}

	join := func(group, topic string, options ...kgo.Opt) {
		options = append(options, kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
		member := apitest.NewClient(t, []string{c.broker.KafkaAddr()}, options...)
		apitest.Must(t, member.PollFetches(t.Context()).Err())
	}
	join("classic", "t")
	join("consumer", "t", kgo.ServerSideBalancer())
	join(connectorstatus.Group("lake"), connectorstatus.ReportsTopic("lake"))

	for _, group := range []string{"classic", "consumer"} {
		c.want("GET", "/ui/group?id="+group, "", 200, "No commit yet", group+" protocol")
		apitest.Eventually(t, "the metrics have the lag of "+group, func() bool {
			page, _ := c.want("GET", "/metrics", "", 200)
			labels := `{group="` + group + `",topic="t"} `
			return strings.Contains(page, "lag_records"+labels+"3\n") && strings.Contains(page, "lag_seconds"+labels)
		})
	}
	c.wantWithout("/metrics", `lag_records{group="millrace-connector.lake"`, `missed_records{group="classic",topic="t"} 1`)

	const forAlerts = `certain_lag_seconds{group="classic",topic="t"} `
	c.want("GET", "/metrics", "", 200, forAlerts+"0\n")
	c.want("POST", recordsOfT, "v", 200)
	apitest.Eventually(t, "a new record makes the lag certain", func() bool {
		page, _ := c.want("GET", "/metrics", "", 200)
		return strings.Contains(page, forAlerts) && !strings.Contains(page, forAlerts+"0\n")
	})
}

func TestConsoleGivesTheCauseOfAStuckGroup(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		c.want("POST", recordsOfT, "v", 200)
		for _, group := range []string{"g", connectorstatus.Group("crm")} {
			member := cluster.client(kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
			apitest.Must(t, member.PollFetches(t.Context()).Err())
		}

		// The other brokers take samples only once a console has asked them.
		c.want("GET", "/ui/groups", "", 200, ">Active<")
		apitest.Elapse(110 * time.Second)

		// So far the members look like ones that began at the end, and a new record gets its minute.
		c.want("GET", "/ui/groups", "", 200, ">Lacks a commit<")
		c.wantWithout("/ui/", "is stuck")
		c.want("POST", recordsOfT, "v", 200)
		apitest.Elapse(30 * time.Second)
		c.wantWithout("/ui/", "is stuck")
		apitest.Elapse(80 * time.Second)

		kafka := cluster.client()
		createTopic1(t, kafka, connectorstatus.ReportsTopic("crm"), 1, 1)
		report := connectorstatus.Report{Connector: "crm", Type: "webhook", Copy: "a", State: connectorstatus.Retrying, LastError: "status 503"}
		apitest.Must(t, kafka.ProduceSync(t.Context(), report.Record()).FirstErr())

		const cause = "Connector crm is retrying: status 503"
		c.want("GET", "/ui/", "", 200, "Group g is stuck", "has never committed there", cause)
		c.want("GET", "/ui/group?id=millrace-connector.crm", "", 200, "is stuck", cause)
		c.want("GET", "/ui/groups?internal=on", "", 200, cause)
		c.want("GET", "/ui/flow?problems=on", "", 200, ">Stuck<", "Webhook connector", "It is retrying: status 503")

		// The report names no topic, as a stored one may.
		c.wantWithout("/ui/flow", "Not connected", "millrace-connector.crm")
	})
}

func TestConsolePutsInternalNamesUnderTheirOwners(t *testing.T) {
	t.Parallel()
	c, kafka := openAPIBroker(t, 1)
	for _, topic := range []string{"dead", "t.billing.retry.1", "t.java.retry.1"} {
		createTopic1(t, kafka, topic, 1, 1)
	}

	commit := func(group, topic, metadata string) {
		offsets := kadm.OffsetsList{{Topic: topic, LeaderEpoch: -1, Metadata: metadata}}.Offsets()
		apitest.Must(t, kadm.NewClient(kafka).CommitAllOffsets(t.Context(), group, offsets))
	}
	commit("billing", "t", rules.RunMark{DeadLetter: "dead"}.AddTo(""))
	commit("billing.retry", "t.billing.retry.1", "")
	commit("millrace-redrive.dead", "dead", "")
	commit("java", "t", "")
	c.want("POST", "topics/t.billing.retry.1/records", "v", 200)

	c.want("GET", "/ui/topics", "", 200, "2 internal topics hidden", ">dead<", ">t.java.retry.1<")
	c.want("GET", "/ui/groups", "", 200, "2 internal groups hidden", ">billing<", ">java<")
	for _, path := range []string{"/ui/topics", "/ui/groups", "/ui/flow"} {
		c.wantWithout(path, "billing.retry", "millrace-redrive", "__consumer_offsets")
	}

	c.want("GET", "/ui/topics?internal=on", "", 200, "Retries of group billing", "State of the brokers")
	c.want("GET", "/ui/group?id=billing", "", 200, ">t.billing.retry.1<", ">billing.retry<")
	c.want("GET", "/ui/topic?topic=dead", "", 200, "Redrives from dead")

	c.want("GET", "/ui/flow", "", 200, "1 to retry", ">dead<", "none to redrive", ">t.java.retry.1<")
	c.want("GET", "/ui/flow?q=dead", "", 200, ">t<", ">billing<")
	c.wantWithout("/ui/flow?q=dead", "java")
	c.want("GET", "/ui/flow?problems=on", "", 200, "No problems found")

	// Retries stand only in the row of the topic that they came from.
	createTopic1(t, kafka, "refunds", 1, 1)
	commit("billing", "refunds", "")
	c.want("GET", "/ui/flow?q=refunds", "", 200, ">billing<")
	c.wantWithout("/ui/flow?q=refunds", "to retry")
}

func TestFlowShowsOnlyWhatTheUserMayKnow(t *testing.T) {
	t.Parallel()
	b := openBroker(t, httpLoginConfig(t, "millrace.authorizer=enforce", "super.users=User:root"))
	changeUser(t, b, "root", "r")
	changeUser(t, b, "alice", "a")
	c := apiClient{TB: t, broker: b}
	root, alice := c.as("root:r"), c.as("alice:a")

	for _, topic := range []string{"mails", "secret-topic", connectorstatus.ReportsTopic("secret-hook")} {
		root.want("POST", "/ui/create-topic", "partitions=1&name="+topic, 200)
	}
	for group, topic := range map[string]string{"billing": "secret-topic", "secret-group": "mails"} {
		root.want("POST", "/consumers/"+group, `{"name":"c"}`, 200)
		root.want("POST", "/consumers/"+group+"/instances/c/offsets", `{"offsets":[{"topic":"`+topic+`","partition":0,"offset":-1}]}`, 200)
	}

	topics := connectorstatus.Topics{Reads: "mails", DeadLetters: "secret-topic"}
	report := connectorstatus.Report{Connector: "secret-hook", Copy: "a", State: connectorstatus.Running, Topics: topics}
	line := fmt.Sprintf(`{"key":%q,"value":%q}`, report.Record().Key, report.Record().Value)
	root.with(asLines).want("POST", "topics/"+connectorstatus.ReportsTopic("secret-hook")+"/records", line, 200)
	root.want("GET", "/ui/flow", "", 200, "secret-topic", "secret-group", "secret-hook")

	root.want("POST", "/ui/add-acl", "user=alice&operation=Describe&type=group&resource=billing", 200)
	root.want("POST", "/ui/add-acl", "user=alice&operation=Describe&type=topic&resource=mails", 200)
	alice.want("GET", "/ui/flow", "", 200, ">billing<", ">mails<")
	alice.wantWithout("/ui/flow", "secret", "lag 0")
	alice.want("GET", "/ui/flow?q=secret", "", 200, "Nothing matches")

	root.want("POST", "/ui/add-acl", "user=alice&operation=Read&type=topic&resource="+connectorstatus.ReportsTopic("secret-hook"), 200)
	alice.want("GET", "/ui/flow", "", 200, "secret-hook")
	alice.wantWithout("/ui/flow", "secret-topic", "secret-group")
}
