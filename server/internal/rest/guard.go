package rest

import (
	"errors"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/server/internal/acl"
	"github.com/millrace/millrace/server/internal/configs"
	"github.com/millrace/millrace/server/internal/login"
	"github.com/millrace/millrace/server/internal/principals"
	"github.com/millrace/millrace/server/internal/sasl"
)

// listenerName stands for the HTTP address where logins and denials name their listener.
const listenerName = "HTTP"

// Guard decides who may use the API.
type Guard struct {
	configs.HTTPAPI
	// TLS says that the address speaks HTTPS, and Loopback that only this machine reaches it.
	TLS, Loopback bool
	// HasLogin says that some listener has a login.
	HasLogin bool
	// Passwords says that a password alone opens some listener, and Tokens are the verifiers of those
	// that a token alone opens. The API accepts no more than that.
	Passwords    bool
	Tokens       []login.TokenVerifier
	Logins       *login.Service
	FailureDelay time.Duration
	// Offered reports whether one of those listeners offers a mechanism for a user's password.
	Offered func(user string) bool
	// MaxLifetime is their shortest connections.max.reauth.ms, or 0.
	MaxLifetime time.Duration
	// Advertised returns the host names that this broker tells clients.
	Advertised func() []string
	// Serving reports whether the metadata has caught up, and the broker is not stopping.
	Serving func() bool
}

// caller is who has sent a request.
type caller struct {
	subject  acl.Subject
	identity *sasl.Identity // nil without a login
}

// admit returns the caller, or an error. It returns neither if it has responded to a preflight.
func (g *Guard) admit(w http.ResponseWriter, r *http.Request) (*caller, error) {
	h := w.Header()
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	switch {
	case g.Mode == configs.HTTPOff:
		return nil, problemf(http.StatusForbidden, "the HTTP API is off: %s=off", configs.HTTPAPIKey)
	case g.Mode != configs.HTTPOpen && !g.HasLogin && !g.Loopback:
		return nil, problemf(http.StatusForbidden, "the HTTP API is closed, since other machines can reach this address and the cluster has no login").
			hint("set up a login, or let everybody who reaches it read and write with " + configs.HTTPAPIKey + "=open")
	}
	if done, err := g.checkOrigin(w, r); done || err != nil {
		return nil, err
	}
	if !g.Serving() {
		return nil, problemf(http.StatusServiceUnavailable, "this broker is starting or stopping").hint("try again, or use another broker")
	}
	client, private := g.client(r)
	c := &caller{subject: acl.Subject{Principal: principals.Anonymous, Host: client.Addr(), Client: client.String(), Listener: listenerName}}
	if !g.HasLogin || g.Mode == configs.HTTPOpen && r.Header.Get("Authorization") == "" {
		if err := g.CheckHost(r); err != nil {
			return nil, err
		}
		return c, nil
	}
	switch {
	case !g.Passwords && len(g.Tokens) == 0:
		return nil, problemf(http.StatusForbidden, "this cluster's clients need certificates, and the HTTP API takes only passwords and tokens")
	case !private:
		return nil, problemf(http.StatusForbidden, "a login over plain HTTP is accepted only from the broker's machine").
			hint("give the broker a certificate (--certs-dir), or name the proxy that ends TLS in " + configs.HTTPProxiesKey)
	}
	identity, err := g.logIn(r, c.subject.Client)
	if err != nil {
		return nil, g.challenge(h, err)
	}
	if identity.ByPassword && !g.Offered(identity.Name) {
		return nil, problemf(http.StatusForbidden, "the user's password is only for a mechanism that sasl.enabled.mechanisms leaves out")
	}
	if end := time.Now().Add(g.MaxLifetime); g.MaxLifetime > 0 && (identity.Until.IsZero() || end.Before(identity.Until)) {
		identity.Until = end
	}
	c.identity, c.subject.Principal, c.subject.ByPassword = identity, principals.Of(identity.Name), identity.ByPassword
	return c, nil
}

