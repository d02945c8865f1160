package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/bom"
	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/recordtext"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/auth/login"
	"github.com/millrace/millrace/server/internal/auth/oauth"
	"github.com/millrace/millrace/server/internal/auth/sasl"
	"github.com/millrace/millrace/server/internal/http/console"
	"github.com/millrace/millrace/server/internal/http/gateway"
	"github.com/millrace/millrace/server/internal/http/history"
	"github.com/millrace/millrace/server/internal/http/monitoring"
	"github.com/millrace/millrace/server/internal/http/rest"
	"github.com/millrace/millrace/server/internal/http/restproxy"
	"github.com/millrace/millrace/server/internal/http/schemaroutes"
	"github.com/millrace/millrace/server/internal/http/web"
	"github.com/millrace/millrace/server/internal/lag"
	"github.com/millrace/millrace/server/internal/queue/sharestate"
)

// addRoutes puts the console, the HTTP API and the REST Proxy into the configuration of the HTTP address.
// Their memory is apart from that of the listeners, so that stalled HTTP clients hold up no Kafka client.
// A broker without the address needs them too, for what the others ask it.
func (b *Broker) addRoutes(config *monitoring.Config, live *configs.Live) {
	cluster, guard := hostCluster{b.host}, b.apiGuard(config, live.Static())
	memory := live.Static().Budgets().HTTP
	shared := web.New(web.Config{
		Guard: guard, BodyMemory: memory, MaxStreams: config.MaxConnections, Detach: monitoring.Detach, Stopping: b.stopping,
		Gateway: gateway.New(gateway.Config{
			Cluster: cluster, Authorizer: b.api.Authorizer(), Request: b.relay.Request, ReadMemory: memory, Schemas: b.api.Registry().Cache(),
			Limits: func(t *metadata.Topic) segment.Limits { return live.Topic(t).Limits },
			Clock:  b.host.Clock(), Scratch: b.scratch(),
		}),
	})
	recorder := history.New(history.Config{Relay: b.relay, View: cluster.View, Storage: b.host, Meters: b.meters, Groups: b.api.Groups(),
		Queues: b.queueLags, OnDemand: guard.Mode == configs.HTTPOff,
		Process: func() (int, []tags.Warning) {
			p := b.process()
			return p.Connections, p.Warnings
		}})
	pages := console.New(console.Config{Server: shared, Cluster: cluster, Authorizer: b.api.Authorizer(), History: recorder, Version: b.config.Version,
		Conditions: b.host.Health().Conditions, Margin: b.host.Health().Margin, Relay: b.relay, ReturnsLeadership: live.Static().Balance.Interval > 0,
		MinInSync: func(t *metadata.Topic) int { return live.Broker().MinInSync(t) },
		Archive:   b.archiver.Status, Restorable: b.archiver.Restorable, SignOn: b.signOn, RedirectURL: live.Static().OIDCClient().RedirectURL})
	proxy := restproxy.New(shared, cluster, b.relay)
	config.Access.CheckHost, config.Console = guard.CheckHost, guard.Mode != configs.HTTPOff
	config.Access.LogIn = guard.ForProfiles(b.hasCaughtUp)
	config.Access.AdmitToMetrics = guard.ForMetrics(config.Access.Metrics, b.hasCaughtUp)
	config.Routes = map[string]http.Handler{rest.Prefix: rest.New(shared), console.Prefix: pages}
	schemaroutes.Add(config.Routes, shared)
	for _, prefix := range restproxy.Prefixes {
		config.Routes[prefix] = proxy
	}
	b.workers.Go(func() {
		recorder.Run(b.stopping)
		proxy.Wait()
		pages.Wait()
	})
}

// hasCaughtUp reports whether the metadata has caught up since the broker started.
func (b *Broker) hasCaughtUp() bool {
	select {
	case <-b.caughtUp:
		return true
	default:
		return false
	}
}

