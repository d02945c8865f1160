package server

import (
	"fmt"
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
				`{"value":`+value+`}`, 200)
		}
		redrive := func(status int, texts ...string) {
			t.Helper()
			preview, _ := c.want("GET", "/ui/redrive?id=q", "", 200)
			c.want("POST", "/ui/redrive?id=q", "step=apply&pinned="+c.attribute(preview, `name="pinned" value`), status, texts...)
		}

		admin := kadm.NewClient(s.client)
		_, err := admin.CreateTopic(t.Context(), 2, 1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")}, "dlq.t")
		apitest.Must(t, err)
		createTopic1(t, s.client, "strict", 1, 1)
		validate(true)
		s.configure("errors.deadletterqueue.topic.name=dlq.t")
		c.want("POST", queueOfT+"/receive?wait=1s", "", 200)

		// The topic strict takes the tombstone at offset 4, which shares a batch with offset 5.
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
