package server

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/deadletter"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/rules"
	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/relay"
)

const queueOfT = "topics/t/queues/q"

// receive returns the receipts of so many records, which must be on that delivery.
func (c apiClient) receive(records, delivery int) (receipts []string) {
	c.Helper()
	for len(receipts) < records {
		body, _ := c.want("POST", fmt.Sprint(queueOfT, "/receive?wait=20s&max=", records-len(receipts)), "", 200)
		for line := range strings.SplitSeq(strings.TrimSpace(body), "\n") {
			var d struct {
				Receipt string
				Count   int       `json:"delivery_count"`
				Until   time.Time `json:"locked_until"`
			}
			if json.Unmarshal([]byte(line), &d) != nil || d.Count != delivery || !d.Until.After(time.Now()) || len(receipts) == records {
				c.Fatalf("got %q, want %d records on delivery %d", body, records, delivery)
			}
			receipts = append(receipts, d.Receipt)
		}
	}
	return receipts
}

func (c apiClient) acknowledge(verb string, receipts []string, status int, texts ...string) {
	c.Helper()
	c.want("POST", queueOfT+"/"+verb, strings.Join(receipts, "\n"), status, texts...)
}

func (c apiClient) fill(partition, records int) {
	c.Helper()
	c.with(asLines).want("POST", fmt.Sprint(recordsOfT, "?partition=", partition), strings.Repeat(`{"key":"k","value":"v","headers":{"h":"1"}}`+"\n", records), 200)
}

func TestHTTPQueueLocksOnlyWhatItReturns(t *testing.T) {
	onVirtualConsole(t, 3, func(t *testing.T, _ *rpcCluster, c apiClient) {
		c.want("GET", queueOfT, "", 404, "first receive")
		conn, err := c.broker.config.Dial(t.Context(), c.broker.Info().HTTP)
		apitest.Must(t, err)
		fmt.Fprintf(conn, "POST /api/v1/%s/receive?wait=60s HTTP/1.1\r\nHost: host1\r\n\r\n", queueOfT)
		apitest.Elapse(5 * time.Second)
		conn.Close()
		apitest.Elapse(10 * time.Millisecond)
		for partition := range 3 {
			c.fill(partition, 3)
		}
		apitest.Elapse(time.Second)
		c.want("GET", queueOfT, "", 200, `{"waiting":9,"in_flight":0,`)
		receipts := c.receive(2, 1)
		c.want("GET", queueOfT, "", 200, `{"waiting":7,"in_flight":2,`)
		c.acknowledge("accept", append(receipts, c.receive(7, 1)...), 200, `"acknowledged":9`)

		var polling sync.WaitGroup
		for range 3 {
			polling.Go(func() { c.want("POST", queueOfT+"/receive?wait=20s", "", 200, `"delivery_count":1`) })
		}
		apitest.Elapse(time.Second)
		for partition := range 3 {
			c.fill(partition, 2)
		}
		polling.Wait()
		c.want("GET", queueOfT, "", 200, `{"waiting":3,"in_flight":3,`)
		c.want("POST", "topics/t/queues/new/receive", "", 200)
		c.want("GET", "topics/t/queues/new", "", 200, `{"waiting":14,"in_flight":1,`)
	})
}

