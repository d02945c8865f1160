package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/routing"
)

func TestMalformedAddresses(t *testing.T) {
	for text, want := range map[string]string{
		"broker":                "the port is missing",
		"broker:":               "the port is missing",
		"[::1]":                 "the port is missing",
		"9092":                  "the host is missing",
		"PLAINTEXT://broker:90": `without "PLAINTEXT://"`,
		"broker:0":              "port 0",
		"broker:65536":          "is no port",
		"broker:90/":            "is no port",
		"fd00::1:9092":          "in brackets",
		"[fd00::g]:9092":        "is no IP address",
		"10.0.0.256:9092":       "is no IP address",
		"a:1 b:1":               "separated by commas",
		"a:1;b:1":               "separated by commas",
		"$(POD).svc:9092":       "was not expanded",
		".svc:9092":             "is no host name",
		"user@broker:9092":      "is no host name",
	} {
		for flag, config := range map[string]Config{
			"--advertise": {Advertise: text}, "--rpc-advertise": {RPCAdvertise: text}, "--join": {Join: []string{"a:2", text}},
		} {
			config = config.withDefaults()
			if _, err := config.validate(); err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), flag) {
				t.Errorf("%s %s: %v, want %q", flag, text, err, want)
			}
		}
	}
	for _, text := range []string{"my_service-1.svc.:1", "[fe80::1%eth0]:1", "10.0.0.1:1", "123456789012:1", ":1"} {
		if err := checkAddress(text, false); err != nil {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestBlanksInJoin(t *testing.T) {
	config := Config{Join: []string{"a:1", " b:1 ", ""}, FoundWithout: "b:1"}.withDefaults()
	if _, err := config.validate(); err != nil || !slices.Equal(config.Join, []string{"a:1", "b:1"}) {
		t.Errorf("%q: %v", config.Join, err)
	}
	for want, join := range map[string][]string{"it is empty": {"", " "}, "given twice": {"a:1", " a:1"}} {
		config := Config{Join: join}.withDefaults()
		if _, err := config.validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", join, err, want)
		}
	}
}

// fakeDNS resolves names to the IP addresses in a text, separated by blanks.
func fakeDNS(names map[string]string) func(context.Context, string) ([]net.IPAddr, error) {
	return func(_ context.Context, name string) (ips []net.IPAddr, err error) {
		for _, ip := range strings.Fields(names[name]) {
			ips = append(ips, net.IPAddr{IP: net.ParseIP(ip)})
		}
		if ips == nil {
			return nil, &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
		}
		return ips, nil
	}
}

// fakeSocket is a listener that has nothing but an address.
type fakeSocket struct {
	net.Listener
	address string
}

func (s fakeSocket) Addr() net.Addr { return &net.UnixAddr{Name: s.address} }
func (fakeSocket) Close() error     { return nil }

// onFakeMachine is a configuration on a machine with the address 10.0.0.1, and its log.
func onFakeMachine(c Config, names map[string]string) (*Config, *strings.Builder) {
	logged := &strings.Builder{}
	c.Logger, c.lookup = slog.New(slog.NewTextHandler(logged, nil)), fakeDNS(names)
	c = c.withDefaults()
	c.Listen = func(_, address string) (net.Listener, error) {
		switch host := hostOf(address); {
		case isWildcard(host):
			address = withHost(address, "::")
		case host != "10.0.0.1" && !routing.IsLoopback(host):
			return nil, os.NewSyscallError("bind", syscall.EADDRNOTAVAIL)
		}
		return fakeSocket{address: address}, nil
	}
	c.reserve = c.Listen
	return &c, logged
}

func TestAdvertisedAddresses(t *testing.T) {
	names := map[string]string{"m1.svc": "10.0.0.1", "all.svc": "10.0.0.1 10.0.0.2", "m1": "10.0.0.1", "vm": "10.0.0.1",
		"vm.example": "10.0.0.1", "localhost": "::1 127.0.0.1", "balancer": "10.96.0.1"}
	everywhere := Config{RPCAddr: "0.0.0.0:1", KafkaAddr: "*:2"}
	joining := func(c Config, join ...string) Config {
		c.Join = join
		return c
	}
	short := Config{RPCAddr: "m1:1", KafkaAddr: "m1:2"}
	type row struct {
		name, hostname, self string
		config               Config
		want                 string // for brokers, for their clients, for this broker's clients
	}
	rows := []row{
		{"names", "vm", "", Config{RPCAddr: "m1.svc:1", KafkaAddr: "m1.svc:2"}, "m1.svc:1 m1.svc:2 m1.svc:2"},
		{"advertised names", "vm", "", Config{RPCAddr: ":1", KafkaAddr: ":2", RPCAdvertise: "r:3", Advertise: " k:4"}, "r:3 k:4 k:4"},
		{"localhost", "vm", "", Config{RPCAddr: "localhost:1", KafkaAddr: "localhost:2"}, "127.0.0.1:1 127.0.0.1:2 "},
		{"in the list", "vm", "m1.svc:7", everywhere, "m1.svc:7 m1.svc:2 "},
		{"in the list, with a qualified name", "vm.example", "10.0.0.1:1", everywhere, "10.0.0.1:1 vm.example:2 "},
		{"in a loopback list", "vm", "127.0.0.1:1", everywhere, "127.0.0.1:1 vm:2 "},
		{"in a loopback list, with an unknown name", "nowhere", "127.0.0.1:1", everywhere, "127.0.0.1:1 127.0.0.1:2 "},
		{"not in the list", "vm", "", everywhere, "10.0.0.1:1 10.0.0.1:2 "},
		{"not in the list, with a qualified name", "vm.example", "", everywhere, "vm.example:1 vm.example:2 "},
		{"behind the name of all brokers", "vm", "all.svc:1", everywhere, "10.0.0.1:1 10.0.0.1:2 "},
		{"a network for brokers", "vm", "", Config{RPCAddr: "10.0.0.1:1", KafkaAddr: ":2"}, "10.0.0.1:1 vm:2 "},
		{"behind a load balancer", "vm", "balancer:1", joining(everywhere, "balancer:1"), "10.0.0.1:1 10.0.0.1:2 "},
		{"alone in the list", "vm", "m1.svc:1", joining(everywhere, "m1.svc:1"), "m1.svc:1 m1.svc:2 "},
		{"loopback among other machines", "vm", "localhost:1", joining(everywhere, "localhost:1", "10.0.0.2:1"), "10.0.0.1:1 10.0.0.1:2 "},
		{"the short host name", "m1", "", joining(short, "10.0.0.2:1"), "10.0.0.1:1 10.0.0.1:2 "},
		{"the short host name in the list", "m1", "m1:1", joining(short, "m1:1", "m2:1"), "m1:1 m1:2 m1:2"},
		{"a pod", "m1", "", Config{RPCAddr: "m1.svc:1", KafkaAddr: ":2"}, "m1.svc:1 m1.svc:2 "},
	}
	for _, wildcard := range []string{"0.0.0.0:9", "[::]:9", ":9", "*:9", "0:9", "[0::0]:9", "[::ffff:0.0.0.0]:9"} {
		config := Config{RPCAddr: "10.0.0.1:1", KafkaAddr: "10.0.0.1:2", RPCAdvertise: wildcard, Advertise: wildcard}
		rows = append(rows, row{wildcard, "vm", "", config, "10.0.0.1:1 10.0.0.1:2 "})
	}
	for _, row := range rows {
		row.config.hostname = row.hostname
		config, logged := onFakeMachine(row.config, names)
		if _, err := config.validate(); err != nil {
			t.Fatalf("%s: %v", row.name, err)
		}
		s, err := listen(t.Context(), config)
		if err != nil {
			t.Fatalf("%s: %v", row.name, err)
		}
		a := newAdvertiser(t.Context(), config, s)
		a.outbound.Store(new("10.0.0.1"))
		rpc, kafka := a.choose(t.Context(), row.self)
		if got := rpc + " " + kafka + " " + a.clients[0].named; got != row.want {
			t.Errorf("%s: %q, want %q", row.name, got, row.want)
		}
		if warned := strings.Count(logged.String(), "advertise is ignored") == 2; warned != strings.HasSuffix(row.name, ":9") {
			t.Errorf("%s: the log has %q", row.name, logged)
		}
	}
}

// TestJoiningOverLoopback: the other brokers of the cluster may be on other machines.
func TestJoiningOverLoopback(t *testing.T) {
	config, _ := onFakeMachine(Config{RPCAddr: ":1", Join: []string{"127.0.0.1:7"}, hostname: "vm"}, map[string]string{"vm": "10.0.0.1"})
	s, err := listen(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	a := newAdvertiser(t.Context(), config, s)
	a.outbound.Store(new("127.0.0.1"))
	if rpc, _ := a.choose(t.Context(), ""); rpc != "vm:1" {
		t.Errorf("it advertises %s", rpc)
	}
}

// TestOwnNameIsWaitedFor: it does not resolve, then resolves to the pod before, then to this one.
func TestOwnNameIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config, logged := onFakeMachine(Config{RPCAddr: "m1.svc:1"}, nil)
		began := time.Now()
		config.lookup = func(ctx context.Context, name string) ([]net.IPAddr, error) {
			stages := []string{"", "10.0.0.9", "10.0.0.9 10.0.0.1"}
			return fakeDNS(map[string]string{"m1.svc": stages[time.Since(began)/resolveReminder]})(ctx, name)
		}
		s, err := listen(t.Context(), config)
		if err != nil || s.rpc.Addr().String() != "10.0.0.1:1" {
			t.Fatalf("%v, %v", s, err)
		}
		for _, want := range []string{"waiting: m1.svc of --rpc-addr", "no such host", "resolves to [10.0.0.9]"} {
			if !strings.Contains(logged.String(), want) {
				t.Errorf("%q is not in the log: %s", want, logged)
			}
		}
	})
}

func TestWaitForANameEndsWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config, _ := onFakeMachine(Config{KafkaAddr: "m1.svc:1"}, nil)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Minute, cancel)
		if _, err := listen(ctx, config); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}

func TestListenErrorsNameTheirCause(t *testing.T) {
	for _, row := range []struct {
		address string
		err     error
		want    string
	}{
		{"10.0.0.1:7", syscall.EADDRINUSE, "is another broker running?"},
		{"0.0.0.0:9092", syscall.EADDRINUSE, "--kafka-addr 127.0.0.1:9092 and --rpc-addr 0.0.0.0:9092 have the same port"},
		{"10.0.0.2:7", syscall.EADDRNOTAVAIL, "this machine does not have that address"},
		{"10.0.0.1:7", syscall.EACCES, "need privileges"},
		{"10.0.0.1:7", syscall.EMFILE, "listen on --rpc-addr 10.0.0.1:7: " + syscall.EMFILE.Error()},
	} {
		config, _ := onFakeMachine(Config{RPCAddr: row.address}, nil)
		config.Listen = func(string, string) (net.Listener, error) { return nil, row.err }
		_, err := listen(t.Context(), config)
		if err == nil || !strings.Contains(err.Error(), row.want) || strings.Contains(err.Error(), "another broker") != strings.Contains(row.want, "another broker") {
			t.Errorf("%v on %s: %v", row.err, row.address, err)
		}
	}
}

// TestBrokerRegistersAndTellsItsName runs a whole broker.
func TestBrokerRegistersAndTellsItsName(t *testing.T) {
	config := testConfig(t)
	config.KafkaAddr, config.RPCAddr, config.Advertise = "m1.svc:0", "m1.svc:0", "0.0.0.0:9092"
	config.lookup = fakeDNS(map[string]string{"m1.svc": "127.0.0.1"})
	b := openBroker(t, config)
	registered, _ := b.host.Meta().View().Broker(1)
	if registered.RPCAddress != withHost(b.Info().RPC, "m1.svc") || registered.KafkaAddress != withHost(b.KafkaAddr(), "m1.svc") {
		t.Errorf("registered: %+v", registered)
	}
	direct := kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, b.KafkaAddr())
	})
	told, err := kadm.NewClient(apitest.NewClient(t, []string{b.KafkaAddr()}, direct)).BrokerMetadata(t.Context())
	if err != nil || len(told.Brokers) != 1 || told.Brokers[0].Host != "m1.svc" {
		t.Errorf("clients are told %+v: %v", told.Brokers, err)
	}
}
