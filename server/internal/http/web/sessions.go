package web

import (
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
	"sync"
	"time"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/server/internal/auth/sasl"
	"github.com/millrace/millrace/server/internal/auth/users"
	"github.com/millrace/millrace/server/internal/relay"
)

const (
	sessionLifetime = 12 * time.Hour
	// A broker that gets cookies exchanges the logouts with the others this often, in case it was down
	// or cut off when one was announced.
	exchangeInterval = 30 * time.Second
)

// Sessions issues and checks the cookies of browsers. They are signed with the cluster's secret, so every
// broker accepts them and none stores them. Logouts are kept in the memory of all brokers.
type Sessions struct {
	cluster users.Cluster
	peers   relay.Service[logouts, logouts]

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
	// Groups are those of a token. They are nil if unknown, as in the cookies of earlier releases.
	Groups []string `json:"groups,omitzero"`

	signature []byte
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
	return s.logouts[name]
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
	if of.Groups != nil {
		fmt.Fprintf(mac, " groups %+q", of.Groups)
	}
	if of.ByPassword {
		for _, c := range user.Credentials {
			fmt.Fprintf(mac, " %d %x", user.Created, c.StoredKey)
		}
	}
	return mac.Sum(nil)
}

// resume logs a call in by its cookie, and reports whether it has a valid one.
func (s *Sessions) resume(c *Call) bool {
	content, _ := base64.RawURLEncoding.DecodeString(c.sessionCookie()) // a part fails the signature
	found := new(session)
	if len(content) < sha256.Size || json.Unmarshal(content[sha256.Size:], found) != nil {
		return false
	}
	found.signature = content[:sha256.Size]
	g := &c.Server.Guard
	holds := func() bool {
		return hmac.Equal(s.sign(found), found.signature) && time.Since(time.UnixMilli(found.Issued)) < g.sessionLifetime() &&
			found.Issued > s.lastLogout(c.R.Context(), found.Name)
	}
	if accepted := found.ByPassword && g.Offered(found.Name) || !found.ByPassword && len(g.Tokens) > 0; !accepted || !holds() {
		return false
	}
	c.Subject.Principal, c.Subject.ByPassword, c.session, c.holds = principals.Of(found.Name), found.ByPassword, found, holds
	c.Subject.Groups = principals.TokenGroups{Names: found.Groups, Unknown: !found.ByPassword && found.Groups == nil}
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
	if !identity.ByPassword && !identity.Groups.Unknown {
		begun.Groups = principals.GroupSet(identity.Groups.Names)
	}

	content, _ := json.Marshal(begun) // no field can fail
	return c.setSessionCookie(base64.RawURLEncoding.EncodeToString(append(s.sign(begun), content...)))
}

// HasSession reports whether the caller has logged in by a cookie.
func (c *Call) HasSession() bool { return c.session != nil }

// EndSessions logs the user out, in all browsers.
func (c *Call) EndSessions() {
	if c.session != nil {
		c.Server.Guard.Sessions.exchange(c.R.Context(), logouts{c.session.Name: max(time.Now().UnixMilli(), c.session.Issued)})
	}
	c.deleteSessionCookie()
}
