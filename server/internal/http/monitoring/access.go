package monitoring

import (
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/server/internal/auth/login"
	"github.com/millrace/millrace/server/internal/auth/sasl"
)

// Access says who may use the routes. /livez, /readyz and /version are open to all.
type Access struct {
	Logins     *login.Service
	Authorizer *acl.Authorizer
	// FailureDelay is the delay of a first wrong password.
	FailureDelay time.Duration
	// ForMetrics says that /metrics and /healthz need a login, with Describe on the cluster.
	ForMetrics bool
	// HasLogin says that some listener has a login, so the cluster is likely to have a superuser.
	HasLogin bool
	// CaughtUp is closed once the metadata has caught up. Until then it may lack a user, or have one
	// that was deleted.
	CaughtUp <-chan struct{}
	// CheckHost, unless nil, rejects a request without a login that names a foreign host.
	CheckHost func(*http.Request) error
}

// forMonitoring guards a route that shows the state of the cluster.
func (a *Access) forMonitoring(h http.HandlerFunc) http.HandlerFunc {
	if a == nil || !a.ForMetrics {
		return h
	}
	return a.withLogin(h, func(s acl.Subject) *acl.Denial { return a.Authorizer.Authorize(s, acl.OnCluster(acl.Describe)) })
}

// forProfiles guards a profile, which shows what the broker does and can slow it down. It needs a
// superuser. While the cluster has none, it is for clients on this machine. If super.users has
// User:ANONYMOUS, those clients need no login either, unless the metrics do.
func (a *Access) forProfiles(h http.HandlerFunc) http.HandlerFunc {
	local := onLoopback(h)
	if a == nil {
		return local
	}
	guarded := a.withLogin(h, func(s acl.Subject) *acl.Denial { return a.Authorizer.RequireSuperuser(s, "read profiles") })
	anonymousPasses := !a.ForMetrics && a.Authorizer.IsSuperuser(acl.Subject{Principal: principals.Anonymous})
	return func(w http.ResponseWriter, r *http.Request) {
		switch {
		case a.Authorizer.Unguarded() && (!a.HasLogin || isClosed(a.CaughtUp)):
		case anonymousPasses && isLoopback(r):
		default:
			guarded(w, r)
			return
		}
		if a.CheckHost != nil {
			if err := a.CheckHost(r); err != nil {
				writeText(w, http.StatusMisdirectedRequest, err.Error()+"\n")
				return
			}
		}
		local(w, r)
	}
}

// withLogin serves a route to the users that log in by HTTP's Basic scheme and are not denied.
func (a *Access) withLogin(h http.HandlerFunc, authorize func(acl.Subject) *acl.Denial) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		name, password, given := r.BasicAuth()
		switch {
		case !given:
			challenge(w, "this needs the name and password of a user of the cluster, such as with: curl --user NAME")
			return
		case !isClosed(a.CaughtUp):
			w.Header().Set("Retry-After", "1")
			writeText(w, http.StatusServiceUnavailable, "the broker cannot check a login until it has caught up with the cluster; see /readyz?verbose\n")
			return
		}
		identity, err := a.Logins.CheckPassword(r.Context(), login.Password{
			Listener: login.HTTPListener, Client: r.RemoteAddr, Name: name, Password: password, FailureDelay: a.FailureDelay})
		if f, ok := errors.AsType[*sasl.Failure](err); ok {
			challenge(w, f.Message)
		}
		if err != nil { // without a Failure, the client is gone
			return
		}
		host, _, _ := net.SplitHostPort(r.RemoteAddr)
		subject := acl.Subject{Principal: principals.Of(identity.Name), Host: acl.ParseHost(host), ByPassword: true, Client: r.RemoteAddr, Listener: login.HTTPListener}
		if denial := authorize(subject); denial != nil {
			writeText(w, http.StatusForbidden, denial.Message()+"\n")
			return
		}
		h(w, r)
	}
}

func challenge(w http.ResponseWriter, why string) {
	w.Header().Set("WWW-Authenticate", `Basic realm="millrace", charset="UTF-8"`)
	writeText(w, http.StatusUnauthorized, why+"\n")
}

// onLoopback rejects clients on other machines.
func onLoopback(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !isLoopback(r) {
			writeText(w, http.StatusForbidden, "profiles are for clients on this machine\n")
			return
		}
		h(w, r)
	}
}

func isLoopback(r *http.Request) bool {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	return err == nil && net.ParseIP(host).IsLoopback()
}
