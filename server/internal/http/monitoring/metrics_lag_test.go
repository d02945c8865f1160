package monitoring

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/groups"
)

const (
	laggingGroups, laggingPartitions = 20, 8
	laggingLogEnd                    = 1_000_000
)

// laggingBroker has groups that each stand at another offset in all partitions of a topic. It is
// their coordinator and the partitions' leader, and every record is a minute old when it is read.
type laggingBroker struct {
	Cluster
	Storage
	view *metadata.View

	progress    int // how far all groups have moved
	readsInTime int // for how many offsets a scrape has the time
	counted     int // the positions that were asked for without timestamps
	read        int // and those with
}

// newLaggingBroker returns the broker, and a function that scrapes it and counts the series of a metric.
func newLaggingBroker(t *testing.T) (b *laggingBroker, scrape func(metric string) int) {
	partitions := make([]metadata.Partition, laggingPartitions)
	cluster := apitest.NewCluster(t, 1)
	broker, _ := cluster.View().Broker(1)
	for i := range partitions {
		partitions[i].Replicas = []metadata.Replica{{Node: 1, Incarnation: 1, NodeIncarnation: broker.Incarnation}}
	}
	cluster.MustChange(&metadata.CreateTopic{Name: "t", ID: segment.NewTopicID(), Partitions: partitions})
	b = &laggingBroker{view: cluster.View(), readsInTime: laggingGroups * laggingPartitions}

	lag := newGroupLag(t.Context(), brokerMetrics{&Config{Cluster: b, Storage: b, Groups: b, MaxNames: laggingGroups}})
	sources := []*metricSource{{name: "lag_records", read: lag.records}, {name: "lag_seconds", read: lag.seconds}}
	exporter := newExporter(sources, slog.New(slog.DiscardHandler))
	return b, func(metric string) int {
		page := httptest.NewRecorder()
		exporter.serve(page, httptest.NewRequest("GET", "/metrics", nil), nil)
		return strings.Count(page.Body.String(), "\nmillrace_consumer_group_"+metric+"{")
	}
}

func (b *laggingBroker) View() *metadata.View { return b.view }

func (b *laggingBroker) Summaries() (all []groups.Summary) {
	for n := range laggingGroups {
		all = append(all, groups.Summary{ID: strings.Repeat("g", n+1)})
	}
	return all
}

func (b *laggingBroker) UnconfirmedOffsets(group string) (all []groups.CommittedOffset) {
	offset := segment.Offset(1000*len(group) + b.progress)
	for partition := range int32(laggingPartitions) {
		all = append(all, groups.CommittedOffset{Topic: "t", Partition: partition, Offset: offset})
	}
	return all
}

func (b *laggingBroker) UnconfirmedAssignment(string) kmsg.Assignment { return kmsg.Assignment{} }

func (b *laggingBroker) Backlogs(_ context.Context, positions []replication.Position, dated bool) map[replication.Position]replication.Backlog {
	if dated {
		positions = positions[:min(len(positions), b.readsInTime)]
		b.read += len(positions)
	} else {
		b.counted += len(positions)
	}

	all := map[replication.Position]replication.Backlog{}
	for _, at := range positions {
		from := max(at.Offset, 0)
		all[at] = replication.Backlog{Position: at, From: from, Records: int64(laggingLogEnd - from), Timestamp: time.Now().Add(-time.Minute).UnixMilli()}
	}
	return all
}

func TestScrapeAsksForEachPartitionOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const scrapes = 3
		b, scrape := newLaggingBroker(t)

		for range scrapes {
			time.Sleep(15 * time.Second)
			if got := scrape("lag_seconds"); got != laggingGroups {
				t.Fatalf("%d of %d groups have their lag", got, laggingGroups)
			}
		}

		if want := scrapes * laggingPartitions; b.counted != want {
			t.Errorf("leaders have counted %d backlogs, want %d", b.counted, want)
		}
		if want := laggingGroups * laggingPartitions; b.read != want {
			t.Errorf("leaders have read %d timestamps, want %d", b.read, want)
		}
	})
}

// All groups move between any two scrapes, and a scrape can date only a quarter of them.
func TestScrapesTakeTurnsAtDatingGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const quarter = laggingGroups / 4
		b, scrape := newLaggingBroker(t)
		b.readsInTime = quarter * laggingPartitions
		expect := func(when, metric string, want int) {
			t.Helper()
			b.progress++
			if got := scrape(metric); got != want {
				t.Fatalf("%s: %d groups have %s, want %d", when, got, metric, want)
			}
		}

		for n := 1; n <= 30; n++ {
			time.Sleep(15 * time.Second)
			expect(fmt.Sprint("scrape ", n), "lag_seconds", min(n*quarter, laggingGroups))
		}

		b.readsInTime = 0
		time.Sleep(secondsLifetime + time.Second)
		expect("long after the last read", "lag_seconds", 0)
		expect("long after the last read", "lag_records", laggingGroups)
	})
}
