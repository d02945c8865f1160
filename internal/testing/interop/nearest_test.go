//go:build interop

package interop

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

const nearestPrefix = "nearest-"

var nearestClients = []string{"java-4.4.0", "java-3.9.2", "confluent-kafka-2.16.2", franz.name}

func init() {
	for _, name := range nearestClients {
		programNames = append(programNames, nearestPrefix+name)
	}
}

// TestNearest: consumers in the rack of broker 3 read from it alone, from the leaders while it is
// stopped, and from it again when it is back. They read every record once.
func TestNearest(t *testing.T) {
	pattern, err := regexp.Compile(*only)
	check(t, err)
	chosen := slices.DeleteFunc(slices.Clone(clients), func(c client) bool {
		return !slices.Contains(nearestClients, c.name) || !pattern.MatchString(nearestPrefix+c.name)
	})
	if len(chosen) == 0 {
		return
	}
	s := newStage(t, localcluster.Config{Binary: testbinary.Build(t), Ports: freePorts(t, 3),
		Args:     []string{"-c", "replica.selector.class=" + configs.RackAwareSelector},
		NodeArgs: func(n int) []string { return []string{"--rack", fmt.Sprint("zone-", n)} }})
	topic := s.create(t, "nearest")
	var consumers []*driver
	for _, c := range chosen {
		install(t, c.name)
		consumers = append(consumers, c.with("RACK=zone-3").start(t, "offset", s.brokers, topic, 0))
	}
	var all []record
	deliver := func() {
		all = append(all, s.write(t, topic, plain, corpus(len(all), wave))...)
		for _, d := range consumers {
			await(t, all, d)
		}
	}
	onlyFromTheRack := func() error {
		before := s.fetched(t, topic)
		deliver()
		if after := s.fetched(t, topic); after[0] != before[0] || after[1] != before[1] || after[2] == before[2] {
			return fmt.Errorf("the brokers had sent %q bytes, and now %q", before, after)
		}
		return nil
	}
	eventually(t, onlyFromTheRack)
	check(t, s.nodes.Stop(t.Context(), 3))
	deliver()
	check(t, s.nodes.StartNode(3))
	check(t, s.nodes.WaitReady(t.Context(), 3))
	eventually(t, onlyFromTheRack)

	// A leader becomes a follower, and consumers without a rack must leave it.
	for _, c := range chosen {
		consumers = append(consumers, c.start(t, "offset", s.brokers, topic, 0))
	}
	deliver()
	eventually(t, func() error {
		_, refused := s.admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, nil)
		if leaders, _ := s.leaders(t, 3, topic); !slices.Contains(leaders, 3) {
			return fmt.Errorf("the leaders are %v: %v", leaders, refused)
		}
		return nil
	})
	deliver()
	for i, d := range consumers {
		chosen[i%len(chosen)].hasRead(t, all, d.finish(t))
	}
	fmt.Printf("%d clients read from the replica in their rack\n", len(chosen))
}

// fetched returns each broker's count of the bytes that consumers have got of a topic.
func (s *stage) fetched(t *testing.T, topic string) (counts [3]string) {
	t.Helper()
	defer http.DefaultClient.CloseIdleConnections()
	line := regexp.MustCompile(`millrace_topic_fetched_bytes_total\{topic="` + topic + `"\} ([1-9]\S*)`)
	for i := range counts {
		response, err := http.Get("http://" + s.nodes.HTTPAddr(i+1) + "/metrics")
		check(t, err)
		text, err := io.ReadAll(response.Body)
		response.Body.Close()
		check(t, err)
		if found := line.FindSubmatch(text); found != nil {
			counts[i] = string(found[1])
		}
	}
	return counts
}
