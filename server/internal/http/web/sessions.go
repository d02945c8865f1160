package web

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/auth/login"
	"github.com/millrace/millrace/server/internal/auth/sasl"
	"github.com/millrace/millrace/server/internal/auth/users"
	"github.com/millrace/millrace/server/internal/relay"
)

const (
	sessionLifetime = 12 * time.Hour
	// A broker that gets cookies exchanges the logouts with the others this often, in case it was down
	// or cut off when one was announced.
	exchangeInterval = 30 * time.Second
	// storeTimeout is how long a logout waits for the metadata.
	storeTimeout = 10 * time.Second
)

// Sessions issues and checks the cookies of browsers. They are signed with the cluster's secret, so every
// broker accepts them and none stores them. Logouts are stored in the metadata. The brokers also tell
// each other, so that a logout holds at once, without a majority, and below the level that stores it.
type Sessions struct {
	cluster users.Cluster
	peers   relay.Service[logouts, logouts]
	groups  acl.GroupNames

	mu        sync.Mutex // guards the rest
	logouts   logouts
	exchanged time.Time
}

// logouts has, by user, the time up to which its cookies are void, in milliseconds.
type logouts map[string]int64

// session is the content of a cookie. Times are in milliseconds.
type session struct {
	Name       string `json:"name"`
	ByPassword bool   `json:"password"`
	Issued     int64  `json:"issued"`
	// Key is the thumbprint of the key that has signed a token.
	Key string `json:"key,omitempty"`
	// GroupsUnknown and NoClaim are those of a token's principals.TokenGroups.
	GroupsUnknown bool `json:"groups_unknown,omitempty"`
	NoClaim       bool `json:"no_claim,omitempty"`

	digests   []byte // of a token's groups; see packGroups
	signature []byte
}

// encode returns the value of a cookie: the signature, the JSON, and perhaps a line break and the digests.
func (s *session) encode() string {
	fields, _ := json.Marshal(s) // no field can fail
	content := slices.Concat(s.signature, fields)
	if len(s.digests) > 0 {
		content = slices.Concat(content, []byte("\n"), s.digests)
	}
	return base64.RawURLEncoding.EncodeToString(content)
}

// decodeSession is the inverse of encode. It returns nil for a value that is no session.
func decodeSession(value string) *session {
	content, _ := base64.RawURLEncoding.DecodeString(value) // a part fails the signature
	if len(content) < sha256.Size {
		return nil
	}

	fields, digests, _ := bytes.Cut(content[sha256.Size:], []byte("\n"))
	found := &session{signature: content[:sha256.Size], digests: digests}
	if json.Unmarshal(fields, found) != nil {
		return nil
	}
	return found
}

// NewSessions returns the Sessions of a broker whose relay has not started.
func NewSessions(cluster users.Cluster, r *relay.Relay) *Sessions {
	s := &Sessions{cluster: cluster, logouts: logouts{}}
	s.peers = relay.Register(r, "logouts", func(_ context.Context, theirs logouts) logouts { return s.merge(theirs) })
	return s
}

// merge adds logouts, and returns all that can still matter.
func (s *Sessions) merge(more logouts) logouts {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, at := range more {
		s.logouts[name] = max(s.logouts[name], at)
	}
	maps.DeleteFunc(s.logouts, func(_ string, at int64) bool { return time.Since(time.UnixMilli(at)) > sessionLifetime })
	return maps.Clone(s.logouts)
}

// exchange goes on if the client hangs up, which must not keep a broker from learning of its logout.
func (s *Sessions) exchange(ctx context.Context, more logouts) {
	for _, theirs := range s.peers.AskAll(context.WithoutCancel(ctx), time.Second, s.merge(more)) {
		s.merge(theirs)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.exchanged = time.Now()
}

func (s *Sessions) lastLogout(ctx context.Context, name string) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.exchanged) > exchangeInterval {
		s.mu.Unlock()
		s.exchange(ctx, nil)
		s.mu.Lock()
	}
	return max(s.logouts[name], s.cluster.View().LastLogout(name))
}

// sign covers the user's credentials too, so that a new password ends its sessions. It returns nil if
// the secret or the user is missing.
func (s *Sessions) sign(of *session) []byte {
	view := s.cluster.View()
	user, exists := view.User(of.Name)
	if view.ClusterSecret() == nil || of.ByPassword && !exists {
		return nil
	}
	mac := hmac.New(sha256.New, view.ClusterSecret())
	fmt.Fprintf(mac, "cookie\x00%q %t %d", of.Name, of.ByPassword, of.Issued)

	if of.ByPassword {
		for _, c := range user.Credentials {
			fmt.Fprintf(mac, " %d %x", user.Created, c.StoredKey)
		}
	} else {
		fmt.Fprintf(mac, " token %q %t %t %x", of.Key, of.GroupsUnknown, of.NoClaim, of.digests)
	}
	return mac.Sum(nil)
}

