package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/cmd/internal/connector"
	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
)

// Backfill implements [connector.Backfiller].
func (s *source) Backfill(ctx context.Context, env *connector.Env, tables []string) (requested []string, err error) {
	names, err := s.listedTables(tables)
	if err != nil {
		return nil, err
	}

	conns, err := s.connect(ctx, env)
	if err != nil {
		return nil, err
	}
	defer conns.close()

	found, err := s.checkPosition(ctx, env, conns)
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		_, isKnown := found.tables[name]
		if !isKnown || !found.position.hasSlot() {
			return nil, fmt.Errorf("%s is not captured yet; run the connector with this file, which begins with a snapshot", name)
		}
		requested = append(requested, name.String())
	}

	request := signal{Token: found.position.Token, Backfill: names}
	if err := conns.db.Emit(ctx, request.message()); err != nil {
		return nil, err
	}
	return requested, nil
}

// listedTables returns the file's tables that a command names, or all if it names none.
func (c config) listedTables(texts []string) (names []pgdb.Name, err error) {
	if len(c.tables) == 0 {
		return nil, errors.New("it has no tables, and the messages of an outbox cannot be read again")
	}
	if len(texts) == 0 {
		return c.tables, nil
	}

	for _, text := range texts {
		name, err := pgdb.ParseName(text)
		if err != nil {
			return nil, fmt.Errorf("the table %.150q %w", text, err)
		}
		if !slices.Contains(c.tables, name) {
			return nil, fmt.Errorf("%s is not among its tables, which are %.500s", name, fmt.Sprint(c.tables))
		}

		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}

// cleanDatabase drops the slot and the publication.
func (s *source) cleanDatabase(ctx context.Context, env *connector.Env) (deleted []string, err error) {
	conns, err := s.connect(ctx, env)
	if err != nil {
		return nil, err
	}
	defer conns.close()

	found, u, err := s.inspect(ctx, conns)
	if err != nil {
		return nil, err
	}
	if !found.position.exists() {
		// This cluster has created nothing, so whatever has the name is somebody else's.
		return nil, nil
	}
	if err := checkSameDatabase(found.position, u); err != nil {
		return nil, err
	}

	if u.slot.Exists && u.slot.Database == u.database {
		if err := s.dropSlot(ctx, conns.db, found.position, u.slot); err != nil {
			return nil, err
		}
		deleted = append(deleted, "slot "+s.slot())
	}

	switch {
	case u.publication.OID == 0:
		return deleted, nil
	case !u.publication.IsOwned:
		env.Advise(askOwner("the publication stays, since another role owns it", u.publication.Drop()).Error())
		return deleted, nil
	}

	if err := conns.db.Run(ctx, u.publication.Drop()); err != nil {
		return deleted, err
	}
	return append(deleted, "publication "+s.slot()), nil
}

func (s *source) dropSlot(ctx context.Context, db *pgdb.DB, p position, slot pgdb.Slot) error {
	if slot.Holder != 0 && slot.Confirmed > p.LSN {
		return fmt.Errorf("process %d reads the slot %s beyond this cluster's position, so it may be another cluster's; stop that process first", slot.Holder, s.slot())
	}

	// The server may not have noticed yet that the last copy is gone.
	if err := db.ReleaseSlot(ctx, s.slot()); err != nil {
		return err
	}
	return db.DropSlot(ctx, s.slot())
}
