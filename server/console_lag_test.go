package server

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestConsoleCountsLagAsTheCommandLine(t *testing.T) {
	// With a partition at each broker, the coordinator asks itself and others.
	const partitions = 3

	onVirtualConsole(t, partitions, func(t *testing.T, cluster *rpcCluster, c apiClient) {
		producer := cluster.client(kgo.TransactionalID("p"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		writeOneToEach := func() {
			apitest.Must(t, producer.BeginTransaction())
			for partition := range int32(partitions) {
				apitest.Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: partition}).FirstErr())
			}
		}
		wantLag := func(shown string) {
			t.Helper()
			apitest.Elapse(10 * time.Second)

			c.want("GET", "/ui/flow", "", 200, ">lag "+shown)
			c.want("GET", "/ui/topics", "", 200, ">"+shown+"</td></tr>")
		}

		writeOneToEach()
		apitest.Must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
		var offsets kadm.Offsets
		for partition := range int32(partitions) {
			offsets.AddOffset("t", partition, 1, -1)
		}
		apitest.Must(t, kadm.NewClient(cluster.client()).CommitAllOffsets(t.Context(), "g", offsets))
		wantLag("0")
		c.wantWithout("/ui/group?id=g", "Next record")

		writeOneToEach()
		wantLag("0")
		c.want("GET", "/ui/flow", "", 200, "3 behind an open transaction")
		c.want("GET", "/ui/group?id=g", "", 200, ">3 behind an open transaction", ">1 behind an open transaction")

		apitest.Must(t, producer.EndTransaction(t.Context(), kgo.TryAbort))
		wantLag("0")

		// Once there is a record to read, all offsets count.
		writeOneToEach()
		apitest.Must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
		wantLag("15")

		writeOneToEach()
		wantLag("15")
	})
}
