package web

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// Browsers drop a cookie of more than 4,096 bytes, so a session with many groups takes several.
const (
	cookiePartBytes = 3800
	maxCookieParts  = 8
	// continued ends each part but the last, so that parts of an earlier, longer session are ignored.
	continued = "."
)

// sessionPart returns the empty cookie for one part of a session.
func (c *Call) sessionPart(i int) *http.Cookie {
	if i == 0 {
		return c.Cookie("session")
	}
	return c.Cookie(fmt.Sprint("session", i))
}

// sessionCookie joins the parts that the browser has sent. It returns "" if one is missing.
func (c *Call) sessionCookie() string {
	var whole strings.Builder
	for i := range maxCookieParts {
		cookie, err := c.R.Cookie(c.sessionPart(i).Name)
		if err != nil {
			break
		}

		part, goesOn := strings.CutSuffix(cookie.Value, continued)
		whole.WriteString(part)
		if !goesOn {
			return whole.String()
		}
	}
	return ""
}

// setSessionCookie gives the browser a value in as many parts as it needs.
func (c *Call) setSessionCookie(value string) error {
	parts := slices.Collect(slices.Chunk([]byte(value), cookiePartBytes))
	if len(parts) > maxCookieParts {
		return Errorf(http.StatusForbidden, "the token has more groups than fit into the console's cookies").
			WithHint("have the provider send only the groups that are assigned to this application")
	}

	for i, part := range parts {
		cookie := c.sessionPart(i)
		cookie.MaxAge = int(c.Server.Guard.sessionLifetime().Seconds())
		cookie.Value = string(part)
		if i < len(parts)-1 {
			cookie.Value += continued
		}
		http.SetCookie(c.W, cookie)
	}
	return nil
}

// deleteSessionCookie deletes the first part, and the others that the browser has sent.
func (c *Call) deleteSessionCookie() {
	for i := range maxCookieParts {
		cookie := c.sessionPart(i)
		if i == 0 || len(c.R.CookiesNamed(cookie.Name)) > 0 {
			cookie.MaxAge = -1
			http.SetCookie(c.W, cookie)
		}
	}
}
