//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

// clusterDir is the directory of the zip file with what only several brokers store. It has the data
// directories of brokers 1 and 2 after a kill, an older copy of that of broker 3, and eventsFile.
const clusterDir = "cluster"

// eventsFile has the events that the release has listed.
const eventsFile = "events.json"

// The topics of the stored cluster.
const (
	automaticTopic = "automatic" // the cluster has placed its replicas
	pinnedTopic    = "pinned"    // an operator has
)

// storedPorts is the first port of the stored cluster. Brokers dial the addresses that they have
// stored, so these cannot be free ports, which may belong to another test by then. They lie above
// the ports of all other tests, and below the ephemeral ones.
const storedPorts = 32_400

// storedCluster is three brokers with different defaults, and a fourth that can join them.
type storedCluster struct{ *cluster }

func newStoredCluster(t *testing.T, b build) storedCluster {
	builds := []build{b, b, b, b}
	c := newClusterOn(t, reserveStoredPorts(t, len(builds)), builds,
		"-c", "log.retention.ms="+twoCenturies, "-c", "millrace.rebalance.quiet.ms=100")
	c.varyDefaults()
	return storedCluster{c}
}

// reserveStoredPorts waits until no other test uses the ports of the stored cluster, and keeps them
// until this one ends.
func reserveStoredPorts(t *testing.T, brokers int) (ports []localcluster.Ports) {
	listen := func(port int) (net.Listener, error) { return net.Listen("tcp", fmt.Sprint("127.0.0.1:", port)) }

	var reservation net.Listener
	eventually(t, func() (err error) {
		reservation, err = listen(storedPorts)
		return err
	})
	t.Cleanup(func() { reservation.Close() })

	for port := storedPorts + 1; port <= storedPorts+3*brokers; port++ {
		unused, err := listen(port)
		if err != nil {
			t.Fatalf("the stored cluster needs port %d; stop the program that has it: %v", port, err)
		}
		unused.Close()
	}

	for i := range brokers {
		first := storedPorts + 1 + 3*i
		ports = append(ports, localcluster.Ports{Kafka: first, RPC: first + 1, HTTP: first + 2})
	}
	return ports
}

// storedDir returns the name of a broker's data directory within clusterDir.
func storedDir(n int) string { return fmt.Sprint("broker-", n) }

// writeCluster lets three brokers of a release run, and copies what they leave into a directory.
func writeCluster(t *testing.T, released build, dir string) {
	// The subtest gives the ports back when it ends.
	written := t.Run("write "+clusterDir, func(t *testing.T) {
		c := newStoredCluster(t, released)
		c.startOnly(1, 2, 3)

		c.fillEvents()
		c.fillPlacements()
		c.copyWhileRunning(3, filepath.Join(dir, storedDir(3)))

		events, err := json.Marshal(c.eventsOf(c.client(), 1))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, eventsFile), events, 0o644))

		for _, n := range []int{1, 2, 3} {
			must(t, c.Kill(n))
		}
		for _, n := range []int{1, 2} {
			must(t, os.CopyFS(filepath.Join(dir, storedDir(n)), os.DirFS(c.DataDir(n))))
		}
	})
	if !written {
		t.FailNow()
	}
}

// fillEvents lets broker 3 be gone and return, and leaves a dynamic setting.
func (c storedCluster) fillEvents() {
	c.runLine("cluster config set millrace.impaired.avoid.enable=false", "")
	c.runLine("cluster config set millrace.rebalance.replace.after.ms=5000", "")

	must(c.t, c.Kill(3))
	c.awaitRecordedState(3, tags.Gone)
	c.runLine("cluster config delete millrace.rebalance.replace.after.ms -y", "")

	c.startOnly(3)
	c.awaitRecordedState(3, tags.Fit)
}

// fillPlacements leaves partitions that the cluster may move, and more that it must not.
func (c storedCluster) fillPlacements() {
	c.runLine("topic create "+automaticTopic+" -p 1", "")
	c.runLine("topic alter "+automaticTopic+" -p 2 -y", "")
	c.runLine("produce "+automaticTopic, "kept\n")

	// A move leaves out the partitions that are in place already, so it takes two to reach all.
	c.runLine("topic create "+pinnedTopic+" -p 6", "")
	c.runLine("cluster move "+pinnedTopic+" --to 3,2,1", "")
	c.runLine("cluster move "+pinnedTopic+" --to 1,2,3", "")
}

