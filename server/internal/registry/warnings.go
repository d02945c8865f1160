package registry

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/internal/schema/schemaformat"
	"github.com/millrace/millrace/replication/metadata"
)

// warnings names the fields whose meaning a candidate changes. Like compare, it looks at the latest version, or
// under a transitive level at all. Unlike compare, it also does so under the level NONE.
func (c *call) warnings(s *candidate, versions []metadata.SchemaVersion) (warnings []string, err error) {
	if s.Parsed == nil || s.Type() != schemas.Avro {
		return nil, nil
	}
	transitive := strings.HasSuffix(c.setting(schemas.Compatibility), "_TRANSITIVE")

	for _, v := range slices.Backward(versions) {
		err = c.work(func() error {
			warnings = c.warningsAbout(s.Parsed, v)
			return c.ctx.Err()
		})
		if err != nil || len(warnings) > 0 || !transitive {
			break
		}
	}
	return warnings, err
}

// warningsAbout returns a sentence for each field that means something else in a schema than in a version.
func (c *call) warningsAbout(schema *schemaformat.Schema, v metadata.SchemaVersion) (warnings []string) {
	old, err := c.parsed(c.state, v.ID)
	if err != nil {
		// An import has kept a text that does not parse. That must not prevent a next version under NONE.
		return nil
	}

	for _, change := range schemaformat.ChangedMeanings(old, schema) {
		warnings = append(warnings, fmt.Sprintf("%s. Avro does not convert the values, so consumers of version %d "+
			"and of the new schema can misread each other's records; add a new field instead", change, v.Number))
	}
	return warnings
}

// logWarnings tells the operator of the warnings for a new version, since a serializer that registers shows none.
func (c *call) logWarnings(s *candidate, warnings []string) {
	if len(warnings) == 0 || c.dryRun {
		return
	}
	c.deps.Logger.Warn("a new version of a schema changes the meaning of a field",
		"subject", c.subject, "version", s.Version.Version, "fields", len(warnings), "reason", warnings[0])
}
