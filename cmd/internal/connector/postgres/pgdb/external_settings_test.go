//go:build external && unix

package pgdb

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/millrace/millrace/internal/testing/testpostgres"
)

func TestExternalSettingsOutlastAProxyThatDropsThem(t *testing.T) {
	server := testpostgres.Start(t)
	config, err := Login{URL: server.URL("postgres")}.config()
	if err != nil {
		t.Fatal(err)
	}
	clear(config.RuntimeParams)

	conn, err := pgx.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	db := &DB{conn: conn}
	defer db.Close()

	got, err := queryValue[string](t.Context(), db, "SELECT concat(interval '1 day', ' ', current_setting('statement_timeout'))")
	if got != "P1D 10s" {
		t.Errorf("got %q, %v", got, err)
	}
}
