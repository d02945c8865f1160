package table

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/archive/store"
)

// atGoogle gives a store the names of a bucket of Google Cloud Storage.
type atGoogle struct{ store.Store }

func (atGoogle) String() string     { return "s3://lake/orders" }
func (atGoogle) ForReaders() string { return "gs://lake/orders" }

func TestATableAtGoogleKeepsTheSchemeOfItsPaths(t *testing.T) {
	const current, released = "gs://lake/orders", "s3://lake/orders"

	for _, location := range []string{current, released} {
		r := newRig(t)
		options := r.options()
		options.Store = atGoogle{r.store}
		_, err := Create(r.ctx, options, firstSchema, Position{Topic: "orders", TopicID: "id"})
		must(t, err)
		r.put(versionName(1), strings.Replace(r.get(versionName(1)), current, location, 1))

		table, err := Open(r.ctx, options)
		must(t, err)
		r.appendRows(table, filesToMerge)
		must(t, r.keepUp(table))

		if table.ForReaders() != location || !strings.HasPrefix(table.manifests[0].Path, location+"/") {
			t.Errorf("the table at %s has %s, want both at %s", table.ForReaders(), table.manifests[0].Path, location)
		}
	}
}