// copyWhileRunning copies the data directory of a broker, and then lets that broker store records
// until the copy is old. The broker does not start again, so only the histories of its peers tell that.
func (c storedCluster) copyWhileRunning(n int, to string) {
	process, err := os.FindProcess(c.Pid(n))
	must(c.t, err)

	must(c.t, process.Signal(syscall.SIGSTOP))
	must(c.t, os.CopyFS(to, os.DirFS(c.DataDir(n))))
	must(c.t, process.Signal(syscall.SIGCONT))

	// After a second raise of the counter, the peers have long since saved the first.
	outdated := startCounter(c.t, to) + 2
	producer := c.client()
	eventually(c.t, func() error {
		record := &kgo.Record{Topic: pinnedTopic, Value: []byte("after the copy")}
		must(c.t, producer.ProduceSync(c.context(), record).FirstErr())

		counter := startCounter(c.t, c.DataDir(n))
		if counter < outdated {
			return fmt.Errorf("the start counter of broker %d is %d, want %d", n, counter, outdated)
		}
		return nil
	})
}

// startCounter reads the start counter of a data directory.
func startCounter(t *testing.T, dir string) uint64 {
	text, err := os.ReadFile(filepath.Join(dir, "node.json"))
	must(t, err)

	var node struct{ Starts uint64 }
	must(t, json.Unmarshal(text, &node))
	return node.Starts
}

// unpackCluster prepares brokers of a build on the stored cluster's data directories.
func unpackCluster(t *testing.T, b build, golden fs.FS) storedCluster {
	c := newStoredCluster(t, b)
	for _, n := range []int{1, 2, 3} {
		unpack(t, golden, clusterDir+"/"+storedDir(n), c.DataDir(n))
	}
	return c
}

// openCluster starts the working tree on the stored cluster, and expects it to know all that the
// release has known.
func openCluster(t *testing.T, released build, golden fs.FS) {
	c := unpackCluster(t, current, golden)
	incarnations := map[int]string{}
	for _, n := range []int{1, 2, 3} {
		incarnations[n] = c.incarnation(n)
	}

	// While broker 3 is down, only the metadata has its defaults.
	c.startWithoutThird(released)
	c.awaitLargestDefault(c.client(), automaticTopic, 1, 2)
	c.checkEvents(golden)
	c.checkSettings()

	c.startOnly(3)
	c.checkHistories(incarnations)

	c.startOnly(4)
	c.checkPlacements()

	must(t, c.Close(c.context()))
	for _, n := range []int{1, 2, 4} { // broker 3 has set its old copy aside
		c.wantFloor(n)
		c.verify(n, readersOf(released)...)
	}
}

// checkEvents expects the cluster's events to begin with those that the release has listed.
func (c storedCluster) checkEvents(golden fs.FS) {
	text, err := fs.ReadFile(golden, clusterDir+"/"+eventsFile)
	must(c.t, err)

	var stored []tags.Event
	must(c.t, json.Unmarshal(text, &stored))
	if len(stored) == 0 {
		c.t.Fatal("the release has listed no events")
	}

	c.wantEventsKept(stored, c.eventsOf(c.client(), 1))
}

// checkSettings expects the dynamic setting, and the default that depends on the cluster's first level.
func (c storedCluster) checkSettings() {
	for key, want := range map[string]string{
		"millrace.impaired.avoid.enable":      "false",
		"millrace.rebalance.replace.after.ms": "900000",
	} {
		text, err := c.cli("cluster", "config", "get", key, "--format", "json")
		must(c.t, err)

		var got struct{ Configs []struct{ Value string } }
		must(c.t, json.Unmarshal([]byte(text), &got))
		if len(got.Configs) != 1 || got.Configs[0].Value != want {
			c.t.Errorf("%s is %+v, want %s", key, got.Configs, want)
		}
	}
}

// checkHistories expects the old copy of broker 3 to have joined as a new disk, and the others to be
// who they were.
func (c storedCluster) checkHistories(before map[int]string) {
	for _, n := range []int{1, 2} {
		if c.incarnation(n) != before[n] {
			c.t.Errorf("broker %d has given up its incarnation", n)
		}
	}
	if c.incarnation(3) == before[3] {
		c.t.Error("the old copy of broker 3 was not noticed")
	}

	c.awaitHealth()
	records, err := c.cli("consume", automaticTopic, "-e")
	if records != "kept\n" {
		c.t.Errorf("%s has %q (%v), want its record", automaticTopic, records, err)
	}
}

// checkPlacements expects the new broker 4 to get the automatic partitions and no pinned one, although
// its share would be larger.
func (c storedCluster) checkPlacements() {
	admin := c.admin()
	eventually(c.t, func() error {
		topics, err := admin.ListTopics(c.context(), automaticTopic, pinnedTopic)
		if err != nil {
			return err
		}

		for _, p := range topics[pinnedTopic].Partitions {
			if !slices.Equal(p.Replicas, []int32{1, 2, 3}) {
				c.t.Fatalf("%s-%d has moved to the brokers %v", p.Topic, p.Partition, p.Replicas)
			}
		}

		for index := range int32(2) {
			p := topics[automaticTopic].Partitions[index]
			if !slices.Contains(p.ISR, 4) || len(p.Replicas) != 3 {
				return fmt.Errorf("%s-%d has not moved to broker 4: its replicas are %v", automaticTopic, index, p.Replicas)
			}
		}
		return nil
	})
}
