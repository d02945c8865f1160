package server

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

// wantCount compares the cell Records of a topic in the list, which the rate follows.
func (c apiClient) wantCount(topic, want string) {
	c.Helper()
	page, _ := c.want("GET", "/ui/topics", "", 200, ">Records</a>", ">Rate</a>")
	row := regexp.MustCompile(`>` + topic + `</a>.*>([^<>]*)</td><td[^>]*>[^<]*/s</td>`).FindStringSubmatch(page)
	if row == nil || row[1] != want {
		c.Errorf("topic %s has the row %q, want the count %s", topic, row, want)
	}
}

func TestConsoleListsACountAndARate(t *testing.T) {
	onVirtualConsole(t, 3, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		c.want("POST", "/ui/create-topic", "name=a&partitions=1", 200)
		c.want("POST", "/ui/create-topic", "name=keys&partitions=1", 200)
		c.want("POST", "/ui/set-config?topic=keys&key=cleanup.policy", "value=compact&step=apply&confirm=keys", 200)
		c.want("POST", "topics/keys/records?key=k", "v", 200)
		for _, partition := range []string{"0", "1", "2", "2"} {
			c.want("POST", recordsOfT+"?partition="+partition, "v", 200)
		}
		c.wantCount("t", "4")
		c.wantCount("a", "0")
		c.wantCount("keys", "≤ 1")

		page, _ := c.want("GET", "/ui/topics?sort=Records", "", 200)
		if strings.Index(page, ">t</a>") > strings.Index(page, ">a</a>") {
			t.Error("the topic with the most records is not first")
		}

		if failure := cluster.mark("log.cleanup.policy", "compact"); failure != "" {
			t.Fatal(failure)
		}
		c.wantCount("t", "≤ 4")

		apitest.Must(t, cluster.brokers[2].Close())
		c.wantCount("t", "?")
	})
}

func TestConsoleExplainsAnEmptyLagChart(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		const group = "/ui/group?id=g"
		atEnd := kadm.Offsets{"t": {0: {Topic: "t", LeaderEpoch: -1}}}
		apitest.Must(t, kadm.NewClient(cluster.client()).CommitAllOffsets(t.Context(), "g", atEnd))

		c.want("GET", group, "", 200, "No lag now")

		c.want("POST", recordsOfT, "v", 200)
		apitest.Elapse(time.Second)
		c.want("GET", group, "", 200, "for an hour after somebody has opened this page")
	})
}
