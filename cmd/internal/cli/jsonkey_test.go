package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

func TestAKeyWithAJSONSchemaHasOneSpelling(t *testing.T) {
	b := startOwnBroker(t, t.TempDir())
	schema := filepath.Join(t.TempDir(), "key.json")
	check(t, os.WriteFile(schema, []byte(`{"$schema":"http://json-schema.org/draft-07/schema#","type":["object","string"]}`), 0o600))
	b.want("", "topic create users --keyed -p 4", app.ExitOK)
	b.want("", "schema register users-key "+schema, app.ExitOK)

	b.want("first\n", `produce users --key-schema 1 --expect -1 -k {"id":1,"name":"Zoë"}`, app.ExitOK)
	b.want("second\n", `produce users --key-schema 1 --expect -1 -k {"name":"Zo\u00eb","id":1.0}`, app.ExitConflict)
	b.want("", `get users {"name":"Zo\u00EB","id":1e0} --key-schema 1`, app.ExitOK, "first")

	b.want("bare\n", `produce users --key-schema 1 -k a&b`, app.ExitOK)
	b.want("", `get users "a&b" --key-schema 1`, app.ExitOK, "bare")

	// Another writer has stored a key in its own spelling.
	b.want(`{"key":"\u0000\u0000\u0000\u0000\u0001\"\\u00e9\"","value":"foreign"}`+"\n", "produce users -f json", app.ExitOK)
	b.want("", `get users "\u00e9" --key-schema 1`, app.ExitOK, "foreign", "stored as it is typed")
}

func TestGetPointsToTheSearchThatFindsAnotherSpelling(t *testing.T) {
	t.Parallel()
	b := startOwnBroker(t, t.TempDir())
	b.want("", "topic create users --keyed -p 4", app.ExitOK)
	b.want(`{"key":"{\"id\": 3}","value":"carol"}`+"\n", "produce users -f json", app.ExitOK)

	b.want("", `get users {"id":3}`, app.ExitError, `millrace search users --key '{"id":3}' --since all`)
	b.want("", `search users --key {"id":3} --since all`, app.ExitOK, `{"id": 3}`, "carol")
}
