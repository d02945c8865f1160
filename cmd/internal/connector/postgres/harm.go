package postgres

import (
	"context"

	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
)

// protectDatabase keeps the publication from failing the application's updates.
func (s *source) protectDatabase(ctx context.Context, env *connector.Env) error {
	db, err := s.connectDatabase(ctx, env)
	if err != nil {
		return err
	}
	defer db.Close()

	_, err = s.unpublishHarmed(ctx, env, db)
	return err
}

// unpublishHarmed takes the tables whose updates fail out of the publication, and returns the catalog as it
// is then. Any copy may do that at any time: their next membership shows the gap.
func (s *source) unpublishHarmed(ctx context.Context, env *connector.Env, db *pgdb.DB) (catalog, error) {
	found, err := s.readCatalog(ctx, db)
	if err != nil {
		return catalog{}, err
	}

	harmed := found.harmed()
	if len(harmed) == 0 || !found.publication.IsOwned {
		return found, nil
	}

	if err := unpublish(ctx, env, db, found.publication, harmed); err != nil {
		return catalog{}, err
	}
	return s.readCatalog(ctx, db)
}

// unpublish takes tables out of the publication. One that is locked or out of reach stays until a later call.
func unpublish(ctx context.Context, env *connector.Env, db *pgdb.DB, p pgdb.Publication, tables []pgdb.Name) error {
	for _, name := range tables {
		err := db.Run(ctx, p.Remove(name))
		if pgdb.IsLocked(err) || pgdb.IsDenied(err) {
			continue
		}
		if pgdb.IsMissingTable(err) || pgdb.IsMissingObject(err, name.Table) {
			// A migration or another copy was quicker.
			continue
		}
		if err != nil {
			return err
		}
		env.Log.Info("a table was taken out of the publication", "table", name.String())
	}
	return nil
}