// checkOrigin keeps web pages of other origins from writing, and lets the configured ones in. Those
// must set their credentials themselves: the browser is not allowed to add any.
func (g *Guard) checkOrigin(w http.ResponseWriter, r *http.Request) (responded bool, err error) {
	h, origin := w.Header(), r.Header.Get("Origin")
	if !slices.Contains(g.Origins, origin) {
		if new(http.CrossOriginProtection).Check(r) != nil {
			return false, problemf(http.StatusForbidden, "a web page of another origin may not write").hint("name its origin in " + configs.HTTPOriginsKey)
		}
		return false, nil
	}
	h.Set("Access-Control-Allow-Origin", origin)
	h.Set("Access-Control-Expose-Headers", "*")
	if r.Method != http.MethodOptions {
		return false, nil
	}
	h.Set("Access-Control-Allow-Headers", "*, Authorization")
	h.Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
	return true, nil
}

// CheckHost rejects a request for a name that is not this broker's. The owner of any domain can point
// it at this address (DNS rebinding), and a browser then takes the broker for the page's own origin.
func (g *Guard) CheckHost(r *http.Request) error {
	host := (&url.URL{Host: r.Host}).Hostname()
	same := func(name string) bool {
		return strings.EqualFold(strings.TrimSuffix(name, "."), strings.TrimSuffix(host, "."))
	}
	if acl.ParseHost(host).IsValid() || !strings.Contains(host, ".") || slices.ContainsFunc(g.Hosts, same) || slices.ContainsFunc(g.Advertised(), same) {
		return nil
	}
	return problemf(http.StatusMisdirectedRequest, "%.100q is not a name of this broker; if it is, add it to %s", host, configs.HTTPHostsKey)
}

// client returns the client's address, and whether the way from there is fit for a password. Behind
// trusted proxies it is the last address that one of them has added; a client can forge earlier ones.
func (g *Guard) client(r *http.Request) (client netip.AddrPort, private bool) {
	client, _ = netip.ParseAddrPort(r.RemoteAddr)
	client = netip.AddrPortFrom(acl.ParseHost(client.Addr().String()), client.Port())
	proxy := func() bool {
		return slices.ContainsFunc(g.Proxies, func(p netip.Prefix) bool { return p.Contains(client.Addr()) })
	}
	private = g.TLS || client.Addr().IsLoopback() || proxy()
	for _, hop := range slices.Backward(strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")) {
		if host, _, err := net.SplitHostPort(strings.TrimSpace(hop)); err == nil {
			hop = host
		}
		address := acl.ParseHost(strings.TrimSpace(hop))
		if !proxy() || !address.IsValid() {
			break
		}
		client = netip.AddrPortFrom(address, 0)
	}
	return client, private
}

func (g *Guard) logIn(r *http.Request, client string) (*sasl.Identity, error) {
	if name, password, given := r.BasicAuth(); given && g.Passwords {
		return g.Logins.CheckPassword(r.Context(), login.Password{Listener: listenerName, Client: client, Name: name, Password: password, FailureDelay: g.FailureDelay})
	}
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") && len(g.Tokens) > 0 {
		return g.Logins.CheckToken(r.Context(), listenerName, client, strings.TrimSpace(token), g.Tokens)
	}
	return nil, &sasl.Failure{Message: "this needs a login"}
}

// challenge turns a failed login into a problem that names the ways to log in.
func (g *Guard) challenge(h http.Header, err error) error {
	failure, ok := errors.AsType[*sasl.Failure](err)
	switch {
	case !ok:
		return err
	case failure.Reason == sasl.Unavailable:
		return problemf(http.StatusServiceUnavailable, "%s", failure.Message)
	}
	var ways []string
	if g.Passwords {
		h.Add("WWW-Authenticate", `Basic realm="millrace", charset="UTF-8"`)
		ways = append(ways, "curl --user NAME")
	}
	if len(g.Tokens) > 0 {
		h.Add("WWW-Authenticate", `Bearer realm="millrace"`)
		ways = append(ways, "curl --oauth2-bearer TOKEN")
	}
	return problemf(http.StatusUnauthorized, "%s", failure.Message).hint("log in as with: " + strings.Join(ways, ", or "))
}

// checkLogin ends a long response with its token or its user.
func (c *call) checkLogin() error {
	if c.identity != nil && !c.api.config.Guard.Logins.Holds(c.identity) {
		return problemf(http.StatusUnauthorized, "the login has expired, or the user was deleted")
	}
	return nil
}
