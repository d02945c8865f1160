package live

import (
	"context"
	"fmt"
	"net/http"

	"github.com/millrace/millrace/cmd/internal/system/declared"
	"github.com/millrace/millrace/cmd/internal/system/plan"
	"github.com/millrace/millrace/cmd/internal/yamlfile"
	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
)

// readSubjects reads the declared subjects, and looks each schema up. The registry compares them, since
// it knows which differences of spelling count.
func (c *Cluster) readSubjects(ctx context.Context, state *plan.State, want []declared.Schema) error {
	state.Subjects = map[string]plan.Subject{}

	for _, s := range want {
		if err := c.readDeclared(ctx, state.Subjects, s); err != nil {
			return yamlfile.Fault{At: s.At, Err: fmt.Errorf("schema %s: %w", s.Name, err)}
		}
	}
	return nil
}

// readDeclared adds to subjects what a plan needs to know about one declaration.
func (c *Cluster) readDeclared(ctx context.Context, subjects map[string]plan.Subject, s declared.Schema) (err error) {
	subject, isRead := subjects[s.Name]
	if !isRead {
		subject, err = c.readSubject(ctx, s.Name)
		if err != nil {
			return err
		}
		subject.Declared = map[int32]int32{}
	}

	switch {
	case subject.Latest.Version == 0:
		// The subject does not exist.
	case s.Absent:
		subject.IDs, subject.ReferencedBy, err = c.readReferrers(ctx, s.Name)
	case s.Text != "":
		subject.Declared[s.Number], err = c.lookUp(ctx, s, subject.Latest, subjects)
	}

	subjects[s.Name] = subject
	return err
}

// readSubject reads a subject's latest version and its settings.
func (c *Cluster) readSubject(ctx context.Context, name string) (subject plan.Subject, err error) {
	subject.Latest, err = c.latest(ctx, name)
	if err != nil && !isMissing(err) {
		return subject, err
	}

	config, own, err := c.Registry.ReadConfig(ctx, name)
	if err != nil {
		return subject, err
	}

	subject.Compatibility = own[schemas.Compatibility]
	subject.OtherSettings = config.Unsupported()
	for _, key := range []string{schemas.Policy, schemas.Normalize} {
		if own[key] != "" {
			subject.OtherSettings = append(subject.OtherSettings, key)
		}
	}
	if subject.Compatibility == "" {
		subject.InheritedLevel = config.Level
	}
	return subject, nil
}

func (c *Cluster) latest(ctx context.Context, subject string) (schemas.Version, error) {
	v, err := c.Registry.Version(ctx, subject, schemas.Latest)
	if err != nil || v.Subject == subject {
		return v, err
	}

	// For a subject that it lacks, Confluent's registry responds with that of another context. It does
	// not do so for the list of versions.
	if _, err := c.versionNumbers(ctx, subject); err != nil {
		return schemas.Version{}, err
	}
	return v, nil
}

// versionNumbers lists the versions that are not deleted.
func (c *Cluster) versionNumbers(ctx context.Context, subject string) ([]int32, error) {
	return schemaclient.Get[[]int32](ctx, c.Registry, schemaclient.Path("subjects", subject, "versions"))
}

// isMissing reports whether a registry lacks what was asked for. A bare 404 is from a wrong URL instead.
func isMissing(err error) bool {
	return schemas.Has(err, schemas.SubjectNotFound, schemas.VersionNotFound, schemas.SchemaNotFound, schemas.NoSubjectConfig)
}

// lookUp returns the number of the version that equals a declared schema, or 0. latest is its subject's.
func (c *Cluster) lookUp(ctx context.Context, s declared.Schema, latest schemas.Version, subjects map[string]plan.Subject) (int32, error) {
	v, awaited := plan.Resolve(s, subjects)
	if len(awaited) > 0 {
		return 0, nil
	}

	found, err := c.find(ctx, v, latest)
	if isMissing(err) {
		return 0, nil
	}
	return found.Version, err
}

