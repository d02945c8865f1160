package main

import (
	"testing"

	"github.com/millrace/millrace/client/examples/internal/example"
	"github.com/millrace/millrace/client/examples/internal/exampletest"
)

func TestAudit(t *testing.T) {
	cluster, _ := exampletest.Run(t, run, `Five changes are recorded, one of them twice:
  a1/1  signup   created for one@example.com
  a1/2  admin    role set to editor
  a1/3  admin    role set to viewer
  a2/1  signup   created for two@example.com
  a2/2  support  email set to second@example.com

The owner of a2 asks to be forgotten:
  a1/1  signup   created for one@example.com
  a1/2  admin    role set to editor
  a1/3  admin    role set to viewer
  a2/3  privacy  earlier entries erased
`)
	var erased string
	for _, r := range cluster.Read(example.Name("audit"), 9) {
		if r.Value == nil {
			erased += " " + string(r.Key)
		}
	}
	if erased != " a2/1 a2/2" {
		t.Errorf("tombstones for%s", erased)
	}
}
