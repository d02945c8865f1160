package toolstest

import (
	"reflect"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// Ask sends a request to a cluster's schema registry.
func (r *Rig) Ask(c *client.Client, method, target string, in any) (any, error) {
	return schemaclient.Call[any](r.Context(), schemaclient.OverKafka(c.Kgo()), method, target, in)
}

// Register adds a schema, and returns its id.
func (r *Rig) Register(c *client.Client, subject, text string, references ...schemas.Reference) (int32, error) {
	v, err := schemaclient.OverKafka(c.Kgo()).Register(r.Context(), schemas.Version{Subject: subject, Schema: text, References: references})
	return v.ID, err
}

// SameSchemas reports whether both clusters have the same schemas, also among the deleted.
func (r *Rig) SameSchemas() bool {
	const all = "/schemas?deleted=true"
	return reflect.DeepEqual(got(r.Ask(r.Source, "GET", all, nil)), got(r.Ask(r.Target, "GET", all, nil)))
}

// FillRegistry gives the source the topic t, and schemas with a reference, a deletion and a setting.
func (r *Rig) FillRegistry() {
	r.Create(r.Source, "t")
	got(r.Register(r.Source, "z", `{"type":"fixed","name":"F","size":1}`))
	got(r.Register(r.Source, "t-value", `["F"]`, schemas.Reference{Name: "F", Subject: "z", Version: 1}))
	got(r.Register(r.Source, "gone", `"int"`))
	got(r.Ask(r.Source, "DELETE", "/subjects/gone", nil))
	got(r.Ask(r.Source, "PUT", "/config/t-value", schemas.Config{Compatibility: "NONE"}))
}