// keyHolds reports whether the key that has signed a session's token still counts.
func (s *Sessions) keyHolds(c *Call, of *session) bool {
	return of.ByPassword || login.TrustsKey(c.R.Context(), c.Server.Guard.Tokens, of.Key)
}

// resume logs a call in by its cookie, and reports whether it has a valid one.
func (s *Sessions) resume(c *Call) bool {
	found := decodeSession(c.sessionCookie())
	if found == nil {
		return false
	}

	g := &c.Server.Guard
	holds := func() bool {
		return hmac.Equal(s.sign(found), found.signature) && time.Since(time.UnixMilli(found.Issued)) < g.sessionLifetime() &&
			found.Issued > s.lastLogout(c.R.Context(), found.Name) && s.keyHolds(c, found)
	}
	if accepted := found.ByPassword && g.Offered(found.Name) || !found.ByPassword && len(g.Tokens) > 0; !accepted || !holds() {
		return false
	}
	c.Subject.Principal, c.Subject.ByPassword, c.session, c.holds = principals.Of(found.Name), found.ByPassword, found, holds
	if !found.ByPassword {
		c.Subject.Groups = s.unpackGroups(found)
	}
	return true
}

func (g *Guard) sessionLifetime() time.Duration {
	return min(cmp.Or(g.MaxLifetime, sessionLifetime), sessionLifetime)
}

// HTTPS reports whether the client uses TLS, up to this broker or a proxy. A client that only claims so
// gets cookies and links that it cannot use.
func (c *Call) HTTPS() bool {
	return c.Server.Guard.TLS || c.R.Header.Get("X-Forwarded-Proto") == "https"
}

var plainPrefix = regexp.MustCompile(`^(/[\w.~%-]+)+`)

// Origin returns the scheme and the host by which the client has come, and the prefix that a proxy
// says it has taken off the path.
func (c *Call) Origin() string {
	rest := c.R.Host + plainPrefix.FindString(c.R.Header.Get("X-Forwarded-Prefix"))
	if c.HTTPS() {
		return "https://" + rest
	}
	return "http://" + rest
}

// Cookie returns an empty cookie. Its name has the cluster's id, since cookies ignore ports. It has no
// path, so the browser takes the console's directory, also behind a proxy.
func (c *Call) Cookie(purpose string) *http.Cookie {
	return &http.Cookie{Name: "millrace-" + purpose + "-" + c.Server.Guard.Sessions.cluster.View().ClusterID(),
		HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: c.HTTPS()}
}

// BeginSession gives the browser a cookie for an identity that it has proved.
func (c *Call) BeginSession(identity *sasl.Identity) error {
	s := c.Server.Guard.Sessions
	if err := users.EnsureSecret(c.R.Context(), s.cluster); err != nil {
		return fmt.Errorf("create the key for cookies: %w", err)
	}
	begun := &session{Name: identity.Name, ByPassword: identity.ByPassword, Issued: max(time.Now().UnixMilli(), s.lastLogout(c.R.Context(), identity.Name)+1)}
	begun.Key = identity.Key
	begun.GroupsUnknown = identity.Groups.Unknown
	begun.NoClaim = identity.Groups.NoClaim
	begun.digests = packGroups(s.cluster.View().ClusterSecret(), identity.Groups.Names)

	begun.signature = s.sign(begun)
	return c.setSessionCookie(begun.encode())
}

// HasSession reports whether the caller has logged in by a cookie.
func (c *Call) HasSession() bool { return c.session != nil }

// EndSessions logs the user out, in all browsers. After an error that holds only until the brokers restart.
func (c *Call) EndSessions() error {
	c.deleteSessionCookie()
	if c.session == nil {
		return nil
	}

	s := c.Server.Guard.Sessions
	logout := &metadata.LogOut{Name: c.session.Name, Time: max(time.Now().UnixMilli(), c.session.Issued)}
	s.exchange(c.R.Context(), logouts{logout.Name: logout.Time})

	if err := s.store(c.R.Context(), logout); err != nil {
		return Errorf(http.StatusServiceUnavailable, "you are logged out, but the brokers may forget that when they restart: %v", err).
			WithHint("log in and out again once the cluster is healthy")
	}
	return nil
}

// store commits a logout, if the cluster's level allows that. It goes on if the client hangs up.
func (s *Sessions) store(ctx context.Context, logout *metadata.LogOut) error {
	if s.cluster.View().Level() < metadata.SafeDefaultsLevel {
		return nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
	defer cancel()
	result, err := s.cluster.Change(ctx, logout)
	if err != nil {
		return err
	}
	return result.Err()
}
