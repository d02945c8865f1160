package server

import (
	"bufio"
	"crypto/rand"
	"errors"
	"fmt"
	"html"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/relay"
)

// onVirtualConsole runs a test on virtual time, with three brokers and a topic t of one replica.
// Only the first broker's console is on.
func onVirtualConsole(t *testing.T, partitions int32, test func(*testing.T, *rpcCluster, apiClient)) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newRPCCluster(t)
		for i, mode := range []string{"open", "off", "off"} {
			cluster.configs[i].Settings["millrace.http.api"] = mode
		}
		cluster.configs[0].HTTPAddr = "host1:4"
		cluster.open(0, 1, 2)
		createTopic1(t, cluster.client(), "t", partitions, 1)
		test(t, cluster, apiClient{TB: t, broker: cluster.brokers[0]})
	})
}

// awaitPage reloads a page, on virtual time, until it has a text.
func (c apiClient) awaitPage(path, text string) {
	c.Helper()
	for range 120 {
		if page, _ := c.want("GET", path, "", 200); strings.Contains(page, text) {
			return
		}
		apitest.Elapse(time.Second)
	}
	c.Fatalf("%s does not come to say %q", path, text)
}

// attribute returns the quoted value that follows a text in a page.
func (c apiClient) attribute(page, before string) string {
	c.Helper()
	found := regexp.MustCompile(regexp.QuoteMeta(before) + `="(.*?)"`).FindStringSubmatch(page)
	if found == nil {
		c.Fatalf("there is no %s in:\n%s", before, page)
	}
	return html.UnescapeString(found[1])
}

// beginMoves confirms the preview of a form.
func (c apiClient) beginMoves(path, form string) {
	c.Helper()
	preview, _ := c.want("POST", path, form, 200)
	c.want("POST", path, form+"&step=apply&pinned="+c.attribute(preview, `name="pinned" value`), 303)
}

func (c apiClient) awaitReplicas(want ...int) {
	c.Helper()
	apitest.Eventually(c, fmt.Sprint("the brokers have so many replicas: ", want), func() bool {
		counts := c.broker.host.Meta().View().ReplicaCounts()
		return counts[1] == want[0] && counts[2] == want[1] && counts[3] == want[2]
	})
}

func TestConsoleBalancesAndDecommissions(t *testing.T) {
	onVirtualConsole(t, 6, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		for partition := range 6 {
			c.want("POST", fmt.Sprint(recordsOfT, "?partition=", partition), "v", 200)
		}
		c.beginMoves("/ui/move?topic=t", "to=3")
		c.awaitPage("/ui/brokers", "The moves are complete")
		c.awaitReplicas(0, 0, 6)
		c.want("POST", "/ui/balance", "step=apply&pinned=other", 409, "changed after the preview")
		c.beginMoves("/ui/balance", "")
		c.awaitPage("/ui/brokers", "The moves are complete")
		c.awaitReplicas(2, 2, 2)
		c.beginMoves("/ui/decommission?broker=3", "confirm=3")
		c.awaitPage("/ui/brokers", "Broker 3 is empty. Stop it")
		c.awaitReplicas(3, 3, 0)
		apitest.Must(t, cluster.brokers[2].Close())
		c.awaitPage("/ui/brokers", ">Down<")
		c.beginMoves("/ui/decommission?broker=3", "confirm=3")
		c.awaitPage("/ui/brokers", "Broker 3 is removed")
		c.wantValues("", "v v v v v v")
	})
}

func TestConsoleCancelsMoves(t *testing.T) {
	onVirtualConsole(t, 3, func(t *testing.T, _ *rpcCluster, c apiClient) {
		value := make([]byte, 1e6)
		rand.Read(value)
		for range 20 {
			c.want("POST", recordsOfT+"?partition=0", string(value), 200)
		}
		c.beginMoves("/ui/move?topic=t", "partitions=0&to=1,2,3&throttle=1")
		c.awaitPage("/ui/brokers", "left to copy")
		c.want("GET", "/ui/cancel-moves", "", 200, "1 move")
		c.want("POST", "/ui/cancel-moves", "step=apply", 200, "taken back")
		c.awaitReplicas(1, 1, 1)
		c.beginMoves("/ui/move?topic=t", "partitions=1&to=1,2,3") // the job has ended
		c.awaitPage("/ui/brokers", "The moves are complete")
	})
}

