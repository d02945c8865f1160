package web

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/login"
	"github.com/millrace/millrace/server/internal/auth/users"
)

// earlierCookie returns the cookie without a key that alice has for a token. It takes what follows the
// time of issue in the signed text and in the JSON.
func earlierCookie(secret []byte, signed, fields string) string {
	now := time.Now().UnixMilli()
	mac := hmac.New(sha256.New, secret)
	fmt.Fprintf(mac, "cookie\x00\"alice\" false %d%s", now, signed)

	content := fmt.Appendf(mac.Sum(nil), `{"name":"alice","password":false,"issued":%d%s}`, now, fields)
	return base64.RawURLEncoding.EncodeToString(content)
}

func TestSessionOfAnEarlierReleaseIsRejected(t *testing.T) {
	cluster := apitest.NewCluster(t, 1)
	apitest.Must(t, users.EnsureSecret(t.Context(), cluster))
	secret := cluster.View().ClusterSecret()

	// The broker has no peers to ask for logouts.
	sessions := &Sessions{cluster: cluster, exchanged: time.Now().Add(time.Hour)}
	server := &Server{Config: Config{Guard: Guard{Sessions: sessions, Tokens: make([]login.TokenVerifier, 1)}}}
	resume := func(value string) (principals.TokenGroups, bool) {
		c := &Call{Server: server, R: httptest.NewRequest("GET", "/ui/", nil)}
		cookie := c.sessionPart(0)
		cookie.Value = value
		c.R.AddCookie(cookie)

		accepted := sessions.resume(c)
		return c.Subject.Groups, accepted
	}

	withGroups := earlierCookie(secret, ` groups ["guests" "staff"]`, `,"groups":["guests","staff"]`)
	if _, accepted := resume(withGroups); accepted {
		t.Error("the cookie is accepted")
	}
}
