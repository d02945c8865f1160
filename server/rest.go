package server

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/configs"
	"github.com/millrace/millrace/server/internal/gateway"
	"github.com/millrace/millrace/server/internal/httpapi"
	"github.com/millrace/millrace/server/internal/rest"
	"github.com/millrace/millrace/server/internal/sasl"
)

// addAPI puts the HTTP API into the configuration of the HTTP address. Its memory is apart from that
// of the listeners, so that stalled HTTP clients hold up no Kafka client.
func (b *Broker) addAPI(config *httpapi.Config, live *configs.Live) {
	guard := b.apiGuard(config, live.Static())
	memory := max(live.Static().RequestMemory/4, rest.MinBodyMemory)
	config.Access.CheckHost = guard.CheckHost
	config.API = rest.New(rest.Config{
		Guard: guard, BodyMemory: memory, MaxStreams: config.MaxConnections, Detach: httpapi.Detach, Stopping: b.stopping,
		Gateway: gateway.New(gateway.Config{
			Cluster: hostCluster{b.host}, Authorizer: b.api.Authorizer(), Request: b.relay.Request, ReadMemory: memory,
			Limits: func(t *metadata.Topic) segment.Limits { return live.Topic(t).Limits },
		}),
	})
}

// apiGuard accepts the logins that some listener accepts by themselves, so that the API lets nobody
// in who could not use the Kafka protocol.
func (b *Broker) apiGuard(config *httpapi.Config, settings *configs.Broker) rest.Guard {
	guard := rest.Guard{
		HTTPAPI: settings.HTTPAPI(), TLS: config.TLS != nil, Loopback: net.ParseIP(hostOf(b.info.HTTP)).IsLoopback(),
		HasLogin: config.Access.HasLogin, Logins: b.logins, FailureDelay: config.Access.FailureDelay,
		Advertised: b.advertisedHosts, Serving: func() bool { return b.relay.Serving() && b.stopping.Err() == nil },
	}
	enabled := map[string]bool{}
	guard.Offered = func(name string) bool {
		user, exists := hostCluster{b.host}.View().User(name)
		return exists && slices.ContainsFunc(user.Credentials, func(c metadata.Credential) bool {
			return enabled[sasl.Plain] || c.Mechanism == metadata.ScramSHA256 && enabled[sasl.ScramSHA256] ||
				c.Mechanism == metadata.ScramSHA512 && enabled[sasl.ScramSHA512]
		})
	}
	for _, l := range b.config.listeners {
		if clientAuth, own := l.Setting(configs.ClientAuthKey); !l.Protocol.SASL() || l.Protocol.TLS() && own && strings.EqualFold(clientAuth, "required") {
			continue
		}
		offered, _ := l.SASL() // Open has checked it
		for _, name := range offered.Mechanisms {
			if lifetime := l.MaxLifetime(name); lifetime > 0 {
				guard.MaxLifetime = min(cmp.Or(guard.MaxLifetime, lifetime), lifetime)
			}
			if enabled[name] = true; name == sasl.OAuthBearer {
				guard.Tokens = append(guard.Tokens, b.verifiers[l.Name])
			} else {
				guard.Passwords = true
			}
		}
	}
	return guard
}

// advertisedHosts returns the hosts in this broker's registration, and that of --http-addr.
func (b *Broker) advertisedHosts() []string {
	hosts := []string{hostOf(b.config.HTTPAddr)}
	for _, c := range b.advertiser.clients {
		hosts = append(hosts, hostOf(c.named))
	}
	if own, ok := (hostCluster{b.host}).View().Broker(b.host.Node()); ok {
		hosts = append(hosts, hostOf(own.KafkaAddress), hostOf(own.RPCAddress))
	}
	return hosts
}
