package iceberg

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/internal/connector/iceberg/source"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/table"
	"github.com/millrace/millrace/internal/archive/store/storetest"
	"github.com/millrace/millrace/internal/ops/connectorstatus"
)

// failRequests makes the store refuse each request with a verb whose name has a part.
func (r *rig) failRequests(verb, part string, err error) {
	r.store.Inject(func(_ context.Context, v, name string, serve func() error) error {
		if v == verb && strings.Contains(name, part) {
			return err
		}
		return serve()
	})
}

func expectTransient(t *testing.T, err error) {
	t.Helper()
	if classify(err) == err {
		t.Errorf("this fails the connector: %v", err)
	}
}

func TestConnectionCutAtOnceIsAnOutage(t *testing.T) {
	expectTransient(t, new(kgo.ErrFirstReadEOF))
}

// pageOfDays returns an update with a record for each of some days, which is also its number.
func pageOfDays(days ...int64) source.Update {
	records := numbered(0, days...)
	for i, record := range records {
		record.Offset = int64(i)
		record.Timestamp = time.Unix(days[i]*86_400, 0)
	}
	return source.Update{Pages: []source.Page{{Records: records, Next: int64(len(records))}}, Behind: true}
}

// hourlyWriter returns a writer to which the test gives the updates.
func (r *rig) hourlyWriter() *writer {
	found, err := r.connector.openForWriting(r.t.Context(), r.env, r.client)
	must(r.t, err)
	return newWriter(r.env, found, time.Hour)
}

func TestStopCommitsAFileForEachDay(t *testing.T) {
	r := newRig(t, 1)
	w := r.hourlyWriter()

	must(t, w.handle(t.Context(), t.Context(), pageOfDays(5, 3, 5, 2, 3)))
	r.expect()

	stopped, stop := context.WithCancel(t.Context())
	stop()
	expectError(t, w.handleAll(stopped, nil, nil), "canceled")

	r.expect(2, 3, 3, 5, 5)
	if files := w.table.Totals().Files; files != 3 {
		t.Errorf("three days have %d files", files)
	}
}

func TestFullBatchIsCommittedBeforeItsTime(t *testing.T) {
	r := newRig(t, 1)
	w := r.hourlyWriter()

	var days []int64
	for day := range int64(maxWaitingDays + 3) {
		days = append(days, day)
	}
	must(t, w.handle(t.Context(), t.Context(), pageOfDays(days...)))

	const taken = maxWaitingDays + 1
	at := w.table.Position()
	if w.table.Totals().Rows != taken || at.Offsets[0] != taken || at.LastRecords[0].Offset != taken-1 {
		t.Errorf("a commit within a page has %+v, and the position %+v", w.table.Totals(), at)
	}

	must(t, w.commit(t.Context()))
	if rows := w.table.Totals().Rows; rows != int64(len(days)) {
		t.Errorf("%d records have become %d rows", len(days), rows)
	}

	large := pageOfDays(1, 2)
	large.Pages[0].Records[1].Key = make([]byte, maxWaitingBytes)
	must(t, w.handle(t.Context(), t.Context(), large))
	if w.batch.waitingBytes != 0 || w.batch.open.day != 2 {
		t.Error("the records of another day wait without bound")
	}
}

func TestMixedDaysGetOneFileEach(t *testing.T) {
	r := newRig(t, 1)
	w := r.hourlyWriter()

	var days []int64
	for i := range int64(600) {
		days = append(days, i%200)
	}
	must(t, w.handle(t.Context(), t.Context(), pageOfDays(days...)))
	must(t, w.commit(t.Context()))

	if totals := w.table.Totals(); totals.Files != 200 || totals.Rows != 600 {
		t.Errorf("200 days have %+v", totals)
	}
}

// On a busy topic each batch fills within an update, and the next begins at once.
func TestCommitWithinAnUpdateLowersTheLag(t *testing.T) {
	r := newRig(t, 1)
	w := r.hourlyWriter()

	earlier := pageOfDays(1)
	earlier.CompleteAt = time.Now().Add(time.Minute)
	must(t, w.handle(t.Context(), t.Context(), earlier))

	filling := pageOfDays(1, 1)
	filling.CompleteAt = earlier.CompleteAt.Add(time.Minute)
	w.batch.waitingBytes = table.FullFileBytes
	must(t, w.handle(t.Context(), t.Context(), filling))

	if got := *w.completeAt.Load(); !got.Equal(earlier.CompleteAt) {
		t.Errorf("the table counts as complete at %s, want %s", got, earlier.CompleteAt)
	}
}

func TestLagGrowsWhileTheStoreHangs(t *testing.T) {
	r := newRig(t, 1)
	r.produce(0, 1)

	released := make(chan struct{})
	defer close(released)
	r.store.Inject(func(_ context.Context, _, name string, serve func() error) error {
		if strings.HasSuffix(name, ".parquet") {
			<-released
		}
		return serve()
	})

	r.start()
	r.await("a lag of a second", func() bool {
		lag := r.env.Report().LagSeconds
		return lag != nil && *lag >= 1
	})
}

