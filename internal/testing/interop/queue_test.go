package interop

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// queueMode is a way to work in a share group, with the option that tells a driver of it.
type queueMode struct{ name, option string }

// recordLimit is less than half of each of the first batches, so one that is not cut shows.
const recordLimit = 40

var (
	explicit   = queueMode{"queue", "EXPLICIT=1"}
	implicit   = queueMode{"queue-implicit", "IMPLICIT=1"}
	renewing   = queueMode{"queue-renew", "RENEW=1"}
	limited    = queueMode{"queue-record-limit", fmt.Sprint("RECORD_LIMIT=", recordLimit)}
	queueModes = []queueMode{explicit, implicit, renewing, limited}
)

func (m queueMode) suits(c client) bool { return slices.Contains(c.queues, m) }
func (m queueMode) trial() trial        { return trial{m.name, m.suits, m.works} }

// works: two workers share a queue when the broker dies that leads one of its partitions and
// coordinates their group.
func (m queueMode) works(k *killing, t *testing.T, s *stage, c client, ready, busy func()) string {
	topic := s.create(t, c.name+"."+m.name)
	letters := s.create(t, "dlq."+topic, "errors.deadletterqueue.group.enable=true")
	group := s.atVictim(t, topic, s.admin.FindGroupCoordinators)
	s.configureGroup(t, group, "share.auto.offset.reset=earliest", "errors.deadletterqueue.topic.name="+letters)
	sent := s.write(t, topic, plain, corpus(0, wave))
	c = c.with(m.option)
	first, second := c.start(t, "work", s.brokers, topic, group), c.start(t, "work", s.brokers, topic, group)
	s.worked(t, group, first, second)
	producer := s.witness(t, kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer producer.Close()
	send := func(count int) {
		chunk := corpus(len(sent), count)
		check(t, producer.ProduceSync(t.Context(), chunk...).FirstErr())
		sent = append(sent, recordsOf(chunk)...)
	}
	ready()
	k.ready.Wait()
	for limit, tick := time.Now().Add(patience), time.Tick(20*time.Millisecond); !k.done.Load(); <-tick {
		if send(12); min(len(first.read(t)), len(second.read(t))) > 0 && len(sent) > wave+wave/2 {
			busy()
		} else if time.Now().After(limit) {
			t.Fatal("the stream does not reach both workers")
		}
	}
	send(wave)
	s.worked(t, group, first, second)
	unconfirmed, err := m.judge(sent, first.finish(t), second.finish(t))
	check(t, err)
	rejected := slices.DeleteFunc(slices.Clone(sent), func(r record) bool { return m.end(r) != "reject" })
	// A new leader may write a dead letter again.
	check(t, judge(rejected, distinct(s.deadRecords(t, letters, topic, group), position), position))
	return fmt.Sprintf("%d records, %d dead, %d unconfirmed", len(sent), len(rejected), unconfirmed)
}

func position(r record) string {
	return fmt.Sprintf("offset %d of partition %d", r.offset, r.partition)
}

// end is the last outcome that the drivers give a record.
func (m queueMode) end(r record) string {
	if m != implicit && r.offset%10 == 7 {
		return "reject"
	}
	return "accept"
}

// judge checks what the workers printed, and counts the acknowledgments that failed. A record that
// returns after its end was confirmed shows at the same worker, or else is confirmed a second time.
func (m queueMode) judge(sent []record, workers ...[]record) (unconfirmed int, _ error) {
	var ended []record
	endedBy, confirmedOutcomes := map[string]int{}, map[string]bool{}
	for worker, printed := range workers {
		for _, r := range printed {
			var (
				rest, outcome      string
				polled, deliveries int
				confirmed          bool
			)
			r.content, rest, _ = strings.Cut(r.content, " | ")
			if _, err := fmt.Sscan(rest, &polled, &deliveries, &outcome, &confirmed); err != nil {
				return 0, fmt.Errorf("not a delivery: %q: %w", rest, err)
			}
			ends := outcome == m.end(r)
			if by, gone := endedBy[position(r)]; gone && (by == worker || ends && confirmed) {
				return 0, fmt.Errorf("%s returned (delivery %d) after its %s was confirmed", position(r), deliveries, m.end(r))
			}
			// Java fills a poll with whole responses, until it has reached the limit.
			if m == limited && polled >= 2*recordLimit {
				return 0, fmt.Errorf("a poll had %d records, and the limit is %d", polled, recordLimit)
			}
			if ends {
				ended = append(ended, r)
			}
			if !confirmed {
				unconfirmed++
			} else if confirmedOutcomes[outcome] = true; ends {
				endedBy[position(r)] = worker
			}
		}
	}
	for outcome, due := range map[string]bool{"accept": true, "release": m != implicit, "reject": m != implicit, "renew": m == renewing} {
		if due && !confirmedOutcomes[outcome] {
			return 0, fmt.Errorf("no %s was confirmed", outcome)
		}
	}
	// A released record is among these only if it has returned.
	return unconfirmed, judge(sent, distinct(ended, whole), whole)
}

// configureGroup sets keys of a group (key=value), and waits until every broker knows them.
func (s *stage) configureGroup(t *testing.T, group string, configs ...string) {
	t.Helper()
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	for _, broker := range s.client.SeedBrokers() { // each responds once it has applied the change
		response, err := request.RequestWith(t.Context(), broker)
		check(t, err)
		check(t, kerr.ErrorForCode(response.Resources[0].ErrorCode))
	}
}

// worked waits until a share group has the workers as its members, and no record is left for them.
func (s *stage) worked(t *testing.T, group string, workers ...*driver) {
	t.Helper()
	eventually(t, func() error {
		for _, w := range workers {
			w.read(t)
		}
		return s.hasWorked(t, group, len(workers))
	})
}

func (s *stage) hasWorked(t *testing.T, group string, workers int) error {
	groups, failed := s.admin.DescribeShareGroups(t.Context(), group)
	described, err := s.admin.DescribeShareGroupOffsets(t.Context(), group)
	if err != nil { // for these requests franz-go keeps a dead coordinator until its metadata is refreshed
		s.client.ForceMetadataRefresh()
	}
	var lags []int64
	for _, topic := range described[group].Offsets {
		for _, p := range topic {
			lags = append(lags, p.Lag)
		}
	}
	if members := len(groups[group].Members); members != workers || !slices.Equal(lags, make([]int64, partitions)) {
		return errors.Join(fmt.Errorf("share group %s has %d members and the lags %v", group, members, lags), failed, err)
	}
	return nil
}

// deadRecords gives the records that the dead letters in a topic stand for.
func (s *stage) deadRecords(t *testing.T, letters, topic, group string) []record {
	t.Helper()
	all := s.stored(t, letters)
	for _, r := range all {
		origin := map[string]string{}
		r.Headers = slices.DeleteFunc(r.Headers, func(h kgo.RecordHeader) bool {
			name, added := strings.CutPrefix(h.Key, "__dlq.errors.")
			origin[name] = string(h.Value)
			return added
		})
		if _, err := fmt.Sscan(origin["partition"]+" "+origin["offset"], &r.Partition, &r.Offset); err != nil || origin["topic"] != topic || origin["group"] != group {
			t.Fatalf("a dead letter has the headers %q", origin)
		}
	}
	return recordsOf(all)
}

func TestQueueOracle(t *testing.T) {
	line := func(offset int64, rest string) record { return record{offset: offset, content: "- -" + rest} }
	sent := []record{line(3, ""), line(7, "")}
	rejected, released, accepted := line(7, " | 1 1 reject true"), line(3, " | 1 1 release true"), line(3, " | 1 2 accept true")
	lost := line(3, " | 1 2 accept false")
	if n, err := limited.judge(sent, []record{rejected, accepted}, []record{released, lost}); n != 1 || err != nil {
		t.Errorf("a correct run has %d unconfirmed: %v", n, err)
	}
	for name, workers := range map[string][][]record{
		"a release that does not return": {{rejected, released, line(0, " | 1 1 accept true")}},
		"a return to the same worker":    {{rejected, released, accepted, lost}},
		"a return to another worker":     {{rejected, released, accepted}, {accepted}},
		"no confirmation":                {{rejected, released, lost}},
		"a large poll":                   {{rejected, released, line(3, " | 500 2 accept true")}},
	} {
		if _, err := limited.judge(sent, workers...); err == nil {
			t.Errorf("%s is not noticed", name)
		}
	}
}
