package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestConsoleRedriveRepeatsNothingAfterARejectedLetter(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		s := &shareScene{T: t, client: cluster.client()}
		validate := func(on bool) {
			s.call(apitest.EditRequest("strict", fmt.Sprint("confluent.value.schema.validation=", on)), nil)
			apitest.Elapse(time.Second)
		}
		addLetter := func(partition int, topic, value string) {
			c.with(asLines).want("POST", fmt.Sprint("topics/dlq.t/records?header=__dlq.errors.group:q&header=__dlq.errors.topic:", topic, "&partition=", partition),
				`{"key":"k","value":`+value+`}`, 200)
		}
		redrive := func(status int, texts ...string) {
			t.Helper()
			preview, _ := c.want("GET", "/ui/redrive?id=q&missing=copy", "", 200)
			c.want("POST", "/ui/redrive?id=q&missing=copy", "step=apply&pinned="+c.attribute(preview, `name="pinned" value`), status, texts...)
		}

		admin := kadm.NewClient(s.client)
		_, err := admin.CreateTopic(t.Context(), 2, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, "dlq.t")
		apitest.Must(t, err)
		createTopic1(t, s.client, "strict", 1, 1)
		validate(true)
		s.configure("errors.deadletterqueue.topic.name=dlq.t")
		c.want("POST", queueOfT+"/receive?wait=1s", "", 200)

		// The letters name no original, so all are copied. The topic strict takes
		// the tombstone at offset 4, which shares a batch with offset 5.
		for offset := range 9 {
			switch offset {
			case 4:
				addLetter(0, "strict", "null")
			case 5:
				addLetter(0, "strict", `"5"`)
			default:
				addLetter(0, "t", fmt.Sprintf(`"%d"`, offset))
			}
		}
		addLetter(1, "t", `"other"`)

		c.want("GET", "/ui/redrive?id=q", "", 200, "10 records are no longer in topics strict, t", "missing=copy")
		c.want("POST", "/ui/redrive?id=q", `step=apply&pinned={"0":9,"1":1}`, 409, "Nothing was sent")
		c.wantValues("", "")

		redrive(400, "Sent 8 of 10 dead letters", "partition 0 offset 5", "no schema id", "--filter")
		c.wantValues("", "0 1 2 3 6 7 other")

		redrive(400, "Sent 0 of 2 dead letters", "partition 0 offset 5", "no schema id")
		c.wantValues("", "0 1 2 3 6 7 other")

		validate(false)
		redrive(200, "Sent 2 dead letters back")
		c.wantValues("", "0 1 2 3 6 7 other 8")
		c.want("GET", "topics/strict/records?from=1", "", 200, `"offset":1`, `"value":"5"`)
		c.want("GET", "/ui/redrive?id=q", "", 200, "Nothing to send")
	})
}

func TestConsoleRedrivesToARunAlone(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		admin := kadm.NewClient(cluster.client())
		createTopic1(t, cluster.client(), "dead", 1, 1)
		c.fill(0, 1)
		commit := func(group, metadata string) {
			apitest.Must(t, admin.CommitAllOffsets(t.Context(), group, kadm.OffsetsList{{Topic: "t", At: 1, Metadata: metadata}}.Offsets()))
		}
		for _, group := range []string{"job", "service", "job"} {
			c.want("POST", "topics/dead/records?header=__dlq.errors.topic:t&header=__dlq.errors.partition:0&header=__dlq.errors.offset:0"+
				"&header=__dlq.errors.message:%3Cb%3Edeclined&header=__dlq.errors.group:"+group, "payload", 200)
		}
		commit("service", "millrace.dead-letter=dead")
		commit("job", "millrace.dead-letter=dead;until")
		commit("plain", "")

		c.want("GET", "/ui/", "", 200, "Group service has 1 dead record", "millrace group redrive service", "Group job has 2 dead records")
		c.want("GET", "/ui/group?id=service", "", 200, "Dead letters", `href="redrive?id=service"`)
		c.want("GET", "/ui/redrive?id=job", "", 400, "has Until")
		c.want("GET", "/ui/redrive?id=plain", "", 400, "topic redrive")

		page, _ := c.want("GET", "/ui/record?topic=dead&partition=0&offset=1", "", 200, `href="record?offset=0&amp;partition=0&amp;topic=t"`)
		if at := strings.Index(page, "<pre>&lt;b&gt;declined</pre>"); at < 0 || at > strings.Index(page, "payload") {
			t.Errorf("the letter's page does not begin with its error:\n%s", page)
		}

		preview, _ := c.want("GET", "/ui/redrive?id=service", "", 200, "1 dead letter will", "a new retry topic")
		c.want("POST", "/ui/redrive?id=service", "step=apply&pinned="+c.attribute(preview, `name="pinned" value`), 200, "Sent 1 dead letter")
		c.want("GET", "topics/t.service.retry.1/records", "", 200, `"value":"payload"`)
		c.wantValues("from=1", "")

		overview, _ := c.want("GET", "/ui/", "", 200, "Group job has 2 dead records")
		if strings.Contains(overview, "Group service has") {
			t.Error("the other group's letters keep the warning up")
		}
	})
}