func TestSchedule(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		batchAge, commitAge time.Duration
		behind, isDue       bool
	}{
		"after a quiet time":        {time.Second, time.Hour, false, true},
		"within a burst":            {0, time.Hour, false, false},
		"soon after a commit":       {time.Second, 2 * time.Second, false, false},
		"at the start of a backlog": {time.Second, time.Hour, true, false},
		"within a long backlog":     {time.Minute, time.Minute, true, true},
	} {
		s := schedule{interval: time.Minute, batchBegan: now.Add(-c.batchAge), lastCommitOnTime: now.Add(-c.commitAge)}
		due := s.next(now, situation{hasBatch: true, isBehind: c.behind})
		if (due == commitOnTime) != c.isDue {
			t.Errorf("%s: want due = %v", name, c.isDue)
		}
	}
}

func TestIdleWriterRepairsTheHintAndCommitsNothing(t *testing.T) {
	r := newRig(t, 1)
	r.produce(0, 1)
	r.start()
	r.expect(1)

	for range 2 {
		must(t, r.store.Put(t.Context(), "metadata/version-hint.text", []byte("1")))
		r.expect(1)
	}
	if hint := string(r.get("metadata/version-hint.text")); hint != "2" {
		t.Errorf("the table is at version %s", hint)
	}
}

func TestBadRecordIsARowAndCounted(t *testing.T) {
	r := newRig(t, 1)
	r.Send(topic, `{"n":"seven"}`, `{"n":1}`)
	r.start()
	r.await("two rows", func() bool { return len(r.rows()) == 2 })
	r.stop()

	bad := r.rows()[0]
	if bad["n"] != nil || bad["kafka_error"] == nil || string(bad["kafka_value"].([]byte)) != `{"n":"seven"}` {
		t.Errorf("the bad row is %v", bad)
	}
	if r.env.Counter(badRecordsCounter).Load() != 1 || r.env.Counter(recordsCounter).Load() != 2 {
		t.Errorf("the report is %+v", r.env.Report())
	}
}

func TestStoreAwayIsRetried(t *testing.T) {
	r := newRig(t, 1)
	r.produce(0, 1)
	r.failRequests("put", ".avro", syscall.ENOSPC)

	r.connector.hasFailed = true
	r.env.Retrying(syscall.ENOSPC)
	r.start()
	expectTransient(t, r.awaitFailure("no space"))
	if state := r.env.Report().State; state != connectorstatus.Retrying {
		t.Errorf("an attempt without a commit has made the state %s", state)
	}

	r.store.Inject(nil)
	r.start()
	r.expect(1)
	r.await("running", func() bool { return r.env.Report().State == connectorstatus.Running })
}

func TestAppendsGoOnWithoutTheRightToDelete(t *testing.T) {
	r := newRig(t, 1)
	r.failRequests("delete", "", errors.New("denied"))
	r.start()
	r.awaitWarning("denied")

	r.produce(0, 1)
	r.expect(1)
}

func TestAppendsAndDeletionsGoOnWhileMergesFail(t *testing.T) {
	r := newRig(t, 1)
	w := r.hourlyWriter()
	r.failRequests("get", ".parquet", syscall.EIO)

	for range 25 {
		must(t, w.add(t.Context(), t.Context(), pageOfDays(1).Pages[0]))
		must(t, w.do(t.Context(), t.Context(), commitOnTime))
	}

	if !strings.Contains(r.warnings(), "small files are not merged") {
		t.Errorf("the warnings are %q", r.warnings())
	}
	if r.get("metadata/v1.metadata.json") != nil {
		t.Error("old versions stay")
	}
}

func TestRegistryAwayIsNoBadRecord(t *testing.T) {
	r := newRig(t, 1)

	var isBack atomic.Bool
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		user, password, _ := request.BasicAuth()
		if user != "lake" || password != "p@ss/word" {
			t.Errorf("the login is %q, %q", user, password)
		}
		if strings.HasPrefix(request.URL.Path, "/schemas/ids/2") && !isBack.Load() {
			http.NotFound(w, request)
			return
		}
		io.WriteString(w, `{"id":1,"version":1,"schema":"{\"type\":\"record\",\"name\":\"c\",\"fields\":[{\"name\":\"n\",\"type\":\"long\"}]}"}`)
	}))
	defer registry.Close()

	must(t, os.WriteFile(filepath.Join(r.dir, "password"), []byte("p@ss/word\n"), 0o600))
	r.declare("format: registry", "registry_url: "+strings.Replace(registry.URL, "//", "//lake@", 1), "registry_password_file: password")
	r.SendRecords(&kgo.Record{Topic: topic, Value: []byte{0, 0, 0, 0, 2, 14}})

	r.start()
	expectTransient(t, r.awaitFailure("partition 0, offset 0"))
	r.expect()

	isBack.Store(true)
	r.start()
	r.expect(7)
}

func TestVanishedTableIsNotBegunAgain(t *testing.T) {
	r := newRig(t, 1)
	r.hourlyWriter()

	must(t, r.connector.findTable(t.Context(), r.env))

	r.connector.store = new(storetest.Memory)
	expectError(t, r.connector.findTable(t.Context(), r.env), "mount it on each machine")
	expectError(t, r.check(), "millrace connector delete lake")
}

// overwriting is a store that ignores the condition of a write.
type overwriting struct{ *storetest.Memory }

func (s overwriting) PutNew(ctx context.Context, name string, data []byte) error {
	return s.Put(ctx, name, data)
}

func TestOnlyRunTestsConditionalWrites(t *testing.T) {
	r := newRig(t, 1)
	r.connector.store = overwriting{r.store}

	r.failRequests("put", "", errors.New("a check has written"))
	must(t, r.check())

	r.store.Inject(nil)
	r.start()
	r.awaitFailure("cannot keep two writers apart")
}
