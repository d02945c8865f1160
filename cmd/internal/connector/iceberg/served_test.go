package iceberg

import (
	"bytes"
	"errors"
	"testing"

	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/iceberg/catalog"
)

func TestCatalogServesTheNewestVersionFile(t *testing.T) {
	r := newRig(t, 1)
	tables := CatalogTables([]connector.Declared{{Name: "lake", Connector: r.connector}, {Name: "of-another-type"}})
	if len(tables) != 1 {
		t.Fatalf("the catalog has %v, want only lake", tables)
	}
	served := tables["lake"].(*servedTable)
	served.store = r.store

	if _, err := served.Newest(t.Context()); !errors.Is(err, catalog.ErrNotCreated) {
		t.Fatalf("an empty location gives %v", err)
	}

	r.produce(0, 1)
	r.start()
	r.expect(1)
	r.stop()

	// A writer that is killed after its commit leaves such a hint.
	must(t, r.store.Put(t.Context(), "metadata/version-hint.text", []byte("1")))
	version, err := served.Newest(t.Context())
	must(t, err)
	if !bytes.Equal(version.Metadata, r.get(version.Path)) || !bytes.Contains(version.Metadata, []byte(`"total-records":"1"`)) {
		t.Errorf("got %s with %s, want the file that has the row", version.Path, version.Metadata)
	}

	must(t, r.store.Put(t.Context(), "metadata/v99.metadata.json", []byte("{")))
	_, err = served.Newest(t.Context())
	expectError(t, err, "the table is damaged")
}
