package inprocess

import (
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/inprocess/hook"
	"github.com/millrace/millrace/internal/unsynced"
	"github.com/millrace/millrace/server"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOptionsReachEveryStart(t *testing.T) {
	for _, on := range []bool{false, true} {
		dir, partitions := t.TempDir(), ""
		c, err := Listen(Config{Dir: dir, Nodes: 1, HTTP: on, Durable: on, OnConfig: func(b *server.Config) {
			if unsynced.Is(hook.Of(b).FS) == on || (b.HTTPAddr == "none") == on || b.DataDir != filepath.Join(dir, "n1") {
				t.Errorf("with HTTP and Durable %t: files of %T in %s, HTTP at %s", on, hook.Of(b).FS, b.DataDir, b.HTTPAddr)
			}
			b.Settings = map[string]string{"num.partitions": partitions}
		}})
		must(t, err)
		defer c.KillAll()
		partitions = "2"
		must(t, c.StartAll(t.Context()))
		if n := c.Nodes()[0]; n.Broker().Info().HTTP != n.HTTP {
			t.Errorf("the broker serves HTTP at %q, want %q", n.Broker().Info().HTTP, n.HTTP)
		}
		must(t, c.StopAll())
		partitions = "many"
		if err := c.StartAll(t.Context()); err == nil || !strings.Contains(err.Error(), "num.partitions") {
			t.Errorf("a restart with a wrong setting: %v", err)
		}
	}
}

func TestOnlyATakenRPCPortIsReplaced(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer l.Close()
	taken := l.Addr().(*net.TCPAddr).Port
	for use, ports := range map[string]Ports{"Kafka": {Kafka: taken}, "HTTP": {HTTP: taken}} {
		_, err := Listen(Config{Nodes: 2, Ports: []Ports{{}, ports}, HTTP: true})
		if port, ok := errors.AsType[*PortError](err); !ok || !port.InUse() || !strings.Contains(err.Error(), use+" port of broker 2") {
			t.Errorf("a taken %s port: %v", use, err)
		}
	}
	c, err := Listen(Config{Nodes: 1, Ports: []Ports{{RPC: taken}}})
	must(t, err)
	must(t, c.KillAll())
}

func TestNoOtherClusterGetsThePortOfABrokerThatIsDown(t *testing.T) {
	down, err := Listen(Config{Nodes: 1})
	must(t, err)
	defer down.Close()
	must(t, down.KillAll())
	port := int(netip.MustParseAddrPort(down.Nodes()[0].Kafka).Port())

	other, err := Listen(Config{Nodes: 1})
	must(t, err)
	defer other.Close()
	if _, err := other.Nodes()[0].bindAndReserve("HTTP", port); err == nil {
		t.Errorf("another cluster got port %d", port)
	}
}
