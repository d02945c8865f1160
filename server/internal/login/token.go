package login

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/millrace/millrace/server/internal/sasl"
)

// TokenVerifier checks the tokens of one provider.
type TokenVerifier interface {
	// Verify returns who a token stands for. The error is a *sasl.Failure, or that of ctx.
	Verify(ctx context.Context, token string) (*sasl.Identity, error)
}

// CheckToken checks and reports a login by HTTP's Bearer scheme. One of the verifiers, of which there
// must be some, has to accept it; otherwise the error is the first one's.
func (s *Service) CheckToken(ctx context.Context, listener, client, token string, verifiers []TokenVerifier) (*sasl.Identity, error) {
	outcome := Outcome{Listener: listener, Client: client, Mechanism: "Bearer"}
	var first error
	for _, v := range verifiers {
		identity, err := v.Verify(ctx, token)
		if err == nil {
			outcome.User = identity.Name
			s.report(outcome)
			return identity, nil
		}
		first = cmp.Or(first, err)
	}
	if errors.As(first, &outcome.Failure) {
		s.report(outcome)
	}
	return nil, first
}

// Holds reports whether an identity has neither expired nor lost its user.
func (s *Service) Holds(identity *sasl.Identity) bool {
	return !s.deleted(identity) && (identity.Until.IsZero() || time.Now().Before(identity.Until))
}

// AcceptedCertificate reports a login over HTTP by a client's certificate.
func (s *Service) AcceptedCertificate(client, user string) {
	s.report(Outcome{Listener: HTTPListener, Client: client, Mechanism: "Certificate", User: user})
}
