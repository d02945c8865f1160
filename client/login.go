package client

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// login is how all connections of a client authenticate. The secret is within a function of the
// mechanism, where no verb of package fmt reaches it.
type login struct {
	mechanism sasl.Mechanism
	user      string // empty with a token
	inClear   bool   // the mechanism sends the secret itself
	fault     error
}

// WithSCRAM logs in with SCRAM-SHA-256, which never sends the password. Add [WithTLS] unless the
// listener is SASL_PLAINTEXT. Of several options for a login the last counts. Kafka property:
// sasl.mechanism=SCRAM-SHA-256.
func WithSCRAM(user, password string) Option {
	return withPassword(login{mechanism: scram.Auth{User: user, Pass: password}.AsSha256Mechanism(), user: user}, password)
}

// WithSCRAM512 is [WithSCRAM] with SCRAM-SHA-512. A user made by "millrace user create" has both.
func WithSCRAM512(user, password string) Option {
	return withPassword(login{mechanism: scram.Auth{User: user, Pass: password}.AsSha512Mechanism(), user: user}, password)
}

// WithPlain logs in with PLAIN, which sends the password itself: use it only with [WithTLS].
func WithPlain(user, password string) Option {
	return withPassword(login{mechanism: plain.Auth{User: user, Pass: password}.AsMechanism(), user: user, inClear: true}, password)
}

func withPassword(l login, password string) Option {
	switch {
	case l.user == "":
		l.fault = errors.New("the user's name is empty")
	case password == "":
		l.fault = errors.New("the password is empty")
	case strings.HasSuffix(password, "\n"), strings.HasSuffix(password, "\r"):
		l.fault = errors.New("the password ends in a line break, as one that is read from a file does: trim it")
	}
	return optionFunc(func(c *config) { c.login = l })
}

// WithOAuth logs in with OAUTHBEARER, which sends the token itself: use it only with [WithTLS]. The
// client calls token for each new connection, and again before a token expires, also concurrently.
// So token should keep its result for as long as that is valid, as an oauth2.TokenSource does.
func WithOAuth(token func(context.Context) (string, error)) Option {
	l := login{inClear: true, mechanism: bearer{oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		text, err := token(ctx)
		if text = strings.TrimSpace(text); err == nil && text == "" {
			err = errors.New("it is empty")
		}
		if err != nil {
			return oauth.Auth{}, tokenError{err}
		}
		return oauth.Auth{Token: text}, nil
	})}}
	if token == nil {
		l.fault = errors.New("WithOAuth needs a function that returns a token")
	}
	return optionFunc(func(c *config) { c.login = l })
}

// tokenError is a failure of the function of WithOAuth.
type tokenError struct{ err error }

func (e tokenError) Error() string { return fmt.Sprintf("get a token for the login: %v", e.err) }
func (e tokenError) Unwrap() error { return e.err }

// bearer completes a failed exchange as RFC 7628 says. franz-go gives up before the broker has
// sent its error code and reason.
type bearer struct{ sasl.Mechanism }

// Authenticate implements [sasl.Mechanism].
func (b bearer) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	_, first, err := b.Mechanism.Authenticate(ctx, host)
	return new(bearerSession), first, err
}

type bearerSession struct{ rejected bool }

// Challenge implements [sasl.Session].
func (s *bearerSession) Challenge(challenge []byte) (done bool, response []byte, err error) {
	switch {
	case s.rejected:
		return false, nil, errors.New("the broker continues a login that it has rejected")
	case len(challenge) == 0:
		return true, nil, nil
	}
	s.rejected = true
	return false, []byte{1}, nil
}
