// Package login logs clients in on the listeners with SASL. It leads each connection through
// SaslHandshake and SaslAuthenticate to one of the mechanisms of package sasl, delays failures,
// reports every outcome, and closes the connections whose password is gone. A broker has one [Service]:
//
//	service := login.New(login.Deps{...})
//	config.SASL = service.ForListener(login.Options{...}) // of a network.Config
//	go service.Run(ctx, closeIf)
//
// Package network reads the requests and enforces the limits before login.
package login

import (
	"bytes"
	"context"
	"log/slog"
	"time"

	"github.com/millrace/millrace/internal/planted"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/sasl"
	"github.com/millrace/millrace/server/internal/logging"
	"github.com/millrace/millrace/server/internal/network"
)

// Metadata is the cluster's metadata as this broker has it.
type Metadata interface {
	View() *metadata.View
	// WatchMetadata signals ch after each change, until cancel is called.
	WatchMetadata(ch chan<- struct{}) (cancel func())
}

// Deps is what a Service needs. All fields but Report are required.
type Deps struct {
	Metadata Metadata
	Logger   *slog.Logger
	// Draining is done once the broker only finishes the requests in flight. It ends the delays.
	Draining context.Context
	// Report gets every outcome. It must not wait.
	Report func(Outcome)
}

// Service holds what the logins of all listeners share. It is safe for concurrent use.
type Service struct {
	deps      Deps
	passwords *sasl.Passwords
	penalties *penalties
	warnings  logging.Limiter
	counts    counts
}

// New returns a Service.
func New(deps Deps) *Service {
	return &Service{deps: deps, passwords: sasl.NewPasswords(deps.Metadata.View), penalties: newPenalties(),
		warnings: logging.Limiter{Period: warningPeriod, Lines: warningLines}, counts: counts{bySeries: map[Series]int64{}}}
}

// ByPassword returns the mechanism of that name among those that check the stored users, or nil.
func (s *Service) ByPassword(name string) sasl.Mechanism {
	switch name {
	case sasl.ScramSHA256:
		return sasl.NewScram(metadata.ScramSHA256, s.deps.Metadata.View)
	case sasl.ScramSHA512:
		return sasl.NewScram(metadata.ScramSHA512, s.deps.Metadata.View)
	case sasl.Plain:
		return sasl.NewPlain(s.passwords)
	}
	return nil
}

// Options are the settings of one listener.
type Options struct {
	// Listener is the listener's name.
	Listener string
	Offers   []Offer
	// MaxBytes is sasl.server.max.receive.size.
	MaxBytes int32
	// FailureDelay is connection.failed.authentication.delay.ms: the delay of a first failure.
	FailureDelay time.Duration
}

// Offer is a mechanism that a listener has enabled.
type Offer struct {
	sasl.Mechanism
	// MaxLifetime is connections.max.reauth.ms; 0 for no limit.
	MaxLifetime time.Duration
}

// ForListener returns the part of a listener's configuration that makes its clients log in.
func (s *Service) ForListener(o Options) *network.SASL {
	s.counts.expect(&o)
	return &network.SASL{MaxBytes: o.MaxBytes, Connect: func(session *network.Session) network.Login {
		return &conversation{service: s, options: &o, session: session}
	}}
}

// Run closes the connections of deleted users and of replaced passwords until ctx ends. closeIf must call
// [network.Listener.CloseIf] on every listener.
func (s *Service) Run(ctx context.Context, closeIf func(match func(*network.Session) bool, reason string)) {
	changed := make(chan struct{}, 1)
	defer s.deps.Metadata.WatchMetadata(changed)()
	for version, first := uint64(0), true; ; first = false {
		if now := s.deps.Metadata.View().UsersVersion(); first || now != version {
			version = now
			closeIf(func(session *network.Session) bool {
				c, ok := session.Login.(*conversation)
				return ok && s.lostPassword(c.identity.Load())
			}, "its user was deleted, or has another password")
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// HasWithdrawnKey reports whether a connection has logged in with a token whose key no longer counts.
func HasWithdrawnKey(session *network.Session) bool {
	c, ok := session.Login.(*conversation)
	return ok && c.identity.Load().IsWithdrawn()
}

// lostPassword reports whether an identity, which may be nil, rests on a credential that was deleted or
// replaced. It takes the view after its caller has the identity, so that a new credential never counts as lost.
func (s *Service) lostPassword(identity *sasl.Identity) bool {
	if identity == nil || !identity.ByPassword {
		return false
	}

	user, exists := s.deps.Metadata.View().User(identity.Name)
	if !exists || user.Created != identity.Created {
		return true
	}
	if planted.OldPasswordReadsOn {
		return false
	}

	stored, _ := user.Credential(identity.Credential.Mechanism)
	return !bytes.Equal(stored.StoredKey, identity.Credential.StoredKey)
}

// sleepUntil waits, but does not keep the broker from stopping. Its error is that of ctx.
func (s *Service) sleepUntil(ctx context.Context, at time.Time) error {
	if wait := time.Until(at); wait > 0 {
		select {
		case <-time.After(wait):
		case <-s.deps.Draining.Done():
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
