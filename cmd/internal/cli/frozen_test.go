package cli

import (
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/testing/testbroker"
	"github.com/millrace/millrace/server"
)

// TestFrozenBroker: broker 2 advertises a listener that accepts and stays silent, as the kernel of a
// stopped process does. The cluster goes on listing it, as in the first seconds of a freeze, and it
// is first in the bootstrap list.
func TestFrozenBroker(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer silent.Close()
	settings := map[string]string{"millrace.rebalance.enable": "false"}
	first := testbroker.Start(t, settings)
	must(t, "", "topic", "create", "t", "-p", "1", "-b", first.KafkaAddr())
	must(t, "before\n", "produce", "t", "-b", first.KafkaAddr())
	testbroker.Start(t, settings, func(c *server.Config) {
		c.NodeID, c.Join, c.Advertise = 2, []string{first.Info().RPC}, silent.Addr().String()
	})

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
