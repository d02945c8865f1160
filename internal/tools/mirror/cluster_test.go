package mirror

import (
	"testing"

	"github.com/millrace/millrace/client/millracetest"
)

func TestMirrorOutlivesTheTargetsLeader(t *testing.T) {
	r := newRig(t)
	r.to = millracetest.Start(t, millracetest.Nodes(3))
	r.target = r.to.Client()
	r.create(r.source, "t")
	r.produce(r.source, "t", "a=1 b=2")
	m := r.mirror()
	run := r.settle(r.run(m))

	leader := r.to.Leader("t", 0)
	r.to.Kill(leader)
	r.produce(r.source, "t", "c=3")
	r.to.StartNode(leader)
	r.settle(run).stop()

	got(r.promote(m, true))
	r.holds("t", "0:a 1:b 2:c 3:last")
}
