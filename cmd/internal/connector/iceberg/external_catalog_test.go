//go:build external && unix

package iceberg_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/testing/testlake"
	"github.com/millrace/millrace/server/security"
)

// throughCatalog reads by the catalog of a second instance, which has started after the table's writer.
func throughCatalog(s *scenario) {
	s.startWithNumbers()
	s.awaitCommit()
	s.table.Catalog = s.startCatalog()
	s.expectTable()

	for n := range 2 {
		s.sendNumber(n, noon)
		s.awaitCommit()
	}
	s.expectSnapshots(s.expectTable().Snapshots[:1])

	readers := slices.Clone(s.readers)
	if isLong() {
		readers = append(readers, testlake.Java)
	}
	for _, reader := range readers {
		s.expectBrowsing(reader)
	}
}

// startCatalog starts an instance that serves the catalog with TLS and a token.
func (s *scenario) startCatalog() *testlake.Catalog {
	// Clients differ in which of these characters they escape.
	const token = "a+token/with~odd.characters=="
	tokenFile := filepath.Join(s.t.TempDir(), "token")
	must(s.t, os.WriteFile(tokenFile, []byte(token+"\n"), 0o600))

	hosts, err := security.Plan([]string{"127.0.0.1"}, security.Layout{})
	must(s.t, err)
	dir := security.Dir(s.t.TempDir())
	must(s.t, dir.Init(hosts...))

	s.flags = []string{
		"--catalog-addr", "127.0.0.1:0",
		"--catalog-token-file", tokenFile,
		"--catalog-tls-cert", filepath.Join(dir.Node(1), "node.crt"),
		"--catalog-tls-key", filepath.Join(dir.Node(1), "node.key"),
	}
	instance := s.startCopy("format: json", "columns: {n: long}")

	uri := regexp.MustCompile(`https://127\.0\.0\.1:\d+/iceberg`).FindString(instance.log())
	if uri == "" {
		s.t.Fatal("the log lacks the catalog's URI")
	}
	return &testlake.Catalog{URI: uri, CAFile: dir.CAFile(), Token: token, Table: topic}
}

// expectBrowsing requires that a reader logs in by OAuth with the right secret only, finds the table, and
// cannot drop it.
func (s *scenario) expectBrowsing(reader *testlake.Reader) {
	table := s.table
	table.Catalog = new(*s.table.Catalog)
	table.Catalog.Exchange = true

	got, err := reader.Browse(s.t, table)
	isRefused := regexp.MustCompile("read-only|does not support").MatchString(got.Refusal)
	if err != nil || !isRefused || !slices.Equal(got.Tables, []string{"millrace." + topic}) || got.Rows != len(s.wantRows) {
		s.t.Errorf("%s finds %+v, with the error %v", reader.Name, got, err)
	}

	table.Catalog.Token = "wrong"
	_, err = reader.Browse(s.t, table)
	if err == nil || !strings.Contains(err.Error(), "invalid_client") {
		s.t.Errorf("with a wrong secret, %s has the error %v", reader.Name, err)
	}
}
