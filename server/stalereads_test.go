package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

const (
	// promisedStaleness is the bound in the manual.
	promisedStaleness = time.Second
	// briefly is how long a test waits for a call that must get no response.
	briefly = 100 * time.Millisecond
)

// staleScene is three brokers on virtual time, with the keyed topic t of one partition on all.
// Its key k has the value "old", at version 0. Clients reach every broker.
type staleScene struct {
	*rpcCluster
	network *transporttest.Network
	topic   *client.TypedTopic[string]
	leader  int // the index of the first leader
}

func onStaleScene(t *testing.T, test func(staleScene)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := staleScene{rpcCluster: newRPCCluster(t), network: transporttest.New()}
		for i := range s.configs {
			config := &s.configs[i]
			config.Dial = s.network.Dialer(hostName(i))
			config.Listen = func(_, address string) (net.Listener, error) { return s.network.Listen(address) }
			config.HTTPAddr = hostName(i) + ":4"
			config.Settings["millrace.http.api"] = "open"
		}
		s.open(0, 1, 2)

		locks := lockScene{rpcCluster: s.rpcCluster, kafka: s.client()}
		locks.ask(apitest.CreateRequest("t", 1, 3, protocol.KeyedKey, "true"))
		s.topic = s.connect(0, 1, 2)
		s.write(s.topic, client.NoVersion, "old")

		apitest.Elapse(time.Second) // until every broker has heard who leads
		s.leader = locks.leader()
		test(s)
	})
}

func hostName(index int) string { return fmt.Sprint("host", index+1) }

// connect returns the topic of a new client, which reaches only some brokers.
func (s staleScene) connect(brokers ...int) *client.TypedTopic[string] {
	s.Helper()
	var seeds []string
	for _, i := range brokers {
		seeds = append(seeds, hostName(i)+":1")
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		if !slices.Contains(seeds, address) {
			return nil, &net.OpError{Op: "dial", Err: errors.New("no route to host")}
		}
		return s.network.Dial(ctx, "client", address)
	}

	c, err := client.Open(s.Context(), seeds, client.WithKgo(kgo.Dialer(dial)))
	apitest.Must(s.T, err)
	s.Cleanup(func() { c.Close() })
	return client.NewTopic(c, "t", client.String(), nil)
}

func (s staleScene) followers() []int { return []int{(s.leader + 1) % 3, (s.leader + 2) % 3} }

// cutOffLeader drops the packets between the leader and its followers, just after a read of k.
func (s staleScene) cutOffLeader() {
	s.Helper()
	_, _, err := s.topic.Get(s.Context(), "k")
	apitest.Must(s.T, err)

	for _, follower := range s.followers() {
		s.network.Drop(hostName(s.leader), hostName(follower))
		s.network.Drop(hostName(follower), hostName(s.leader))
	}
}

func (s staleScene) within(limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(s.Context(), limit)
	s.Cleanup(cancel)
	return ctx
}

func (s staleScene) write(topic *client.TypedTopic[string], expected int64, values ...string) (version int64) {
	s.Helper()
	version, err := topic.Append(s.Context(), "k", expected, values...)
	apitest.Must(s.T, err)
	return version
}

func (s staleScene) wantStale(ctx context.Context, want string, wantVersion int64) {
	s.Helper()
	value, version, err := s.topic.GetStale(ctx, "k")
	if err != nil || value != want || version != wantVersion {
		s.Fatalf("a stale read gives %q at version %d and %v, want %q at version %d", value, version, err, want, wantVersion)
	}
}

// staleHistory returns the values of k that come before the end or an error.
func (s staleScene) staleHistory(ctx context.Context) (values []string, _ error) {
	for m, err := range s.topic.HistoryStale(ctx, "k", 0) {
		if err != nil {
			return values, err
		}
		values = append(values, m.Value)
	}
	return values, nil
}

func TestStaleReadsSeeEveryWriteWhileTheLeaderStays(t *testing.T) {
	onStaleScene(t, func(s staleScene) {
		writer := s.connect(0, 1, 2)
		version := int64(0)
		for i := range 10 {
			version = s.write(writer, version, fmt.Sprint(i))
			s.wantStale(s.Context(), fmt.Sprint(i), version)
			apitest.Elapse(promisedStaleness / 4)
		}

		apitest.Must(s.T, writer.AppendTombstone(s.Context(), "k", version))
		s.wantStale(s.Context(), "", client.NoVersion)
	})
}

