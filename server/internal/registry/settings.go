package registry

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/protocol/schemas"
)

func (c *call) own() schemas.Settings { return c.state.Subject(c.subject).Settings }

// setting returns the value in force for the request's subject.
func (c *call) setting(key string) string {
	return c.own().Effective(key, c.state.Subject("").Settings)
}

// checkWritable fails if a mirror or a mode forbids changes to the request's subject.
func (c *call) checkWritable() error {
	what := "the registry"
	if c.subject != "" {
		what = fmt.Sprintf("subject %q", c.subject)
	}

	source := c.own()[schemas.MirrorOf]
	mode := c.setting(schemas.Mode)
	switch {
	case source != "":
		return schemas.Errorf(schemas.NotPermitted, "%s is in mode IMPORT, as a copy from cluster %s; change it there, or run: millrace mirror promote", what, source)
	case mode != schemas.ReadOnly && mode != schemas.ReadOnlyOverride:
		return nil
	case c.state.Subject("").Settings[schemas.Mode] == schemas.ReadOnlyOverride:
		return schemas.Errorf(schemas.NotPermitted, "the registry is in mode %s, which overrides that of every subject; see: millrace schema config --help", mode)
	}
	return schemas.Errorf(schemas.NotPermitted, "%s is in mode %s; see: millrace schema config --help", what, mode)
}

// section is the settings of /config, or those of /mode.
type section bool

const config, mode section = false, true

func (s section) keys() []string {
	if s == mode {
		return []string{schemas.Mode, schemas.MirrorOf}
	}
	return []string{schemas.Compatibility, schemas.Policy, schemas.Normalize}
}

func (s section) isSet(c *call) bool {
	return c.subject == "" || slices.ContainsFunc(s.keys(), func(key string) bool { return c.own()[key] != "" })
}

func (s section) show(c *call) schemas.Config {
	if s == mode {
		return schemas.Config{Mode: c.setting(schemas.Mode)}
	}
	set := schemas.Settings(c.state.Subject("").Settings).With(c.own())
	out := schemas.Config{Level: c.setting(schemas.Compatibility), Policy: set[schemas.Policy]}
	if text := set[schemas.Normalize]; text != "" {
		out.Normalize = new(text == "true")
	}
	if c.flag("revision") { // only on request, since strict clients reject unknown fields
		out.Revision = c.state.Revision()
	}
	return out
}

func (s section) get(c *call) (any, error) {
	if s.isSet(c) || c.flag("defaultToGlobal") {
		return s.show(c), nil
	} else if s == mode {
		return nil, schemas.Errorf(schemas.NoSubjectMode, "subject %q has no mode of its own", c.subject)
	}
	return nil, schemas.Errorf(schemas.NoSubjectConfig, "subject %q has no compatibility of its own", c.subject)
}

func (s section) put(c *call) (any, error) {
	var asked schemas.Config
	if err := c.decode(&asked); err != nil {
		return nil, err
	}
	changes, err := asked.Settings()
	switch {
	case err != nil:
		return nil, err
	case s == mode && (asked.Mode == "" || len(changes) > 1), s == config && asked.Mode != "":
		return nil, schemas.Errorf(schemas.InvalidMode, `PUT /mode takes a mode alone, such as {"mode": "READWRITE"}, and PUT /config the rest`)
	case changes[schemas.Mode] == schemas.Import && c.setting(schemas.Mode) != schemas.Import && !c.flag("force") && c.inUse():
		return nil, schemas.Errorf(schemas.NotPermitted, "mode IMPORT needs force=true where schemas are registered")
	case asked.NextID != 0 && c.subject != "":
		return nil, schemas.Errorf(schemas.NotPermitted, "nextId is a global setting")
	case s == mode:
		changes[schemas.MirrorOf] = ""
	}
	return asked, s.change(c, changes, max(asked.NextID, 1)-1)
}

func (c *call) inUse() bool {
	return isLive(c.state.Subject(c.subject)) || c.subject == "" && slices.ContainsFunc(slices.Collect(c.state.Subjects()), isLive)
}

func (s section) delete(c *call) (any, error) {
	if !s.isSet(c) {
		return nil, schemas.Errorf(schemas.SubjectNotFound, "subject %q has no %s of its own", c.subject, s.keys()[0])
	}
	before, changes := s.show(c), schemas.Settings{}
	for _, key := range s.keys() {
		changes[key] = ""
	}
	return before, s.change(c, changes, 0)
}

func (s section) change(c *call, changes schemas.Settings, lastID int32) error {
	if err := c.checkWritable(); err != nil && s == config {
		return err
	}
	return c.replaceSettings(c.own().With(changes), lastID)
}

func (c *call) replaceSettings(settings schemas.Settings, lastID int32) error {
	var details []string
	for _, key := range slices.Sorted(maps.Keys(c.own().With(settings))) {
		if settings[key] != c.own()[key] {
			details = append(details, key+"="+settings[key])
		}
	}
	if lastID > c.state.LastID() {
		details = append(details, fmt.Sprint("lastId=", lastID))
	}
	if len(details) == 0 {
		return nil
	}
	cmd := c.state.Alter(c.subject)
	cmd.Settings, cmd.LastID = settings, lastID
	_, err := c.commit(cmd, details...)
	return err
}
