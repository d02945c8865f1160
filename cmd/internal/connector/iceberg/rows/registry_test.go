package rows

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemaformat"
)

func TestOnlyANewTableNeedsTheSubject(t *testing.T) {
	r := newRig(t)
	if r.requests > 0 {
		t.Error("an existing table has asked the registry")
	}

	const want = "the subject orders-value does not exist; register it, or use format: json"
	if _, err := NewConverter(t.Context(), nil, r.options); err == nil || err.Error() != want {
		t.Errorf("got %v; want %s", err, want)
	}

	r.avro(`a "int"`)
	r.start(nil, r.options)
	r.wantColumns("a: int")

	r.avro(`kafka_a "int"`)
	r.start(nil, r.options)
	r.wantOneWarning("will be bad records")
}

func TestSchemaInAHeader(t *testing.T) {
	r := newRig(t)
	headers := map[string][]byte{"a": schemas.AppendID(nil, r.avro(`a "int"`).id)}
	for _, field := range []string{"b", "c"} {
		name := schemas.Name{GUID: [16]byte{field[0]}}
		r.versions["/schemas/guids/"+name.String()] = schemas.Version{Schema: avroRecord("R", field+` "int"`)}
		headers[field] = append([]byte{1}, name.GUID[:]...)
	}

	for field, header := range headers {
		record := recordOf(avroLong(7))
		record.Headers = []kgo.RecordHeader{{Key: "__value_schema_id", Value: header}}
		if row := r.store(record); row[field] != int32(7) {
			t.Errorf("got %v; want %s=7", row, field)
		}
	}
	r.wantBad(avroLong(7), "no schema id")
	r.wantBad("", "no schema id")
}

func TestFailingRegistryMakesNoBadRecord(t *testing.T) {
	for _, c := range []struct {
		status   int
		body     string
		err      error
		isOutage bool
	}{
		{err: io.ErrUnexpectedEOF, isOutage: true},
		{status: 500, body: `{"error_code":50001}`, isOutage: true},
		{status: 429, body: `{"error_code":429}`, isOutage: true},
		{status: 404, body: `<html>`, isOutage: true},
		{status: 403, body: `<html>`, isOutage: true},
		{status: 200, body: `<html>`, isOutage: true},
		{status: 200, body: `{}`, isOutage: true},
		{status: 401, body: `{"error_code":401}`},
		{status: 403, body: `{"error_code":40301}`},
		{status: 404, body: `{"error_code":404}`},
		{err: schemas.ErrNoRegistry},
	} {
		for _, target := range []string{"/schemas/ids/", "/subjects/Item/"} {
			r := newRig(t)
			item := schemaformat.Reference{Name: "Item", Text: avroRecord("Item", `n "int"`)}
			value := r.register(schemaformat.Avro, avroRecord("R", `x "Item"`), item).raw(avroLong(1))

			r.intercepted = target
			r.intercept = func() (schemas.Response, error) {
				return schemas.Response{Status: c.status, Body: []byte(c.body)}, c.err
			}
			_, _, err := r.Convert(t.Context(), recordOf(value))
			if err == nil || errors.Is(err, ErrRegistryUnavailable) != c.isOutage {
				t.Errorf("%+v at %s gives %v", c, target, err)
			}

			r.intercept = nil
			r.wantRow(value, "x={n=1}")
		}
	}
}

// lag lets the registry know no schema for a second.
func (r *rig) lag() {
	caughtUp := time.Now().Add(time.Second)
	r.registry.client = func(ctx context.Context, request schemas.Request) (schemas.Response, error) {
		if time.Now().Before(caughtUp) {
			request.Target = "/schemas/ids/0"
		}
		return r.serve(ctx, request)
	}
}

func TestUnknownIDWaitsForALaggingReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.lag()
		r.wantRow(r.avro(`a "int"`).raw("\x00"), "a=0")

		// A new record waits even after garbage with the very same id.
		r.wantBad(producer{id: 2}.raw("\x00"), "does not have")
		r.lag()
		record := recordOf(r.avro(`b "int"`).raw("\x00"))
		record.Timestamp = time.Now()
		if row := r.store(record); row["b"] == nil {
			t.Errorf("got %v; want b=0", row)
		}
	})
}

func TestUnknownIDIsRememberedBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		for range 10 {
			r.wantBad(producer{id: 1}.raw("\x00"), "schema 1: the registry does not have")
		}
		if r.requests != 2 {
			t.Errorf("%d requests; want one before and one after the wait", r.requests)
		}

		time.Sleep(missLife)
		r.wantRow(r.avro(`a "int"`).raw("\x00"), "a=0")
	})
}

func TestGarbageNeitherFloodsTheRegistryNorStopsTheTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		start := time.Now()
		for i := range int32(10 * missesPerSecond) {
			_, _, err := r.Convert(t.Context(), recordOf(producer{id: 100 + i}.raw("")))
			must(t, err)
		}

		if took := time.Since(start); took < 10*time.Second || took > 12*time.Second {
			t.Errorf("it took %v; want 10 to 12 seconds", took)
		}
		r.wantRow(r.avro(`a "int"`).raw("\x00"), "a=0")
	})
}

func TestStopDuringTheWaitMakesNoBadRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), replicaLag/2)
		defer cancel()

		_, _, err := newRig(t).Convert(ctx, recordOf(producer{id: 1}.raw("")))
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v; want the context's error", err)
		}
	})
}

func TestSchemasInMemoryAreBounded(t *testing.T) {
	r := newRig(t)
	large := `"int"` + strings.Repeat(" ", maxSchemaBytes/8)
	for range 10 {
		r.wantRow(r.register(schemaformat.Avro, large).raw("\x00"), "value=0")
	}
	if kept := len(r.registry.found); kept > 8 {
		t.Errorf("%d schemas are kept; want at most 8", kept)
	}
}
