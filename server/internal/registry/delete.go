package registry

import (
	"fmt"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/replication/metadata"
)

// deleteSubject and deleteVersion take one of two steps: the soft deletion, or after it the permanent one.
// A dry run cannot have taken the first, so it may try the second alone, which checks all that both do.
func (c *call) deleteSubject() (any, error) {
	all, err := c.versions(c.subject, true)
	if err != nil {
		return nil, err
	}

	live, _ := c.versions(c.subject, false)
	permanent := c.flag("permanent")
	switch {
	case permanent && len(live) > 0 && !c.dryRun:
		return nil, schemas.Errorf(schemas.SubjectNotSoftDeleted, "subject %q must be soft-deleted before it is deleted permanently", c.subject)
	case permanent:
		return numbers(all), c.delete(permanent, all...)
	case len(live) == 0:
		return nil, schemas.Errorf(schemas.SubjectSoftDeleted, "subject %q is soft-deleted already", c.subject)
	}
	return numbers(live), c.delete(permanent, live...)
}

func (c *call) deleteVersion() (any, error) {
	permanent := c.flag("permanent")
	v, err := c.version(c.subject, c.item, permanent || !isLatest(c.item))
	switch {
	case err != nil:
		return nil, err
	case permanent && !v.Deleted && !c.dryRun:
		return nil, schemas.Errorf(schemas.VersionNotSoftDeleted, "version %d of subject %q must be soft-deleted before it is deleted permanently", v.Number, c.subject)
	case !permanent && v.Deleted:
		return nil, schemas.Errorf(schemas.VersionSoftDeleted, "version %d of subject %q is soft-deleted already", v.Number, c.subject)
	}
	return v.Number, c.delete(permanent, v)
}

// delete deletes versions. As in Confluent's registry, a subject's settings go only with the permanent
// deletion of its last version.
func (c *call) delete(permanent bool, versions ...metadata.SchemaVersion) error {
	if err := c.checkWritable(); err != nil {
		return err
	}

	cmd := c.state.Alter(c.subject)
	cmd.Delete = numbers(versions)
	cmd.Permanent = permanent
	if permanent && len(versions) == len(c.state.Subject(c.subject).Versions) {
		cmd.Settings = nil
	}
	return c.commitDeletion(cmd)
}

func (c *call) commitDeletion(cmd *metadata.AlterSchemas) error {
	_, err := c.commit(cmd, fmt.Sprint("versions=", cmd.Delete), fmt.Sprint("permanent=", cmd.Permanent))
	return err
}
