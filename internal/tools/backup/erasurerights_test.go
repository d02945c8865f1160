package backup

import (
	"testing"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/erasetest"
	"github.com/millrace/millrace/internal/tools/toolstest"
)

func TestErasuresCountAcrossTeamsOnlyWithTheRights(t *testing.T) {
	r := &rig{toolstest.NewSecure(t)}
	r.Create(r.Target, "blue.pay")
	r.Produce(r.Target, "blue.pay", "a= b= secret=")
	saved := directory(r.TempDir())
	got(r.saver(r.Target).take(r.Context(), saved))

	// What a team erases from its copy does not change the restores of a topic that it may not erase from.
	red := teamRed(r.To)
	got(r.restoreAs(red, saved, "blue.pay", "red.pay"))
	r.Must(erasetest.Erase(r.Context(), red.Kgo(), "red.pay", "a"))
	r.Must(erasetest.Erase(r.Context(), r.Target.Kgo(), "blue.pay", "secret"))

	got(r.restoreAs(r.Target, saved, "blue.pay", "blue.again"))
	r.Holds("blue.again", "0:a 1:b 3:last")

	// The team may not see the order, and so can neither restore nor export without it.
	_, err := r.restoreAs(red, saved, "blue.pay", "red.again")
	r.Fails(err, "only a user with Read on that topic can leave them out")

	export := func(c *client.Client) error {
		_, err := r.on(c).cluster.Orders(r.Context(), tags.ErasureRead{Whole: true})
		return err
	}
	r.Fails(export(red), "need Read on that topic")
	r.Must(export(r.Target))
}