func TestConsoleShowsAStuckGroup(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		c.with(asLines).want("POST", recordsOfT, strings.Repeat(`{"value":1}`+"\n", 3), 200)
		member := cluster.client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		commitOne := func() {
			apitest.Must(t, member.CommitRecords(t.Context(), member.PollRecords(t.Context(), 1).Records()...))
		}
		commitOne()
		for range 2 {
			c.want("GET", "/ui/groups", "", 200, ">Active<")
			apitest.Elapse(55 * time.Second)
		}
		c.want("GET", "/ui/groups", "", 200, ">Stuck<")
		c.want("GET", "/ui/group?id=g", "", 200, "Group g is stuck", "Stuck: 2")
		c.want("GET", "/ui/", "", 200, "Group g is stuck")
		commitOne()
		c.want("GET", "/ui/groups", "", 200, ">Active<")
	})
}

func TestBrokersWithoutAConsoleSampleOnceAsked(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, _ *rpcCluster, c apiClient) {
		for _, lacking := range []bool{true, false} {
			apitest.Elapse(30 * time.Second)
			page, _ := c.want("GET", "/ui/topic?topic=t", "", 200)
			if values := c.attribute(page, "data-values"); strings.HasSuffix(values, "(incomplete)") != lacking {
				t.Errorf("the chart has %s", values)
			}
		}
	})
}

func TestConsoleTailSaysWhatItSkips(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, _ *rpcCluster, c apiClient) {
		page, _ := c.want("GET", "/ui/records?topic=t", "", 200)
		c.with(asLines).want("POST", recordsOfT, strings.Repeat(`{"value":"early"}`+"\n", 700), 200)
		lines, shown := bufio.NewScanner(c.send("GET", "/ui/"+c.attribute(page, "data-href"), "").Body), 0
		readUpTo := func(text string) {
			for lines.Scan() && !strings.Contains(lines.Text(), text) {
				shown += min(strings.Count(lines.Text(), "early"), 1)
			}
			apitest.Must(t, lines.Err())
			wantText(t, lines.Text(), text)
		}
		readUpTo("Skipped 200 offsets")
		c.want("POST", recordsOfT, "afterwards", 200)
		if readUpTo("afterwards"); shown != 500 {
			t.Errorf("the tail has shown %d of the first records", shown)
		}
	})
}

func TestHTTPClosesAReaderThatStalls(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, _ *rpcCluster, c apiClient) {
		for range 12 {
			c.want("POST", recordsOfT, strings.Repeat("x", 1e6), 200)
		}
		for stall, want := range map[time.Duration]error{25 * time.Second: nil, 35 * time.Second: io.ErrUnexpectedEOF} {
			response := c.with(asStream).send("GET", recordsOfT+"?until=end", "")
			apitest.Elapse(stall)
			if n, err := io.Copy(io.Discard, response.Body); !errors.Is(err, want) {
				t.Errorf("after %v: %d bytes and %v, want %v", stall, n, err, want)
			}
		}
	})
}

func TestRelayedResponsesAreBounded(t *testing.T) {
	onVirtualConsole(t, 1, func(t *testing.T, _ *rpcCluster, c apiClient) {
		for _, node := range []metadata.NodeID{1, 2} {
			for limit, want := range map[int64]error{10: relay.ErrTooLarge, 1 << 20: nil} {
				if _, err := c.broker.relay.Request(t.Context(), node, acl.Subject{Principal: "User:alice"}, &kmsg.ListGroupsRequest{}, limit); !errors.Is(err, want) {
					t.Errorf("broker %d, up to %d bytes: %v", node, limit, err)
				}
			}
		}
	})
}

func TestConsoleLoginAndLogoutHoldAtEveryBroker(t *testing.T) {
	rpc := []string{lastingAddress(t), lastingAddress(t), lastingAddress(t)}
	var configs [3]Config
	var brokers [3]*Broker
	for i := range configs {
		configs[i] = httpLoginConfig(t)
		configs[i].NodeID, configs[i].RPCAddr, configs[i].Join = int32(i+1), rpc[i], rpc
		brokers[i] = openOnly(t, configs[i])
	}
	for _, b := range brokers {
		awaitReady(t, b)
	}
	changeUser(t, brokers[0], "alice", "a")
	cookie := apiClient{TB: t, broker: brokers[0]}.logIn("alice", "a").headers
	at := func(i int) apiClient { return apiClient{t, brokers[i], cookie} }
	for i, b := range brokers {
		apitest.Must(t, b.host.Meta().CaughtUp(t.Context()))
		at(i).want("GET", "/ui/connect", "", 200, "alice")
	}
	apitest.Must(t, brokers[2].Close()) // it misses the logout
	at(1).want("POST", "/ui/logout", "", 303)
	brokers[2] = openBroker(t, configs[2])
	for i := range brokers {
		at(i).want("GET", "/ui/connect", "", 303)
	}
	cookie = apiClient{TB: t, broker: brokers[2]}.logIn("alice", "a").headers
	at(0).want("GET", "/ui/connect", "", 200, "alice")
}