// find returns the version that a registration of a schema would respond with, in a subject with this
// latest version.
func (c *Cluster) find(ctx context.Context, v, latest schemas.Version) (schemas.Version, error) {
	found, err := c.Registry.LookUp(ctx, v)
	if isMissing(err) && latest.HasRulesOrMetadata() {
		// Confluent's registry gives a schema those of the latest, in its older releases only to register it.
		inherited := schemas.Version{SchemaType: v.SchemaType, References: v.References, Schema: v.Schema, Metadata: latest.Metadata, RuleSet: latest.RuleSet}
		found, err = schemaclient.Call[schemas.Version](ctx, c.Registry, http.MethodPost, schemaclient.Path("subjects", v.Subject), inherited)
	}

	if err == nil && found.Subject != latest.Subject {
		return schemas.Version{}, schemas.Errorf(schemas.SchemaNotFound, "the schema is only in subject %q, of another context", found.Subject)
	}
	return found, err
}

// readReferrers returns the ids of a subject's versions, and those of the schemas that refer to one.
func (c *Cluster) readReferrers(ctx context.Context, subject string) (ids, referrers []int32, _ error) {
	numbers, err := c.versionNumbers(ctx, subject)
	if err != nil && !isMissing(err) {
		return nil, nil, err
	}

	for _, number := range numbers {
		v, err := c.Registry.Version(ctx, subject, number)
		if err != nil && !isMissing(err) {
			return nil, nil, err
		}
		ids = append(ids, v.ID)

		found, err := schemaclient.Get[[]int32](ctx, c.Registry, schemaclient.Path("subjects", subject, "versions", number, "referencedby"))
		if err != nil && !isMissing(err) && !lacksRoute(err) {
			return nil, nil, err
		}
		referrers = append(referrers, found...)
	}
	return ids, referrers, nil
}

// readAllSubjects reads the selected subjects, and all versions that they refer to.
func (c *Cluster) readAllSubjects(ctx context.Context, selects func(string) bool) (map[string]plan.Subject, error) {
	names, err := schemaclient.Get[[]string](ctx, c.Registry, "/subjects")
	if err != nil {
		return nil, fmt.Errorf("list the subjects: %w", err)
	}

	subjects := map[string]plan.Subject{}
	for _, name := range names {
		if !selects(name) {
			continue
		}
		if err := c.addSubject(ctx, subjects, name); err != nil {
			return nil, err
		}
	}
	return subjects, nil
}

// addSubject reads a subject with what it refers to, unless subjects has it or it is deleted.
func (c *Cluster) addSubject(ctx context.Context, subjects map[string]plan.Subject, name string) error {
	if _, isRead := subjects[name]; isRead {
		return nil
	}

	subject, err := c.readSubject(ctx, name)
	if err != nil {
		return fmt.Errorf("read subject %s: %w", name, err)
	}
	if subject.Latest.Version == 0 {
		return nil
	}

	subject.Older = map[int32]schemas.Version{}
	subjects[name] = subject
	return c.addReferenced(ctx, subjects, subject.Latest)
}

// addReferenced reads the versions that a schema refers to, directly or not, unless they are deleted.
func (c *Cluster) addReferenced(ctx context.Context, subjects map[string]plan.Subject, referrer schemas.Version) error {
	for _, r := range referrer.References {
		if err := c.addSubject(ctx, subjects, r.Subject); err != nil {
			return err
		}

		subject, exists := subjects[r.Subject]
		if !exists || subject.Has(r.Version) {
			continue
		}

		older, err := c.Registry.Version(ctx, r.Subject, r.Version)
		if isMissing(err) || older.Deleted {
			continue
		}
		if err != nil {
			return fmt.Errorf("read version %d of subject %s: %w", r.Version, r.Subject, err)
		}

		subject.Older[r.Version] = older
		if err := c.addReferenced(ctx, subjects, older); err != nil {
			return err
		}
	}
	return nil
}
