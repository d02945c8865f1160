//go:build compat

package compat

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/versions"
	"github.com/millrace/millrace/replication/metadata"
)

// The floor is the level of the last release, from which a cluster rolls.
func TestFloorIsTheLastRelease(t *testing.T) {
	if last.level != metadata.MinLevel {
		t.Errorf("the floor is level %d, and release %s has level %d", metadata.MinLevel, last.name, last.level)
	}

	first := releases[place(metadata.MinRelease)]
	if first.level != metadata.MinLevel {
		t.Errorf("release %s has level %d, and not the floor", first.name, first.level)
	}
}

// One broker tries the working tree and goes back. Then all brokers stop, and start with the working tree.
func TestUpgradeAfterOneBrokerWentBack(t *testing.T) {
	t.Parallel()
	l := populate(startCluster(t, writer, 3))

	must(t, l.Kill(1))
	if writer.isBelowFloor() {
		l.waitBesideOldBrokers(1)
	} else {
		l.startWith(1, current)
	}

	must(t, l.Stop(l.context(), 1))
	l.wantFormat(1, writer)
	l.verify(1, writer, current)

	// Broker 1 is needed for a majority, so the release must run whole on its directory.
	l.startWith(1, writer)
	must(t, l.Stop(l.context(), 2))
	l.checkAndContinue()

	must(t, l.Close(l.context()))
	l.use(current, 1, 2, 3)
	l.startOnly(1, 2, 3)
	l.checkAndContinue()

	l.stopAndVerify(readersOf(writer)...)
	for n := 1; n <= 3; n++ {
		l.wantFloor(n)
	}
}

// waitBesideOldBrokers starts the working tree as broker n of a cluster that is below the floor. The broker
// must say what to do, and leave its replicas alone while the others serve.
func (l *ledger) waitBesideOldBrokers(n int) {
	advice := "roll through " + metadata.MinRelease + ", beginning with this broker, or stop all brokers and start all"
	l.use(current, n)
	must(l.t, l.StartNode(n))
	l.awaitLog(n, advice)

	l.wantResponse(n, "/livez", http.StatusOK, "ok")
	l.wantResponse(n, "/readyz", http.StatusServiceUnavailable, advice)
	l.wantResponse(n, "/readyz?verbose", http.StatusServiceUnavailable, `"cluster_level"`)

	// The first release tells no status.
	if writer.isAtLeast("0.2.0") {
		l.awaitRefusal("waits for cluster level", "cluster", "health")
		l.awaitRefusal("waits for cluster level", "doctor")
	}
	l.awaitRefusal(versions.WaysUp, "cluster", "upgrade", "finalize", "-y")
	l.awaitRefusal(versions.WaysUp, "cluster", "pre-scale", "4", "--if-reachable")

	// The start has replayed the journal, as that of the release would.
	topics := filepath.Join(l.DataDir(n), "topics")
	before := checksums(l.t, topics)
	l.write(10, l.partitions()...)
	if !maps.Equal(before, checksums(l.t, topics)) {
		l.t.Fatalf("broker %d has changed its replicas below the floor", n)
	}
}

// awaitRefusal waits until a command of the working tree fails with some advice.
func (c *cluster) awaitRefusal(advice string, args ...string) {
	c.t.Helper()
	eventually(c.t, func() error {
		_, err := c.cli(args...)
		if err == nil || !strings.Contains(err.Error(), advice) {
			return fmt.Errorf("millrace %s does not fail with %q: %v", strings.Join(args, " "), advice, err)
		}
		return nil
	})
}

