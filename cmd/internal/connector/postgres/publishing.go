package postgres

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/cmd/internal/connector/postgres/pgdb"
)

// catalog is what the database says about the listed tables, and about their publication.
type catalog struct {
	server      pgdb.Server
	tables      []pgdb.Table
	publication pgdb.Publication
}

// membership returns a number that stays the same for as long as all changes of a table are published. It
// is 0 if they are not.
func (c catalog) membership(t pgdb.Table) uint32 {
	if !c.publication.HasOptions {
		return 0
	}
	return c.publication.Members[t.OID].OID
}

// optionsVersion changes with each ALTER of the publication's options. It is 0 if it says nothing, since the
// connector alters them itself.
func (c catalog) optionsVersion() uint32 {
	if c.server.MayMissAddedTable() {
		return 0
	}
	return c.publication.Version
}

// problems returns why the tables cannot be streamed.
func (c catalog) problems() (problems []error) {
	for _, t := range c.tables {
		if err := c.checkPublishable(t); err != nil {
			problems = append(problems, err)
		}
	}

	// The statements for the publication are shown only if they can do no harm.
	if len(problems) == 0 {
		if err := c.checkMayPublish(); err != nil {
			problems = append(problems, err)
		}
	}
	return problems
}

// checkPublishable says why not all changes of a table can be published.
func (c catalog) checkPublishable(t pgdb.Table) error {
	remove := c.publication.Remove(t.Name)

	err := checkTable(c.server, t)
	switch {
	case err != nil && c.isHarmed(t):
		return fmt.Errorf("%w; until then its updates and deletes fail, unless you run: %s", err, remove)
	case err != nil:
		return err
	case c.publication.Members[t.OID].IsFiltered:
		// Somebody may have meant to keep that data in the database, so this is never repaired unasked.
		return fmt.Errorf("the publication has a column list or row filter for %s, and the connector sends only whole tables; "+
			"remove it from tables, or to send all but its exclude_columns, run: %s", t.Name, remove)
	}
	return nil
}

// isHarmed reports whether the publication makes the application's updates of a table fail.
func (c catalog) isHarmed(t pgdb.Table) bool {
	_, isMember := c.publication.Members[t.OID]
	return isMember && breaksUpdates(c.server, t)
}

// checkMayPublish fails if the publication needs a change that the user may not make.
func (c catalog) checkMayPublish() error {
	p := c.publication
	if p.IsForAll {
		return askOwner("the publication "+p.Name+" is FOR ALL TABLES, which makes the updates of tables without a key fail", p.Drop())
	}

	statements := slices.Concat(c.repairs(), c.additions())
	isAllowed := p.IsOwned
	if p.OID == 0 {
		statements = slices.Insert(statements, 0, p.Create())
		isAllowed = c.server.MayCreate
	}

	for _, t := range c.tables {
		if c.membership(t) == 0 && !t.IsOwned {
			isAllowed = false
		}
	}
	if len(statements) == 0 || isAllowed {
		return nil
	}

	problem := "the user may not publish the tables"
	if p.IsOwned {
		problem += ", which takes a role that owns them and is a member of " + pgdb.Quote(c.server.User)
	}
	return askOwner(problem, statements...)
}

// repairs returns the statements that precede the additions, if somebody has altered the options.
func (c catalog) repairs() (statements []string) {
	p := c.publication
	if p.OID == 0 || p.HasOptions || len(c.tables) == 0 {
		return nil
	}

	for _, t := range c.tables {
		if _, isMember := p.Members[t.OID]; isMember {
			// It was published in part. Its new membership shows that, whoever runs these statements.
			statements = append(statements, p.Remove(t.Name))
		}
	}
	return append(statements, p.SetOptions(c.server))
}

// additions returns a statement for each listed table of which not all changes are published. With one table
// locked at a time, no deadlock can abort a migration.
func (c catalog) additions() (statements []string) {
	for _, t := range c.tables {
		if c.membership(t) == 0 {
			statements = append(statements, c.publication.Add(t.Name))
		}
	}
	return statements
}

// harmed returns the tables that must leave the publication at once.
func (c catalog) harmed() (names []pgdb.Name) {
	for _, t := range c.tables {
		if c.isHarmed(t) {
			names = append(names, t.Name)
		}
	}
	return names
}

// unlisted returns the members of the publication that the file does not name.
func (c catalog) unlisted() (names []pgdb.Name) {
	others := maps.Clone(c.publication.Members)
	for _, t := range c.tables {
		delete(others, t.OID)
	}

	for _, oid := range slices.Sorted(maps.Keys(others)) {
		names = append(names, others[oid].Name)
	}
	return names
}