func TestCutOffLeaderRespondsOnlyToStaleReads(t *testing.T) {
	onStaleScene(t, func(s staleScene) {
		s.cutOffLeader()

		s.wantStale(s.within(briefly), "old", 0)
		values, err := s.staleHistory(s.within(briefly))
		if err != nil || !slices.Equal(values, []string{"old"}) {
			s.Errorf("the stale history is %q and %v, want the old value", values, err)
		}

		value, _, err := s.topic.Get(s.within(briefly), "k")
		if !errors.Is(err, context.DeadlineExceeded) {
			s.Errorf("a default read gives %q and %v, want no response", value, err)
		}
	})
}

func TestCutOffLeaderRespondsOnlyToStaleReadsOverHTTP(t *testing.T) {
	onStaleScene(t, func(s staleScene) {
		web := apiClient{TB: s.T, broker: s.brokers[s.leader]}
		s.cutOffLeader()

		web.want("GET", keyOfT+"?key=k&stale=true", "", 200, `"value":"old"`)
		web.want("GET", keyOfT+"?key=k&stale=true&history=true", "", 200, `"value":"old"`)
		web.want("GET", keyOfT+"?key=other&stale=true", "", 404, "has no key")
		web.want("GET", keyOfT+"?key=k&stale=5s", "", 400, "stale is", "want true or false")
		web.want("GET", keyOfT+"?key=k&stale", "", 400, "stale is", "want true or false")
		web.want("GET", keyOfT+"?key=k&stale=false", "", 503)
	})
}

func TestStaleReadOmitsAnUncommittedRecord(t *testing.T) {
	onStaleScene(t, func(s staleScene) {
		writer := s.connect(s.leader)
		s.cutOffLeader()
		_, err := writer.Append(s.within(briefly), "k", 0, "uncommitted")
		if !errors.Is(err, client.ErrOutcomeUnknown) {
			s.Fatalf("the append gives %v, want an unknown outcome", err)
		}

		host := s.brokers[s.leader].host
		topic, _ := host.Meta().View().TopicNamed("t")
		replica, _ := host.Partition(topic.ID, 0)
		if end := replica.Log().NextOffset(); end != 2 {
			s.Fatalf("the leader's log ends at %d, want the second record in it", end)
		}

		s.wantStale(s.within(briefly), "old", 0)
	})
}

func TestCutOffLeaderEndsStaleReadsAfterASecond(t *testing.T) {
	onStaleScene(t, func(s staleScene) {
		s.cutOffLeader()
		apitest.Elapse(promisedStaleness / 2)
		s.wantStale(s.within(briefly), "old", 0) // this must not extend the time

		apitest.Elapse(promisedStaleness / 2)
		value, _, err := s.topic.GetStale(s.within(briefly), "k")
		if !errors.Is(err, context.DeadlineExceeded) {
			s.Errorf("a stale read gives %q and %v, want no response", value, err)
		}
	})
}

func TestStaleReadsFollowANewLeader(t *testing.T) {
	onStaleScene(t, func(s staleScene) {
		writer := s.connect(s.followers()...)
		s.cutOffLeader()
		_, outdated, err := s.topic.GetStale(s.Context(), "k")
		apitest.Must(s.T, err)

		version := s.write(writer, 0, "new")
		apitest.Elapse(promisedStaleness)
		s.wantStale(s.Context(), "new", version)

		_, err = s.topic.Append(s.Context(), "k", outdated, "lost update")
		if !errors.As(err, new(*client.ConflictError)) {
			s.Errorf("an append with the outdated version gives %v, want a conflict", err)
		}
	})
}

func TestStaleReadAfterARestartHasTheLastValue(t *testing.T) {
	onStaleScene(t, func(s staleScene) {
		version := s.write(s.topic, 0, slices.Repeat([]string{"between"}, 5000)...)
		version = s.write(s.topic, version, "last")
		for _, b := range s.brokers {
			b.Kill()
		}

		// The read is under way while the brokers elect a leader and load the index.
		for i, config := range s.configs {
			s.brokers[i] = openOnly(s.T, config)
		}
		s.wantStale(s.Context(), "last", version)
	})
}

func TestOnlyTheFirstPageOfAHistoryIsStale(t *testing.T) {
	onStaleScene(t, func(s staleScene) {
		const page = 1000
		s.write(s.topic, 0, slices.Repeat([]string{"more"}, page)...)
		s.cutOffLeader()

		values, err := s.staleHistory(s.within(briefly))
		if len(values) != page || !errors.Is(err, context.DeadlineExceeded) {
			s.Errorf("the history has %d values and ends with %v, want one page and then no response", len(values), err)
		}
	})
}