func TestHTTPQueueJudgesEachReceipt(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		c.fill(0, 5)
		first := c.receive(5, 1)
		apitest.Elapse(20 * time.Second)
		c.acknowledge("renew", first[1:], 200, "locked_until")
		apitest.Elapse(15 * time.Second)
		second := c.receive(1, 2)
		c.acknowledge("accept", []string{first[2], first[0], first[1], first[1]}, 502, `"partial"`,
			`"offset":2},{"partition":0,"offset":0,"code":"INVALID_RECORD_STATE","outcome":"not_written"},{"partition":0,"offset":1}`)
		c.acknowledge("accept", first[:1], 409, "timed out")
		c.acknowledge("accept", []string{second[0], first[3][1:]}, 400, "receipt 2")
		c.acknowledge("accept", nil, 400, "no receipt")
		c.acknowledge("accept", slices.Repeat(second, 1001), 413)
		c.want("POST", queueOfT+"2/accept", second[0], 400, "another topic or group")
		c.acknowledge("reject", second, 200)
		c.acknowledge("release", first[3:4], 200)
		c.awaitPage(queueOfT, `{"waiting":1,"in_flight":1,"delayed":0,"archiving":0,"dead":1,`)

		if body, _ := c.want("POST", queueOfT+"/receive?max=0", "", 400, "1 to 1000"); strings.Contains(body, "outcome") {
			t.Errorf("a failed receive claims an outcome: %s", body)
		}
		c.want("POST", queueOfT+"/receive", "max=2", 400, "no body")
		c.with("Sec-Fetch-Site: cross-site").want("POST", queueOfT+"/receive", "", 403)
		c.want("GET", queueOfT+"/receive", "", 405)
		apitest.Must(t, kadm.NewClient(cluster.client()).CommitAllOffsets(t.Context(), "g", kadm.OffsetsList{{Topic: "t"}}.Offsets()))
		c.want("POST", "topics/t/queues/g/receive", "", 400, "not a share group")
	})
}

// The one broker that is left leads a partition, and applies what no coordinator can store.
func TestHTTPQueueAdmitsAnUnknownOutcome(t *testing.T) {
	onVirtualConsole(t, 3, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		for partition := range 3 {
			c.fill(partition, 1)
		}
		receipts := c.receive(3, 1)
		cluster.brokers[1].Kill()
		cluster.brokers[2].Kill()
		apitest.Elapse(5 * time.Second)
		c.acknowledge("accept", receipts, 504, `"acknowledged":0`, `"REQUEST_TIMED_OUT","outcome":"unknown"`, `"not_written"`)
		c.want("POST", queueOfT+"/receive", "", 503)
	})
}

func TestHTTPQueueOverAQuotaStillAcknowledges(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		_, err := kadm.NewClient(cluster.client()).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new(relay.ClientID)}}, Ops: []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: 1000}}}})
		apitest.Must(t, err)
		apitest.Elapse(time.Second)
		c.want("POST", recordsOfT, string(apitest.Noise(200_000)), 200)
		receipts := c.receive(1, 1)
		c.want("POST", queueOfT+"/receive", "", 429)
		c.acknowledge("renew", receipts, 200)
		c.acknowledge("accept", receipts, 200)
	})
}

func TestHTTPQueueNeedsReadOnTopicAndGroup(t *testing.T) {
	b := openBroker(t, httpLoginConfig(t, "millrace.authorizer=enforce", "super.users=User:root", "offsets.topic.num.partitions=1"))
	c := apiClient{TB: t, broker: b}
	for _, name := range []string{"root", "alice", "bob"} {
		changeUser(t, b, name, "p")
	}
	allow := func(user string, operation kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) {
		_, err := b.relay.Request(t.Context(), b.host.Node(), acl.Subject{Principal: "User:root", ByPassword: true}, &kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kind, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
			Principal: "User:" + user, Host: "*", Operation: operation, PermissionType: kmsg.ACLPermissionTypeAllow}}}, 1<<20)
		apitest.Must(t, err)
	}
	root := c.as("root:p")
	root.want("POST", "/ui/create-topic", "name=t", 200)
	root.fill(0, 1)
	receipts := root.receive(1, 1)
	allow("alice", acl.Read, acl.Topic, "t")
	allow("bob", acl.Describe, acl.Topic, "t")
	allow("bob", acl.Read, acl.Group, "q")
	for login, code := range map[string]string{"alice:p": "GROUP_AUTHORIZATION_FAILED", "bob:p": "TOPIC_AUTHORIZATION_FAILED"} {
		c.as(login).want("POST", queueOfT+"/receive", "", 403, code)
		c.as(login).acknowledge("accept", receipts, 403, code)
	}
	c.as("alice:p").want("GET", queueOfT, "", 403)
	c.as("bob:p").want("GET", queueOfT, "", 200, `"in_flight":1`)
	c.as("bob:p").want("GET", "/ui/group?id=q", "", 200, "You may not see them")
	c.as("bob:p").want("GET", "/ui/redrive?id=q", "", 403)

	// A default dead-letter topic must not show bob the records of t, until an ACL names it.
	allow("alice", acl.Read, acl.Group, "q")
	allow("bob", acl.Read, acl.Topic, "dlq.")
	c.as("alice:p").acknowledge("reject", receipts, 200)
	await := func(text string) {
		apitest.Eventually(t, text, func() bool {
			all, _ := b.api.Share().Standings(t.Context(), []string{"q"})
			return len(all) > 0 && strings.Contains(fmt.Sprintf("%+v", all[0].QueueFigures), text)
		})
	}
	await("who may not read")
	allow("bob", acl.Read, acl.Topic, "dlq.q")
	await("Dead:1")
	c.as("alice:p").want("GET", "topics/dlq.q/records", "", 403)
}

