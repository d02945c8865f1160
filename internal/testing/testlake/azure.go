package testlake

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/millrace/millrace/internal/testing/testazure"
)

// ReadFromAzure returns what DuckDB and PyIceberg find at an abfss:// location on a server, by their names.
func ReadFromAzure(t testing.TB, server *testazure.Server, location string) map[string]Result {
	t.Helper()
	python, err := pythonCommand([]string{"azure.txt", "readers.txt"}, "from_azure.py", location, server.ConnectionString())
	if err != nil {
		t.Fatal(err)
	}

	var log bytes.Buffer
	python.Stderr = &log
	out, err := python.Output()
	if err != nil {
		t.Fatalf("read %s: %v\n%s", location, err, &log)
	}

	var results map[string]Result
	if err := json.Unmarshal(out, &results); err != nil {
		t.Fatal(err)
	}
	return results
}
