package server

import (
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/configs"
	"github.com/millrace/millrace/server/internal/httpapi"
	"github.com/millrace/millrace/server/internal/network"
)

// httpConfig connects the HTTP server with the parts of the broker that it reports on.
func (b *Broker) httpConfig() httpapi.Config {
	n := b.node
	return httpapi.Config{
		Version: b.config.Version, Logger: b.config.Logger,
		MaxConnections: network.MaxHTTPConnections(network.FileLimit()),
		MaxNames:       int(n.settings.Number(httpapi.MaxNamesKey)),
		Ready:          b.ready, Stopping: b.stopping.Done(),
		Cluster: n.cluster, Storage: b.host, Groups: n.groups.coordinator, Meters: b.meters,
		Listeners:     map[string]httpapi.Listener{"plaintext": b.listener},
		RequestMemory: n.memory.InUse,
		MinInSync: func(t *metadata.Topic, needed int) int {
			return configs.EffectiveMinInSync(n.live.Topic(t).MinInSync, needed)
		},
	}
}