func TestANewQueueBacksOffAndShowsItsLosses(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		c.fill(0, 2)
		for delivery := 1; delivery <= 5; delivery++ {
			c.acknowledge("release", c.receive(2, delivery), 200)
		}
		c.want("GET", queueOfT, "", 200, `"delayed":2`)
		c.acknowledge("reject", c.receive(2, 6), 200)
		c.awaitPage("/ui/", "Queue q has 2 dead records")
		preview, _ := c.want("GET", "/ui/redrive?id=q", "", 200, "dlq.q")
		c.want("POST", "/ui/redrive?id=q", "step=apply&pinned="+c.attribute(preview, `name="pinned" value`), 200)
		if overview, _ := c.want("GET", "/ui/", "", 200); strings.Contains(overview, "Queue q") {
			t.Error("the overview still warns of the queue")
		}
		c.acknowledge("accept", c.receive(2, 1), 200)
		c.fill(0, 2)

		admin := kadm.NewClient(cluster.client())
		apitest.Must(t, admin.CommitAllOffsets(t.Context(), "g", kadm.OffsetsList{{Topic: "t", At: 1}}.Offsets()))
		_, err := admin.DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: "t", At: 4}}.Offsets())
		apitest.Must(t, err)
		c.want("GET", "/ui/", "", 200, "Group g has missed up to 3", "Queue q has missed up to 2")
	})
}

func TestWhichQueuesGetTheSafeDefaults(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		s := &shareScene{T: t, client: cluster.client()}
		c.fill(0, 1)
		createTopic1(t, s.client, "dlq.not_ours", 1, 1)
		for group, topic := range map[string]string{"q": "dlq.q<", "not_ours": "dlq.not_ours.", "not.ours": "dlq.not.ours.", "a%20%C3%BC": "dlq.a-.", strings.Repeat("x", 1000): "dlq.xx"} {
			var d struct{ Receipt string }
			body, _ := c.want("POST", "topics/t/queues/"+group+"/receive?wait=20s", "", 200)
			apitest.Must(t, json.Unmarshal([]byte(body), &d))
			c.want("POST", "topics/t/queues/"+group+"/reject", d.Receipt, 200)
			c.awaitPage("/ui/group?id="+group, ">"+topic)
			c.awaitPage("/ui/group?id="+group, "has 1 dead record")
		}
		// A Kafka client creates the group anew, and a worker of ours joins it.
		s.call(&kmsg.DeleteGroupsRequest{Groups: []string{"q"}}, nil)
		s.call(&kmsg.ShareGroupHeartbeatRequest{GroupID: "q", MemberID: "m", SubscribedTopicNames: []string{"t"}}, nil)
		apitest.Elapse(2 * time.Second)
		c.acknowledge("reject", c.receive(1, 1), 200)
		c.awaitPage("/ui/group?id=q", "has 2 dead records")
		c.want("GET", "/ui/group?id=q", "", 200, "read_uncommitted")

		// The letters outlast the topic of their records, and so does the warning.
		_, err := kadm.NewClient(s.client).DeleteTopic(t.Context(), "t")
		apitest.Must(t, err)
		apitest.Elapse(10 * time.Second)
		c.want("GET", "/ui/group?id=not_ours", "", 200, "has 1 dead record")
	})
}

