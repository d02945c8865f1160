package server

import (
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/configs"
)

// switchesInForce returns api.Deps.Switches.
func (b *Broker) switchesInForce(settings *configs.Broker) func() metadata.Switches {
	host, static := b.host, settings.StaticSwitches()
	return func() metadata.Switches { return host.Switches().Stricter(static) }
}
