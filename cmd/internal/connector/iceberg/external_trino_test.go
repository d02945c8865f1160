//go:build external && trino && unix

package iceberg_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/docpage"
	"github.com/millrace/millrace/internal/testing/testlake"
)

func init() { scenarios = append(scenarios, namedScenario{"TrinoCatalog", trinoCatalog}) }

// trinoCatalog has Trino log in to the catalog, with the token and by OAuth.
func trinoCatalog(s *scenario) {
	s.startWithNumbers()
	s.sendNumber(1, noon)
	s.awaitCommit()

	uri := s.serveCatalog("--catalog-token-file", s.tokenFile())
	s.table.Catalog = &testlake.Catalog{URI: uri, Token: catalogToken, Table: topic}
	s.expectQuery(testlake.Trino, testlake.Query{}, s.wantRows)
	s.expectBrowsing(testlake.Trino)
}

// followRecipe serves the catalog, and gives Trino the manual's file for it.
func (s *scenario) followRecipe() {
	const page, manualsURI = "../../../../docs/tables.md", "http://127.0.0.1:8181/iceberg"
	source, err := os.ReadFile(page)
	must(s.t, err)

	blocks := docpage.Parse(page, source).Blocks
	index := slices.IndexFunc(blocks, func(b docpage.Block) bool { return b.Language == "properties" })
	if index < 0 || !strings.Contains(blocks[index].Text, manualsURI) {
		s.t.Fatalf("%s has no file for Trino with %s", page, manualsURI)
	}

	uri := s.serveCatalog()
	file := strings.ReplaceAll(blocks[index].Text, manualsURI, uri)
	s.table.Catalog = &testlake.Catalog{URI: uri, Table: topic, TrinoFile: file}
}

func (s *scenario) inTrino(statement string) (testlake.Result, error) {
	return testlake.Trino.TryRead(s.t, s.table, testlake.Query{SQL: statement})
}

func TestExternalTrinoReadsTheMetadataTables(t *testing.T) {
	t.Parallel()
	names := strings.Fields("properties history metadata_log_entries snapshots manifests all_manifests partitions files entries all_entries refs")
	l := newLake(t, nil)
	l.readers = nil

	for _, written := range []namedScenario{{"AvroTypes", avroTypes}, {"Evolution", evolution}} {
		t.Run(written.name, func(t *testing.T) {
			t.Parallel()
			s := l.newScenario(t)
			written.run(s)
			s.followRecipe()

			for _, name := range names {
				result, err := s.inTrino(fmt.Sprintf(`TABLE lake.millrace."%s$%s"`, topic, name))
				if err != nil || len(result.Rows) == 0 {
					t.Errorf("$%s has %d rows, and the error %v", name, len(result.Rows), err)
				}
			}

			const liveRows = `SELECT sum(data_file.record_count) AS n FROM lake.millrace."events$entries" WHERE status < 2`
			result, err := s.inTrino(liveRows)
			must(t, err)
			if got := result.Rows[0]["n"]; got != fmt.Sprint(len(s.wantRows)) {
				t.Errorf("the entries have %s rows, want %d", got, len(s.wantRows))
			}
		})
	}
}

// TestExternalTrinoCannotHarmATable gives Trino the right to write the directory, against the manual's advice.
func TestExternalTrinoCannotHarmATable(t *testing.T) {
	t.Parallel()
	l := newLake(t, nil)
	l.readers = []*testlake.Reader{testlake.Trino}
	s := l.newScenario(t)
	s.wantColumns["n"] = "long"
	s.startCopy("format: json", "columns: {n: long}", "snapshot_retention: 2h")
	s.compact()
	s.followRecipe()

	const table, readOnly = "lake.millrace.events", "Server does not support endpoint"
	refusals := []struct{ statement, reason string }{
		{"ALTER TABLE %s EXECUTE optimize", readOnly},
		{"ALTER TABLE %s EXECUTE optimize_manifests", readOnly},
		{"ALTER TABLE %s EXECUTE expire_snapshots", "GC is disabled"},
		{"ALTER TABLE %s EXECUTE remove_orphan_files(retention_threshold => '1h')", "shorter than the minimum"},
		{"ALTER TABLE %s ADD COLUMN more int", readOnly},
		{"ANALYZE %s", readOnly},
		{"INSERT INTO %[1]s SELECT * FROM %[1]s", readOnly},
		{"DELETE FROM %s WHERE n = 1", readOnly},
		{"TRUNCATE TABLE %s", readOnly},
		{"CREATE OR REPLACE TABLE %s AS SELECT 1 AS n", readOnly},
		{"DROP TABLE %s", readOnly},
	}
	for n, r := range refusals {
		// The connector commits this record while Trino works.
		s.sendNumber(n, noon)

		_, err := s.inTrino(fmt.Sprintf(r.statement, table))
		if !strings.Contains(fmt.Sprint(err), r.reason) {
			t.Errorf("%s has the error %v, want %q", r.statement, err, r.reason)
		}
	}

	// Trino takes only files that are a week old. A commit that was under way must not have such files.
	versions := s.ageFiles(8 * 24 * time.Hour)
	s.send(nil, nil)
	s.awaitCommit()

	// It must take no version file, but all that its refused writes have left, which expectTable would find.
	s.send(nil, nil)
	_, err := s.inTrino("ALTER TABLE " + table + " EXECUTE remove_orphan_files")
	must(t, err)

	for _, file := range versions {
		_, err := os.Stat(file)
		must(t, err)
	}
	s.send(nil, nil)
	s.expectSnapshots(s.expectTable().Snapshots[:3])
}

// ageFiles backdates all files of the table, and returns the paths of its version files.
func (s *scenario) ageFiles(age time.Duration) (versions []string) {
	then := time.Now().Add(-age)
	err := filepath.WalkDir(s.location, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if strings.HasSuffix(path, ".metadata.json") {
			versions = append(versions, path)
		}

		// The connector may have renamed its hidden file meanwhile.
		if err := os.Chtimes(path, then, then); !os.IsNotExist(err) {
			return err
		}
		return nil
	})
	must(s.t, err)
	return versions
}
