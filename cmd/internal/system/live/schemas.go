package live

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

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
		subject, err := c.readSubject(ctx, s.Name)
		if err == nil && s.Text != "" && subject.Latest.Version > 0 {
			subject.Declared, err = c.lookUp(ctx, s, state.Subjects)
		}
		if err != nil {
			return yamlfile.Fault{At: s.At, Err: fmt.Errorf("schema %s: %w", s.Name, err)}
		}
		state.Subjects[s.Name] = subject
	}
	return nil
}

func (c *Cluster) readSubject(ctx context.Context, name string) (subject plan.Subject, err error) {
	subject.Latest, err = c.Registry.Version(ctx, name, schemas.Latest)
	if err != nil && !isMissing(err) {
		return subject, err
	}

	config, err := schemaclient.Get[schemas.Config](ctx, c.Registry, schemaclient.Path("config", name))
	if err != nil && !isMissing(err) {
		return subject, err
	}

	own, err := c.ownSettings(ctx, name, config)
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

// ownSettings returns what is set on a subject itself. Once it has any setting, our registry fills its
// config up with the global ones, and only a dump tells them apart.
func (c *Cluster) ownSettings(ctx context.Context, subject string, config schemas.Config) (schemas.Settings, error) {
	if config.Policy == "" && config.Normalize == nil {
		// The level is the only setting that the subject can have.
		return config.Supported(), nil
	}

	dump, err := schemaclient.Get[schemas.Dump](ctx, c.Registry, schemas.DumpPath+"?brief=true&subjectPrefix="+url.QueryEscape(subject))
	if lacksRoute(err) {
		return config.Supported(), nil
	}
	return dump.Settings[subject], err
}

// isMissing reports whether a registry lacks what was asked for. A bare 404 is from a wrong URL instead.
func isMissing(err error) bool {
	return schemas.Has(err, schemas.SubjectNotFound, schemas.VersionNotFound, schemas.SchemaNotFound, schemas.NoSubjectConfig)
}

// lookUp returns the number of the version that equals a declared schema, or 0.
func (c *Cluster) lookUp(ctx context.Context, s declared.Schema, subjects map[string]plan.Subject) (int32, error) {
	v, complete := plan.Resolve(s, subjects)
	if !complete {
		return 0, nil
	}

	found, err := c.Registry.LookUp(ctx, v)
	if isMissing(err) {
		return 0, nil
	}
	return found.Version, err
}

// readAllSubjects reads the selected subjects, and those that they refer to.
func (c *Cluster) readAllSubjects(ctx context.Context, state *plan.State, selects func(string) bool) error {
	names, err := schemaclient.Get[[]string](ctx, c.Registry, "/subjects")
	if err != nil {
		return fmt.Errorf("list the subjects: %w", err)
	}
	names = slices.DeleteFunc(names, func(name string) bool { return !selects(name) })

	state.Subjects = map[string]plan.Subject{}
	for i := 0; i < len(names); i++ {
		if _, done := state.Subjects[names[i]]; done {
			continue
		}

		subject, err := c.readSubject(ctx, names[i])
		if err != nil {
			return fmt.Errorf("read subject %s: %w", names[i], err)
		}
		if subject.Latest.Version == 0 {
			// It was deleted after the list was made.
			continue
		}

		state.Subjects[names[i]] = subject
		for _, r := range subject.Latest.References {
			names = append(names, r.Subject)
		}
	}
	return nil
}

func (c *Cluster) validateSubject(ctx context.Context, op plan.UpdateSubject) error {
	if op.Level != nil {
		err := c.Registry.DryRun().SetLevel(ctx, op.Subject, op.Level.Value)
		if err != nil && !lacksRoute(err) {
			return err
		}
	}
	if op.Schema == nil || op.AwaitsReference {
		return nil
	}

	_, err := c.Registry.DryRun().Register(ctx, *op.Schema)
	if lacksRoute(err) {
		_, err = c.Registry.CheckCompatible(ctx, *op.Schema)
		if schemas.Has(err, schemas.SubjectNotFound) {
			return nil
		}
	}

	if op.Level != nil && schemas.Has(err, schemas.Incompatible) {
		// The registry has judged by the level that the change replaces.
		return nil
	}
	return err
}

// lacksRoute reports whether an error is that of another registry than ours, or of an earlier release.
func lacksRoute(err error) bool {
	rejected, ok := errors.AsType[*schemas.Error](err)
	noRoute := ok && (rejected.Code == http.StatusNotFound || rejected.Code == http.StatusMethodNotAllowed)
	return noRoute || errors.Is(err, schemaclient.ErrNoDryRun)
}

// updateSubject makes the change. registered has the versions that earlier changes have made, by subject.
func (c *Cluster) updateSubject(ctx context.Context, op plan.UpdateSubject, registered map[string]int32) error {
	if op.Level != nil {
		if err := c.Registry.SetLevel(ctx, op.Subject, op.Level.Value); err != nil {
			return err
		}
	}
	if op.Schema == nil {
		return nil
	}

	err := c.register(ctx, *op.Schema, registered)
	if err != nil && op.Level != nil {
		// The level was meant for this schema, so a rejection leaves the subject as it was, and so does Ctrl-C.
		return errors.Join(err, c.Registry.SetLevel(context.WithoutCancel(ctx), op.Subject, op.LevelBefore))
	}
	return err
}

func (c *Cluster) register(ctx context.Context, v schemas.Version, registered map[string]int32) error {
	v.References = slices.Clone(v.References)
	for i, r := range v.References {
		if r.Version == 0 {
			v.References[i].Version = registered[r.Subject]
		}
	}

	stored, err := c.Registry.Register(ctx, v)
	if err == nil && stored.Version == 0 {
		// Older registries respond with only the id.
		stored, err = c.Registry.LookUp(ctx, v)
	}
	registered[v.Subject] = stored.Version
	return err
}

func (c *Cluster) validateSubjectDeletion(ctx context.Context, op plan.DeleteSubject) error {
	err := deleteSubject(ctx, c.Registry.DryRun(), op.Subject)
	if lacksRoute(err) || op.AwaitsReferrer && schemas.Has(err, schemas.ReferenceExists) {
		return nil
	}
	return err
}

func deleteSubject(ctx context.Context, registry schemaclient.Client, subject string) error {
	_, err := schemaclient.Call[any](ctx, registry, http.MethodDelete, schemaclient.Path("subjects", subject), nil)
	if schemas.Has(err, schemas.SubjectSoftDeleted, schemas.SubjectNotFound) {
		return nil
	}
	return err
}
