package erasure

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/tags"
)

func TestStatusIsCleanOnlyIfEveryBrokerShowsIt(t *testing.T) {
	clean := brokerAnswer{status: &tags.ErasureStatus{Orders: 2, Replicas: []tags.ErasureReplica{{Topic: "t"}}}}
	first := &tags.ErasureStatus{Orders: 1, Brokers: []int32{1, 2}}

	if status := combine(first, []brokerAnswer{clean, clean}); !status.IsClean() {
		t.Errorf("two clean brokers give %+v", status)
	}

	for name, other := range map[string]brokerAnswer{
		"away":         {err: context.DeadlineExceeded},
		"fewer orders": {status: &tags.ErasureStatus{Orders: 1}},
		"pending":      {status: &tags.ErasureStatus{Orders: 2, Replicas: []tags.ErasureReplica{{Topic: "t", Pending: "a transaction is open"}}}},
		"leftovers":    {status: &tags.ErasureStatus{Orders: 2, Leftovers: []string{"quarantine/t-0"}}},
	} {
		if combine(first, []brokerAnswer{clean, other}).IsClean() {
			t.Errorf("%s: the status is clean", name)
		}
	}
}

func TestAnOrderByOffsetsHasTheTermOfItsRecords(t *testing.T) {
	chosenIn := &topic{partitions: []*partition{{records: map[int64]*chosen{}}}}
	chosenIn.chooseRecord(&kgo.Record{Offset: 9, LeaderEpoch: 3})
	chosenIn.chooseRecord(&kgo.Record{Offset: 4, LeaderEpoch: 2})

	o := offsetOrders([]*topic{chosenIn})[0]
	o.setTerms(nil)

	got := o.Topics[0].Partitions[0]
	if got.Term != 3 || got.End != 10 || !slices.Equal(got.Offsets, []int64{4, 9}) {
		t.Errorf("the order has %+v", got)
	}
}

func TestAnOverviewCallsFinishedOnlyWhatIs(t *testing.T) {
	var o Overview
	o.add(1, Status{}, nil)
	o.add(2, Status{Holders: []Holder{{Name: "archive", Progress: Expiring}}}, nil)
	if want := "finished: 2 erasures in the topics that you may read; older copies have yet to expire for erasure 2"; o.String() != want {
		t.Errorf("the overview is %q, want %q", o, want)
	}

	o.add(3, Status{Holders: []Holder{{Name: "archive", Progress: Pending}}}, nil)
	o.add(4, Status{}, context.DeadlineExceeded)
	o.add(5, Status{Leftovers: []Leftover{{1, "quarantine/t-0"}}}, nil)
	for _, want := range []string{"not finished: erasures 5, 3 (remove quarantine/t-0 on broker 1", "unknown: erasure 4"} {
		if !strings.Contains(o.String(), want) {
			t.Errorf("the overview %q lacks %q", o, want)
		}
	}
}
