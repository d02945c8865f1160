//go:build interop

package interop

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/testing/kafkajars"
)

// burrowPackage is Debian's, for drivers/install. It asks for the ends of partitions by ListOffsets 0.
const burrowPackage = "burrow-1.2.1"

// burrowConfig follows the manual's profile. It takes ZooKeeper's address, Burrow's own and the brokers.
const burrowConfig = `
[zookeeper]
servers = ["%[1]s"]

[httpserver.default]
address = "%[2]s"

[cluster.millrace]
class-name = "kafka"
servers = ["%[3]s"]
client-profile = "millrace"
topic-refresh = 1
offset-refresh = 1

[consumer.millrace]
class-name = "kafka"
cluster = "millrace"
servers = ["%[3]s"]
client-profile = "millrace"
`

// burrow must find the ends of a topic, and the lag of a group that it reads in __consumer_offsets.
func burrow(t *testing.T, s *stage) string {
	topic := s.create(t, "orders")
	all := s.write(t, topic, plain, corpus(0, wave))
	var committed kadm.Offsets
	for p := range int32(partitions) {
		committed.AddOffset(topic, p, 1, -1)
	}
	check(t, s.admin.CommitAllOffsets(t.Context(), "billing", committed))

	zookeeper, address := startBurrow(t, s)
	url := "http://" + address + "/v3/kafka/millrace"
	want := ends(all)
	zookeeper.until(t, func() error {
		var got struct{ Offsets []int64 }
		err := getJSON(url+"/topic/orders", &got)
		if err != nil || !slices.Equal(got.Offsets, want[:]) {
			return fmt.Errorf("Burrow has the ends %v, want %v (%v)", got.Offsets, want, err)
		}
		return nil
	})

	zookeeper.until(t, func() error {
		// Burrow drops a commit that it reads before it knows the partition's end.
		check(t, s.admin.CommitAllOffsets(t.Context(), "billing", committed))

		var got struct{ Status struct{ TotalLag int } }
		err := getJSON(url+"/consumer/billing/lag", &got)
		if err != nil || got.Status.TotalLag != len(all)-partitions {
			return fmt.Errorf("Burrow has the lag %d, want %d (%v)", got.Status.TotalLag, len(all)-partitions, err)
		}
		return nil
	})
	return "the ends of a topic, and the lag of a group"
}

// startBurrow runs Burrow with a ZooKeeper until the test ends, and gives the address of its HTTP API.
func startBurrow(t *testing.T, s *stage) (zookeeper *jvm, address string) {
	dir, ports := t.TempDir(), freePorts(t, 1)[0]
	keeperAddress := fmt.Sprint("127.0.0.1:", ports.RPC)
	address = fmt.Sprint("127.0.0.1:", ports.HTTP)

	keeperConfig := fmt.Sprintf("dataDir=zookeeper\nclientPortAddress=127.0.0.1\nclientPort=%d\nadmin.enableServer=false\n", ports.RPC)
	check(t, os.WriteFile(filepath.Join(dir, "zoo.cfg"), []byte(keeperConfig), 0o644))
	zookeeper = launchFrom(t, burrowPackage, dir, "org.apache.zookeeper.server.ZooKeeperServerMain", "./zoo.cfg")
	zookeeper.until(t, func() error { return checkZooKeeper(keeperAddress) })

	brokers := strings.ReplaceAll(s.brokers, ",", `", "`)
	config := recipes(t, "Burrow", "toml")[0] + fmt.Sprintf(burrowConfig, keeperAddress, address, brokers)
	check(t, os.WriteFile(filepath.Join(dir, "burrow.toml"), []byte(config), 0o644))

	program, err := filepath.Abs(filepath.Join(installed, burrowPackage, "usr/bin/Burrow"))
	check(t, err)
	var output strings.Builder
	command := exec.CommandContext(t.Context(), program, "-config-dir", dir)
	command.Dir, command.SysProcAttr = dir, kafkajars.ChildAttributes()
	command.Stdout, command.Stderr = &output, &output
	check(t, command.Start())
	t.Cleanup(func() {
		_ = command.Wait() // the end of the test has killed it
		if t.Failed() {
			t.Logf("Burrow said last:\n%s", output.String()[max(0, output.Len()-4000):])
		}
	})
	return zookeeper, address
}

// checkZooKeeper returns an error until ZooKeeper serves. It opens its port before that, and Burrow
// exits if its first connection is closed.
func checkZooKeeper(address string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()

	_ = conn.SetDeadline(time.Now().Add(patience))
	_, err = io.WriteString(conn, "srvr")
	if err != nil {
		return err
	}

	status, err := io.ReadAll(conn)
	if !strings.Contains(string(status), "Mode: standalone") {
		return fmt.Errorf("ZooKeeper says %q (%v)", status, err)
	}
	return nil
}

func getJSON(url string, into any) error {
	response, err := (&http.Client{Timeout: patience}).Get(url)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return json.NewDecoder(response.Body).Decode(into)
}
