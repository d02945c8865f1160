package mirror

import (
	"testing"

	"github.com/millrace/millrace/client/millracetest"
)

func TestMirrorOutlivesTheTargetsLeader(t *testing.T) {
	r := newRig(t)
	r.To = millracetest.Start(t, millracetest.Nodes(3))
	r.Target = r.To.Client()
	r.Create(r.Source, "t")
	r.Produce(r.Source, "t", "a=1 b=2")
	m := r.mirror()
	run := r.settle(r.run(m))

	leader := r.To.Leader("t", 0)
	r.To.Kill(leader)
	r.Produce(r.Source, "t", "c=3")
	r.To.StartNode(leader)
	r.settle(run).stop()

	got(r.promote(m, true))
	r.Holds("t", "0:a 1:b 2:c 3:last")
}
