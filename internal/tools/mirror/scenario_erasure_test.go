package mirror

import (
	"fmt"
	"strconv"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/erasure"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/testing/erasetest"
)

func (tc *testCluster) orderErasure(c call) error {
	_, err := erasetest.Order(c.ctx, tc.client().Kgo(), c.args[0], c.args[1:]...)
	return err
}

// orders prints each topic's part of each order.
func (tc *testCluster) orders(c call) error {
	orders, err := tc.cluster().Orders(c.ctx, tags.ErasureRead{})

	for _, order := range orders {
		for _, t := range order.Topics {
			line := fmt.Sprintf("%s: end=%d", t.Name, t.Partitions[0].End)
			if isUnfinished(t) {
				line += fmt.Sprintf(" source-end=%d", t.Partitions[0].SourceEnd)
			}
			c.printf("%s", line)
		}
	}
	return err
}

// erasureCopies prints how far the status of an erasure says that each copy is.
func (tc *testCluster) erasureCopies(c call) error {
	number, err := strconv.ParseUint(c.args[0], 10, 64)
	if err != nil {
		return err
	}

	eraser := erasure.Eraser{Cluster: ops.KgoTransport(tc.client().Kgo()), Timeout: commandTimeout}
	status, err := eraser.Status(c.ctx, number)
	for _, holder := range status.Holders {
		c.printf("%s", holder.Progress)
	}
	return err
}
