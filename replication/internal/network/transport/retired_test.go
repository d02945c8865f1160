package transport

import (
	"io"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/transporttest"
	"github.com/millrace/millrace/replication/internal/base/timing"
)

func TestPeerThatIsRetiredDuringItsHandshakeIsCutOff(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		network := transporttest.New()
		n := startNode(t, network, Identity{Node: 1, Incarnation: 1, Cluster: "c"}, nil)
		nc, err := network.Dial(t.Context(), meshHost(2), meshAddress(1))
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()

		msg := hello{version: helloVersion, kind: kindHello, class: Control, peer: Peer{Node: 2, Incarnation: 2, Cluster: "c"}}
		if _, err := nc.Write(msg.append(nil)); err != nil {
			t.Fatal(err)
		}
		if answer, err := readHello(nc, kindResponse); err != nil || answer.refusal != 0 {
			t.Fatalf("the answer is %+v (%v)", answer, err)
		}

		n.SetIncarnation(2, 3, 2)
		msg.kind = kindConfirm
		if _, err := nc.Write(msg.append(nil)); err != nil {
			t.Fatal(err)
		}

		confirmed := time.Now()
		_, _ = io.Copy(io.Discard, nc) // until the connection is closed
		if lasted := time.Since(confirmed); lasted >= timing.Ping {
			t.Errorf("the connection has lasted for %v", lasted)
		}
	})
}