func TestConsoleRedrivesEachLetterOnce(t *testing.T) {
	onVirtualConsole(t, 3, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		const redrive = "/ui/redrive?id=q"
		s := &shareScene{T: t, client: cluster.client()}
		configure := func(edit string) {
			s.configure(edit)
			apitest.Elapse(time.Second)
		}
		configure("errors.deadletterqueue.topic.name=dlq.t")
		c.fill(2, 3)
		receipts := c.receive(3, 1)
		c.acknowledge("reject", receipts[:2], 200)
		c.awaitPage("/ui/", "Dead letters cannot be written")
		c.want("GET", "/ui/groups", "", 200, "Problem", "2 to be written")
		brokers := admin.KgoTransport(s.client)
		admin := kadm.NewClient(s.client)
		_, err := admin.CreateTopic(t.Context(), 1, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, "dlq.t")
		apitest.Must(t, err)
		c.awaitPage(queueOfT, `"dead":2`)
		confirmation := func(text string) string {
			preview, _ := c.want("GET", redrive, "", 200, text)
			return "step=apply&pinned=" + c.attribute(preview, `name="pinned" value`)
		}
		form := confirmation("2 dead letters will")
		c.want("POST", "topics/dlq.t/records?header=__dlq.errors.group:other&header=__dlq.errors.topic:t", "v", 200)
		c.acknowledge("reject", receipts[2:], 200)
		c.awaitPage(queueOfT, `"dead":3`)
		lock, err := deadletter.Acquire(t.Context(), brokers, "dlq.t", time.Minute)
		apitest.Must(t, err)
		c.want("POST", redrive, form, 409, "under way")
		c.want("GET", queueOfT, "", 200, `"waiting":0`)
		lock.Release()
		var clicks sync.WaitGroup
		for range 3 {
			clicks.Go(func() { c.want("POST", redrive, form, 200) })
		}
		clicks.Wait()
		receipts = c.receive(2, 1)
		c.want("POST", redrive, confirmation("1 dead letter will"), 200, "Sent 1 dead letter")
		receipts = append(receipts, c.receive(1, 1)...)
		c.wantValues("partition=2&from=3", "") // no other group gets them
		c.want("GET", redrive, "", 200, "Nothing to send")
		stored, err := admin.FetchOffsets(t.Context(), rules.RedriveGroup("dlq.t"))
		if o := stored["dlq.t"][0]; err != nil || o.At != 2 || o.Metadata != `redriven:[{"group":"q","until":4}]` {
			t.Errorf("the progress is %+v (%v), and must leave the other group's letter", o, err)
		}

		configure("errors.deadletterqueue.copy.record.enable=false")
		c.acknowledge("reject", receipts, 200)
		c.awaitPage(redrive, "3 dead letters will")
		_, err = admin.DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: "t", Partition: 2, At: 1}}.Offsets())
		apitest.Must(t, err)
		c.awaitPage(redrive+"&missing=copy", "has no copy")
		c.want("POST", redrive+"&missing=copy", `step=apply&pinned={"0":99}`, 409, "Nothing was sent")
		c.wantValues("partition=2&from=3", "")
		apitest.Must(t, admin.CommitAllOffsets(t.Context(), rules.RedriveGroup("dlq.t"), kadm.OffsetsList{{Topic: "dlq.t", Metadata: `redriven:[{"filter":"key matches 'v'","until":4}]`}}.Offsets()))
		c.want("GET", redrive, "", 409, "group redrive q")

		preview, _ := c.want("POST", "/ui/reset-group?id=q", "to=start", 200, "Reads 2 again")
		c.want("POST", "/ui/reset-group?id=q", "to=start&step=apply&confirm=q&pinned="+c.attribute(preview, `name="pinned" value`), 200, "are reset")
		c.receive(2, 1)
		c.want("GET", "/ui/delete-topic?topic=dlq.t", "", 200, "is the dead-letter topic of", "dead letters to redrive")
		c.want("POST", "/ui/delete-group?id=q", "step=apply&confirm=q", 200, "is deleted")
		c.want("GET", queueOfT, "", 404)
	})
}

