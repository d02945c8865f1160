package backup

import (
	"context"
	"strconv"
	"testing"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
)

// countUntil runs a projection that counts the records of t, until its table has a count.
func (r *rig) countUntil(c *client.Client, want int) {
	source := client.NewTopic(c, "t", client.String(), nil)
	table := client.NewTopic(c, "count", client.JSON[int](), nil)

	ctx, stop := context.WithCancel(r.Context())
	defer stop()

	last := 0
	r.Must(client.Project(ctx, source, table, func(_ context.Context, m *client.Message[string], rows *client.Rows[int]) error {
		n, _ := rows.Get("all")
		last = n + 1
		rows.Put("all", last)

		if m.Value == strconv.Itoa(want) {
			stop()
		}
		return nil
	}, client.Group("counter")))

	r.Same(last, want)
}

// The restored topics have other ids, and the table has lost its transactions.
func TestAProjectionGoesOnAfterARestore(t *testing.T) {
	r := newRig(t)
	r.Create(r.Source, "t")
	r.Produce(r.Source, "t", "a=1 a=2")
	r.countUntil(r.Source, 2)
	r.Produce(r.Source, "t", "a=3")

	got(r.restore(r.backup(), RestoreOptions{}))
	r.Produce(r.Target, "t", "a=4")
	r.countUntil(r.Target, 4)
}

func TestACopyOfACopyHasTheFirstOrigin(t *testing.T) {
	r := newRig(t)
	r.Create(r.Source, "t")
	r.Produce(r.Source, "t", "a=1 a=2")
	r.countUntil(r.Source, 2)
	got(r.restore(r.backup(), RestoreOptions{}))

	r.Source = r.Target
	r.Target = millracetest.Start(t).Client()
	got(r.restore(r.backup(), RestoreOptions{}))
	r.Produce(r.Target, "t", "a=3")
	r.countUntil(r.Target, 3)
}
