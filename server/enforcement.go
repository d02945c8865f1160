package server

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment/vfs"
)

// The cluster's metadata does not know that a broker enforces ACLs by its own settings. So the broker
// keeps that fact in its data directory, and one start without the setting opens nothing.

// enforcementFile exists while the last mode that the broker's settings gave was enforce.
const enforcementFile = "enforces.acls"

func (c *Config) enforcementPath() string { return filepath.Join(c.DataDir, enforcementFile) }

// hasEnforced reports whether an earlier start has left enforcementFile.
func (c *Config) hasEnforced() bool {
	_, err := c.blocks().FS.Stat(c.enforcementPath())
	return err == nil
}

// recallEnforcement adds the mode enforce to settings that give none, if the broker has had it before.
func (c *Config) recallEnforcement() {
	_, given := c.Settings[protocol.AuthorizerKey]
	if given || !c.hasEnforced() {
		return
	}

	if c.Settings == nil {
		c.Settings = map[string]string{}
	}
	c.Settings[protocol.AuthorizerKey] = metadata.AuthorizerEnforce.String()
	c.Logger.Info("the broker enforces ACLs, as its settings have said before; to end that, start it once with -c " + protocol.AuthorizerKey + "=off")
}

// recordEnforcement creates or removes enforcementFile, as the settings say. The broker must have locked
// its data directory. A failure does not stop it, since a broker has to start on a full disk too.
func (c *Config) recordEnforcement(settings *configs.Broker) {
	enforces := settings.StaticSwitches().Authorizer == metadata.AuthorizerEnforce
	if enforces == c.hasEnforced() {
		return
	}

	var err error
	if enforces {
		err = vfs.WriteFile(c.blocks().FS, c.enforcementPath(), nil)
	} else {
		// If a crash undoes the removal, the broker only stays stricter.
		err = c.blocks().FS.Remove(c.enforcementPath())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.Logger.Warn("cannot record the mode of the authorizer, so give "+protocol.AuthorizerKey+" at the next start too", "err", err)
	}
}
