package archiver_test

import (
	"testing"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/tools/backup"
)

func TestPointHasTheSchemas(t *testing.T) {
	r := newRig(t, 1)
	r.create()
	for _, text := range []string{`"int"`, `"long"`} {
		got(schemaclient.OverKafka(r.client.Kgo()).Register(r.ctx(), schemas.Version{Subject: "s", Schema: text}))
		r.sync()
	}
	r.produce("a")
	r.sync()
	r.equal(len(r.objects("schemas")), "2")
	to := r.empty()
	r.must(to.restore(r.point(), backup.RestoreOptions{}))
	r.equal(got(schemaclient.OverKafka(to.client.Kgo()).Named(r.ctx(), schemas.Name{ID: 2}, "")).Schema, `"long"`)
}