func TestAQueueWithHTTPWorkersIsActive(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, _ *rpcCluster, c apiClient) {
		c.want("POST", queueOfT+"/receive?wait=5s", "", 200)
		c.want("GET", "/ui/groups", "", 200, "Active", ">HTTP<")

		// A long job keeps the queue active, although its worker asks for nothing.
		c.fill(0, 1)
		receipts := c.receive(1, 1)
		for range 3 {
			apitest.Elapse(25 * time.Second)
			c.acknowledge("renew", receipts, 200)
		}
		c.want("GET", queueOfT, "", 200, `"http_workers":true`)

		c.acknowledge("accept", receipts, 200)
		c.awaitPage("/ui/groups", "Idle")
	})
}

func TestOnlyAConfiguredQueueIsKeptWithoutOffsets(t *testing.T) {
	s := newShareScene(t)
	for _, name := range []string{"q", "unconfigured"} {
		request := &kmsg.AlterShareGroupOffsetsRequest{GroupID: name}
		request.UnknownTags.Set(tags.OwnQueue, nil)
		s.call(request, nil)
	}

	var kept []string
	for name, g := range s.broker.api.Groups().ShareGroups {
		if !g.Vacant() {
			kept = append(kept, name)
		}
	}
	if !slices.Equal(kept, []string{"q"}) {
		t.Errorf("a sweep would keep %q, want only q", kept)
	}
}

func TestConsoleWritesBackWhatTheCommandWould(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		const redrive = "/ui/redrive?id=q&missing=copy"
		const letters = "topics/dlq.t/records?key=k&header=__dlq.errors.group:q&header=__dlq.errors.topic:t"
		s := &shareScene{T: t, client: cluster.client()}
		createTopic1(t, s.client, "dlq.t", 1, 1)
		s.configure("errors.deadletterqueue.topic.name=dlq.t")
		s.call(apitest.EditRequest("t", "max.message.bytes=2000"), nil)
		c.want("POST", queueOfT+"/receive?wait=1s", "", 200)

		// This record fits its topic only when it is compressed.
		c.want("POST", letters, strings.Repeat("x", 10_000), 200)
		preview, _ := c.want("GET", redrive, "", 200)
		c.want("POST", redrive, "step=apply&pinned="+c.attribute(preview, `name="pinned" value`), 200, "Sent 1 dead letter")

		s.call(apitest.EditRequest("t", "cleanup.policy=compact"), nil)
		c.want("POST", letters, "old", 200)
		c.awaitPage(redrive, "could replace a newer value")
		c.want("POST", redrive, `step=apply&pinned={"0":2}`, 409, "Nothing was sent")
	})
}

func TestQueueMetrics(t *testing.T) {
	s := newShareScene(t, "millrace.share.redelivery.backoff.ms=600000")
	s.produce(s.client, "abcdefghij")
	w, metrics := s.join("w"), scraper{t, &sync.Map{}, &sync.Map{}}
	in := func(state string) string { return `share_group_records{group="q",state="` + state + `",topic="jobs"}` }
	const labels = `{group="q",topic="jobs"}`
	w.take("a1b1c1d1e1f1")
	w.ack(0, "x<<", nil)
	metrics.reach(series{in("waiting"): 4, in("in_flight"): 3, in("delayed"): 2, "share_group_dead_records_total" + labels: 1}, s.broker)
	s.configure("errors.deadletterqueue.topic.name=dlq.missing")
	w.ack(3, "x", nil)
	metrics.reach(series{in("archiving"): 1, "share_group_problem_partitions" + labels: 1}, s.broker)
}