// queueLags is history.Config.Queues.
func (b *Broker) queueLags(ctx context.Context, ids []string) (map[string][]lag.Lag, bool) {
	standings, failures := b.api.Share().Standings(ctx, ids)
	lags := map[string][]lag.Lag{}
	for _, s := range standings {
		l := lag.Lag{Topic: s.Topic.Name, Partition: s.Partition, Records: -1, Seconds: -1, Queue: s.QueueFigures}
		if s.Current {
			l.Records = s.Lag()
		} else if s.Corrupt {
			l.Queue.Problem = sharestate.ErrCorrupt.Error()
		}
		lags[s.Group] = append(lags[s.Group], l)
	}
	return lags, len(failures) == 0
}

// apiGuard accepts the logins that some listener accepts by themselves, so that the API lets nobody
// in who could not use the Kafka protocol.
func (b *Broker) apiGuard(config *monitoring.Config, settings *configs.Broker) web.Guard {
	_, failureDelay := settings.HTTPLogin()
	guard := web.Guard{
		HTTPAPI: settings.HTTPAPI(), TLS: config.TLS != nil, Loopback: net.ParseIP(hostOf(b.info.HTTP)).IsLoopback(),
		HasLogin: config.Access.HasLogin, Logins: b.logins, FailureDelay: failureDelay,
		Advertised: b.advertisedHosts, Serving: func() bool { return b.relay.Serving() && b.stopping.Err() == nil },
	}
	guard.Sessions = web.NewSessions(hostCluster{b.host}, b.relay)
	if len(b.certificateLogins()) > 0 {
		guard.Certificate = b.checkHTTPCertificate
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
		if !takesSASLAlone(l) {
			continue
		}
		offered, _ := l.SASL() // Open has checked it
		for _, name := range offered.Mechanisms {
			if lifetime := l.MaxLifetime(name); lifetime > 0 {
				guard.MaxLifetime = min(cmp.Or(guard.MaxLifetime, lifetime), lifetime)
			}
			if enabled[name] = true; name == sasl.OAuthBearer {
				guard.Tokens = withVerifier(guard.Tokens, b.verifiers[l.Name])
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

// takesSASLAlone reports whether a listener has a login, and needs no certificate beside it.
func takesSASLAlone(l configs.Listener) bool {
	clientAuth, _ := l.Setting(configs.ClientAuthKey)
	return l.Protocol.SASL() && !(l.Protocol.TLS() && strings.EqualFold(clientAuth, "required"))
}

// newSignOn returns the console's single sign-on at the provider of the first listener that takes tokens,
// or nil if it has no client id.
func (b *Broker) newSignOn(client configs.OIDCClient) (*oauth.CodeFlow, error) {
	if client.ID == "" {
		return nil, nil
	}
	var secret string
	if client.SecretFile != "" {
		content, err := os.ReadFile(client.SecretFile)
		if err == nil {
			content, err = bom.Decode(content)
		}
		if secret = strings.TrimSpace(string(content)); err != nil || secret == "" || recordtext.EscapeExcept(secret, "") != secret {
			return nil, fmt.Errorf("%s: %w", configs.OIDCSecretKey, cmp.Or(err, errors.New("the file must have one line of UTF-8 text")))
		}
	}
	for _, l := range b.config.listeners {
		if verifier := b.verifiers[l.Name]; verifier != nil && takesSASLAlone(l) {
			return verifier.NewCodeFlow(client.ID, secret, client.Scopes), nil
		}
	}
	return nil, errors.New("millrace.http.oidc.client.id needs a listener with the mechanism OAUTHBEARER, whose provider it uses")
}

// withVerifier adds a listener's verifier to those of HTTP. The first that accepts a token decides, so one
// that reads the token's groups goes before the others.
func withVerifier(all []login.TokenVerifier, v *oauth.Verifier) []login.TokenVerifier {
	if v.ReadsGroups() {
		return append([]login.TokenVerifier{v}, all...)
	}
	return append(all, v)
}
