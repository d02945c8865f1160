package registry

import (
	"fmt"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/replication/metadata"
)

func (c *call) deleteSubject() (any, error) {
	all, err := c.versions(c.subject, true)
	live, _ := c.versions(c.subject, false)
	switch permanent := c.flag("permanent"); {
	case err != nil:
		return nil, err
	case permanent && len(live) > 0:
		return nil, schemas.Errorf(schemas.SubjectNotSoftDeleted, "subject %q must be soft-deleted before it is deleted permanently", c.subject)
	case permanent:
		return numbers(all), c.delete(all...)
	case len(live) == 0:
		return nil, schemas.Errorf(schemas.SubjectSoftDeleted, "subject %q is soft-deleted already", c.subject)
	}
	return numbers(live), c.delete(live...)
}

func (c *call) deleteVersion() (any, error) {
	permanent := c.flag("permanent")
	v, err := c.version(c.subject, c.item, permanent || !isLatest(c.item))
	switch {
	case err != nil:
		return nil, err
	case permanent && !v.Deleted:
		return nil, schemas.Errorf(schemas.VersionNotSoftDeleted, "version %d of subject %q must be soft-deleted before it is deleted permanently", v.Number, c.subject)
	case !permanent && v.Deleted:
		return nil, schemas.Errorf(schemas.VersionSoftDeleted, "version %d of subject %q is soft-deleted already", v.Number, c.subject)
	}
	return v.Number, c.delete(v)
}

// delete takes the next step for versions that are all live, or all soft-deleted. As in Confluent's
// registry, a subject's settings go with its last live version.
func (c *call) delete(versions ...metadata.SchemaVersion) error {
	if err := c.checkWritable(); err != nil {
		return err
	}
	cmd := c.state.Alter(c.subject)
	cmd.Delete, cmd.Permanent = numbers(versions), versions[0].Deleted
	if live, _ := c.versions(c.subject, false); !cmd.Permanent && len(live) == len(versions) {
		cmd.Settings = nil
	}
	return c.commitDeletion(cmd)
}

func (c *call) commitDeletion(cmd *metadata.AlterSchemas) error {
	_, err := c.commit(cmd, fmt.Sprint("versions=", cmd.Delete), fmt.Sprint("permanent=", cmd.Permanent))
	return err
}
