package cli

import (
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/server"
)

// TestFrozenBroker: broker 2 advertises a listener that accepts and stays silent, as the kernel of a
// stopped process does. The cluster goes on listing it, as in the first seconds of a freeze, and it
// is first in the bootstrap list.
func TestFrozenBroker(t *testing.T) {
	t.Parallel()
	const free = "127.0.0.1:0"
	silent, err := net.Listen("tcp", free)
	check(t, err)
	defer silent.Close()
	start := func(config server.Config) *server.Broker {
		config.DataDir, config.KafkaAddr, config.RPCAddr, config.HTTPAddr = t.TempDir(), free, free, "none"
		config.Settings = map[string]string{"millrace.rebalance.enable": "false"}
		broker, err := server.Open(t.Context(), config)
		check(t, err)
		t.Cleanup(func() { check(t, broker.Close()) })
		awaitReady(t, broker)
		return broker
	}
	first := start(server.Config{NodeID: 1})
	must(t, "", "topic", "create", "t", "-p", "1", "-b", first.KafkaAddr())
	must(t, "before\n", "produce", "t", "-b", first.KafkaAddr())
	start(server.Config{NodeID: 2, Join: []string{first.Info().RPC}, Advertise: silent.Addr().String()})

	environ := []string{"MILLRACE_BROKERS=" + silent.Addr().String() + "," + first.KafkaAddr()}
	var commands sync.WaitGroup
	for line, want := range map[string]outcome{
		"topic list":          {out: "\nt "},
		"topic describe t":    {out: "HIGH-WATERMARK"},
		"topic create u -r 1": {out: "created topic u"},
		"cluster info":        {out: silent.Addr().String()},
		"cluster brokers":     {out: " down "},
		"cluster health":      {code: app.ExitError, out: " 1 (id 2)\n"},
		"produce t":           {err: "produced 1 record"},
		"consume t -n 1":      {out: "before"},
	} {
		commands.Go(func() {
			o := runIn(t, t.Context(), environ, "after\n", strings.Fields(line)...)
			if o.code != want.code || !strings.Contains(o.out, want.out) || !strings.Contains(o.err, want.err) {
				t.Errorf("millrace %s: exit %d\n%s%s", line, o.code, o.out, o.err)
			}
		})
	}
	commands.Wait()
}