// Broker 3 is killed for good, as it seems. It returns with the release, and then with the working tree.
func TestUpgradeAfterLosingABroker(t *testing.T) {
	t.Parallel()
	l := populate(startCluster(t, writer, 3))
	incarnation := l.incarnation(3)
	must(t, l.Kill(3))

	// A kill of the first release counts as a power loss, after which a topic that is only replicated would
	// wait for broker 3. The stored cluster has brokers that were killed.
	must(t, l.Close(l.context()))

	l.startWithoutThird(writer)
	l.checkAndContinue()

	if writer.isBelowFloor() {
		l.wantRejected(3, writer)
	}

	// Broker 3 is needed for a majority, so it must have caught up.
	l.use(current, 3)
	l.startOnly(3)
	l.awaitHealth()
	must(t, l.Stop(l.context(), 2))
	l.checkAndContinue()

	l.stopAndVerify(readersOf(writer)...)
	l.wantFloor(3)
	if l.incarnation(3) != incarnation {
		t.Error("broker 3 has given up its incarnation")
	}
}

// startWithoutThird starts brokers 1 and 2 with the working tree, on the data of a release. Below the
// floor, it gives them the flag for which their logs ask.
func (c *cluster) startWithoutThird(released build) {
	c.t.Helper()
	c.use(current, 1, 2)
	if !released.isBelowFloor() {
		c.startOnly(1, 2)
		return
	}

	const flag = "--upgrade-without 3"
	for _, n := range []int{1, 2} {
		must(c.t, c.StartNode(n))
	}
	for _, n := range []int{1, 2} {
		c.awaitLog(n, "start the remaining ones with this version and "+flag)
	}

	for _, n := range []int{1, 2} {
		must(c.t, c.Stop(c.context(), n))
		c.wantFormat(n, released)
		c.nodeArgs[n] = append(c.nodeArgs[n], strings.Fields(flag)...)
	}
	c.startOnly(1, 2)
}

// wantRejected starts a release as broker n, for which the floor was confirmed in its absence. It must be
// told why it may not take part, and leave its replicas as they are.
func (c *cluster) wantRejected(n int, released build) {
	c.t.Helper()
	c.use(released, n)
	must(c.t, c.StartNode(n))
	c.awaitLog(n, fmt.Sprintf("the cluster is finalized at level %d, and broker %d runs a version that supports only up to level %d",
		metadata.MinLevel, n, released.level))

	must(c.t, c.Kill(n))
	c.wantFormat(n, released)
	c.verify(n, current)
}

// rollUnfinalizedCluster lets the last release run a stored cluster without finalizing it, and rolls on to
// the working tree. The first new broker brings the cluster to the floor, so each one becomes ready in turn.
func rollUnfinalizedCluster(t *testing.T, released build, golden fs.FS) {
	c := unpackCluster(t, last, golden)
	c.startOnly(1, 2, 3)

	for n := 1; n <= 3; n++ {
		c.awaitHealth()
		if n == 1 {
			c.wantFormat(n, released)
		}

		must(t, c.Stop(c.context(), n))
		c.use(current, n)
		c.startOnly(n)
		c.wantFloor(n)
	}
	c.awaitLog(1, "brokers can go back to "+metadata.MinRelease+", but no further")

	records, err := c.cli("consume", automaticTopic, "-e")
	if records != "kept\n" {
		t.Errorf("%s has %q (%v), want its record", automaticTopic, records, err)
	}
}

// use chooses the build of some brokers' next starts.
func (c *cluster) use(b build, nodes ...int) {
	for _, n := range nodes {
		c.builds[n] = b
	}
}

// wantFloor expects the FORMAT of exactly the floor, which the last release still opens.
func (c *cluster) wantFloor(n int) {
	c.t.Helper()
	c.wantFormat(n, build{level: metadata.MinLevel})
}

// wantResponse expects an HTTP route of broker n to respond with a status, and with a text in the body.
func (c *cluster) wantResponse(n int, route string, status int, text string) {
	c.t.Helper()
	response, err := http.Get("http://" + c.HTTPAddr(n) + route)
	must(c.t, err)
	defer response.Body.Close()

	body, err := io.ReadAll(response.Body)
	must(c.t, err)
	if response.StatusCode != status || !strings.Contains(string(body), text) {
		c.t.Errorf("%s responds with %s: %s; want %d with %q", route, response.Status, body, status, text)
	}
}
