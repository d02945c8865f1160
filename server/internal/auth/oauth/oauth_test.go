package oauth

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"go.uber.org/goleak"

	"github.com/millrace/millrace/server/internal/auth/sasl"
	"github.com/millrace/millrace/testdata/oauthtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const issuer = "https://provider.test"

func configFor(issuer string) Config {
	return Config{Issuer: issuer, Audiences: []string{"other", oauthtest.Audience}, Refresh: time.Hour, SubjectClaim: "sub",
		ClockSkew: 30 * time.Second, Logger: slog.New(slog.DiscardHandler)}
}

// inMemory serves requests without a network.
type inMemory struct{ http.Handler }

func (h inMemory) RoundTrip(r *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	h.ServeHTTP(recorder, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return recorder.Result(), nil
}

// start runs a verifier until the test ends. With a handler, all its requests go there.
func start(t testing.TB, c Config, handler http.Handler) *Verifier {
	t.Helper()
	v, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	if handler != nil {
		v.keys.source.client.Transport = inMemory{handler}
	}
	var wg sync.WaitGroup
	ctx := t.Context() // not in the goroutine: a testing.F panics once its target runs
	wg.Go(func() { v.Run(ctx, func() {}) })
	t.Cleanup(wg.Wait)
	return v
}

// want checks that a token passes, or with a text that it fails so, without showing the token.
func want(t *testing.T, v *Verifier, token, text string) {
	t.Helper()
	identity, err := v.Verify(t.Context(), token)
	if text == "" {
		if err != nil || identity.Name != "alice" || identity.ByPassword || !identity.Until.After(time.Now()) {
			t.Errorf("got %+v, %v, want alice", identity, err)
		}
		return
	}
	f, ok := errors.AsType[*sasl.Failure](err)
	if !ok || identity != nil || !strings.Contains(f.Error(), text) || strings.Contains(f.Message+f.Detail, "eyJ") {
		t.Errorf("got %+v, %v, want a failure with %q", identity, err, text)
	}
}

func sign(t *testing.T, algorithm jose.SignatureAlgorithm, key any, options *jose.SignerOptions) string {
	t.Helper()
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: algorithm, Key: key}, options)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(map[string]any{"iss": issuer, "aud": oauthtest.Audience, "sub": "alice", "exp": time.Now().Unix() + 60}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// S8.
func TestTokens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, now := oauthtest.New(issuer), time.Now().Unix()
		v := start(t, configFor(issuer), p)
		for _, c := range []struct {
			claim   string
			value   any
			failure string
		}{
			{"aud", []string{"a", oauthtest.Audience}, ""}, {"aud", "account", `audience is "account"`}, {"aud", nil, "audience"},
			{"iss", issuer + "/", `issuer is "https://provider.test/"`}, {"iss", nil, "issuer"},
			{"exp", now - 29, ""}, {"exp", now - 31, "expired at 1999-12-31T23:59:29Z"}, {"exp", nil, "no claim exp"}, {"exp", "soon", "no signed JSON"},
			{"nbf", now + 29, ""}, {"nbf", now + 31, "not valid yet"}, {"iat", now + 31, "not valid yet"},
			{"sub", nil, "is missing"}, {"sub", "*", "no user name"}, {"sub", "ANONYMOUS", "no user name"}, {"sub", "a\nb", "no user name"},
		} {
			want(t, v, p.Token("alice", map[string]any{c.claim: c.value}), c.failure)
		}
		if identity, _ := v.Verify(t.Context(), p.Token("alice", nil)); time.Until(identity.Until) != oauthtest.Lifetime {
			t.Errorf("the login lasts until %v", identity.Until)
		}

		alice, admin := strings.Split(p.Token("alice", nil), "."), strings.Split(p.Token("admin", nil), ".")
		keys, _ := v.keys.current()
		public, _ := x509.MarshalPKIXPublicKey(keys[0].Key)
		own, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		want(t, v, base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`))+"."+alice[1]+".", "unsigned")
		want(t, v, sign(t, jose.HS256, public, nil), "its algorithm")
		want(t, v, alice[0]+"."+admin[1]+"."+alice[2], "signature")
		want(t, v, alice[0]+"."+alice[1]+".", "signature")
		want(t, v, sign(t, jose.ES256, own, &jose.SignerOptions{EmbedJWK: true}), "signature")
		want(t, v, sign(t, jose.ES256, jose.JSONWebKey{Key: own, KeyID: keys[0].KeyID}, nil), "signature")
		want(t, v, "opaque", "opaque")
	})
}

// S8: bad tokens cannot make the broker flood its provider, and a new key still counts soon.
func TestKeysAreFetchedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := oauthtest.New(issuer)
		v, old, foreign := start(t, configFor(issuer), p), p.Token("alice", nil), oauthtest.New(issuer).Token("alice", nil)
		for round := int64(1); round <= 2; round++ {
			var wg sync.WaitGroup
			for range 1000 {
				wg.Go(func() { want(t, v, foreign, "signature") })
			}
			if wg.Wait(); p.Fetches.Load() != round {
				t.Fatalf("%d fetches in round %d", p.Fetches.Load(), round)
			}
			<-time.After(fetchPause)
		}
		p.Rotate()
		want(t, v, old, "")
		want(t, v, p.Token("alice", nil), "")
		want(t, v, old, "signature")

		// Without any new token, a withdrawn key stops counting after the refresh.
		lasting := p.Token("alice", map[string]any{"exp": time.Now().Unix() + 1e6})
		p.Rotate()
		<-time.After(time.Hour + time.Second)
		want(t, v, lasting, "signature")
	})
}

// S8: while the provider is down, known keys work and nothing else does.
func TestProviderIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines bytes.Buffer
		p, c := oauthtest.New(issuer), configFor(issuer)
		c.Logger = slog.New(slog.NewTextHandler(&lines, nil))
		p.Down.Store(true)
		v, token := start(t, c, p), p.Token("alice", map[string]any{"exp": time.Now().Unix() + 1e6})
		want(t, v, token, "HTTP status 503")
		p.Down.Store(false)
		<-time.After(fetchPause + time.Second)
		p.Down.Store(true)
		<-time.After(2 * time.Hour)
		want(t, v, token, "")
		want(t, v, token[:strings.LastIndex(token, ".")+1], "fits none")
		p.Rotate()
		want(t, v, p.Token("alice", nil), "cannot get the provider's keys")
		synctest.Wait()
		if hasKeys, err := v.Trouble(); !hasKeys || err == nil || strings.Count(lines.String(), "level=WARN") != 2 {
			t.Errorf("%t, %v; the log is\n%s", hasKeys, err, &lines)
		}
	})
}

func TestNewKeyIsNeverRejectedForGood(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := oauthtest.New(issuer)
		v := start(t, configFor(issuer), p)
		for _, failure := range append(make([]string, earlyFetches), "try again") {
			<-time.After(time.Second)
			p.Rotate()
			want(t, v, p.Token("alice", nil), failure)
		}
		<-time.After(fetchPause)
		want(t, v, p.Token("alice", nil), "")
	})
}

func TestKeysAsProvidersPublishThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var lines bytes.Buffer
		p, c := oauthtest.New(issuer), configFor(issuer)
		c.KeysURL, c.Logger = issuer, slog.New(slog.NewTextHandler(&lines, nil))
		var set map[string][]map[string]any
		if err := json.Unmarshal(p.Keys(), &set); err != nil {
			t.Fatal(err)
		}
		key := set["keys"][0]
		x, _ := base64.RawURLEncoding.DecodeString(key["x"].(string))
		maps.Copy(key, map[string]any{"x": append([]byte{0}, x...), "y": key["y"].(string) + "=", "alg": "EC", "x5c": []string{"AAAA"}, "x5t#S256": "AAAA", "x5u": 1})
		set["keys"] = append(set["keys"], map[string]any{"kid": "short", "kty": "RSA", "n": "AQAB", "e": "AQAB"}, map[string]any{"use": "enc"})
		v := start(t, c, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { json.NewEncoder(w).Encode(set) }))
		<-time.After(c.Refresh + time.Second)
		want(t, v, p.Token("alice", nil), "")
		if log := lines.String(); strings.Count(log, "\n") != 1 || !strings.Contains(log, `short\"): it has 17 bits`) {
			t.Errorf("the log is\n%s", log)
		}
	})
}

func TestMisbehavingProviders(t *testing.T) {
	serve := func(body string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, body) }
	}
	for text, handler := range map[string]http.Handler{
		"calls itself":                            oauthtest.New("https://other.test"),
		"HTTP status 404":                         http.NotFoundHandler(),
		"no discovery document":                   serve("<html>"),
		"longer than 1 MiB":                       serve(strings.Repeat(" ", maxDocument+1)),
		`"http://provider.test/keys" is no https`: serve(`{"issuer":"` + issuer + `","jwks_uri":"http://provider.test/keys"}`),
		`"file:///keys" is no https`:              serve(`{"issuer":"` + issuer + `","jwks_uri":"file:///keys"}`),
		"no JSON Web Key Set":                     serve(`{"issuer":"` + issuer + `","jwks_uri":"` + issuer + `"}`),
		"from https to http":                      http.RedirectHandler("http://provider.test/", http.StatusFound),
		"deadline exceeded":                       http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }),
	} {
		synctest.Test(t, func(t *testing.T) {
			want(t, start(t, configFor(issuer), handler), oauthtest.New(issuer).Token("alice", nil), text)
		})
	}
}

func TestProviderWithItsOwnCA(t *testing.T) {
	server := httptest.NewUnstartedServer(nil)
	p := oauthtest.New("https://" + server.Listener.Addr().String())
	server.Config.Handler, server.Config.ErrorLog = p, log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	c := configFor(p.Issuer)
	c.KeysURL, c.Roots = p.Issuer+oauthtest.KeysPath, x509.NewCertPool()
	want(t, start(t, c, nil), p.Token("alice", nil), "millrace.sasl.oauthbearer.ca.location")
	c.Roots = x509.NewCertPool()
	c.Roots.AddCert(server.Certificate())
	want(t, start(t, c, nil), p.Token("alice", nil), "")
}

func TestKindsOfKeys(t *testing.T) {
	strong, _ := rsa.GenerateKey(rand.Reader, 2048)
	weak, _ := rsa.GenerateKey(rand.Reader, 1024)
	edPublic, edPrivate, _ := ed25519.GenerateKey(nil)
	encrypting, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	document, _ := json.Marshal(map[string][]any{"keys": {
		map[string]string{"kty": "of the future"}, jose.JSONWebKey{Key: make([]byte, 32)}, jose.JSONWebKey{Key: weak.Public()},
		jose.JSONWebKey{Key: encrypting.Public(), Use: "enc"}, jose.JSONWebKey{Key: strong.Public(), Algorithm: "RS256"}, jose.JSONWebKey{Key: edPublic}}})
	c, path := configFor(issuer), filepath.Join(t.TempDir(), "keys.json")
	c.KeysURL = "file:///" + strings.TrimPrefix(filepath.ToSlash(path), "/")
	write := func(content string) {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for content, text := range map[string]string{"{\x00}\x00": "UTF-16", "-----BEGIN PUBLIC KEY-----": "no JSON Web Key Set", `{"keys":[]}`: "no public key", `{"keys":[],}`: "not JSON at byte"} {
		write(content)
		if _, err := New(c); !strings.Contains(fmt.Sprint(err), text) {
			t.Errorf("%q: %v", content, err)
		}
	}
	write("\uFEFF" + string(document) + "\r\n")
	synctest.Test(t, func(t *testing.T) {
		v := start(t, c, nil)
		want(t, v, sign(t, jose.RS256, strong, nil), "")
		want(t, v, sign(t, jose.EdDSA, edPrivate, nil), "")
		want(t, v, sign(t, jose.PS256, strong, nil), "signature")
		want(t, v, sign(t, jose.RS256, weak, nil), "signature")
		want(t, v, sign(t, jose.ES256, encrypting, nil), "signature")
		write(`{"keys":[]}`)
		<-time.After(time.Hour + time.Second)
		want(t, v, sign(t, jose.EdDSA, edPrivate, nil), "no public key")
	})
}

// S8: what is missing stops the start.
func TestIncompleteConfigurations(t *testing.T) {
	for text, change := range map[string]func(*Config){
		"needs sasl.oauthbearer.expected.issuer":   func(c *Config) { c.Issuer = "" },
		"needs sasl.oauthbearer.expected.audience": func(c *Config) { c.Audiences = nil },
		"needs sasl.oauthbearer.sub.claim.name":    func(c *Config) { c.SubjectClaim = "" },
		"needs sasl.oauthbearer.jwks.endpoint.url": func(c *Config) { c.Issuer = "acme" },
		"want https://HOST/PATH":                   func(c *Config) { c.KeysURL = "provider.test/keys" },
		"has a user name or password":              func(c *Config) { c.KeysURL = "https://me:hunter2@provider.test/keys" },
		"missing.json":                             func(c *Config) { c.KeysURL = "file://" + t.TempDir() + "/missing.json" },
	} {
		c := configFor(issuer)
		change(&c)
		if _, err := New(c); !strings.Contains(fmt.Sprint(err), text) || strings.Contains(fmt.Sprint(err), "hunter2") {
			t.Errorf("got %v, want %s", err, text)
		}
	}
}

// messages has TOKEN in the place of a valid token, and the failure of each.
var messages = map[string]string{
	"n,,\x01auth=Bearer TOKEN\x01\x01":                               "",
	"n,a=alice,\x01host=h\x01auth=bearer TOKEN\n\x01trace=1\x01\x01": "",
	"n,a=admin,\x01auth=Bearer TOKEN\x01\x01":                        "authorization id",
	"n,,\x01auth=Basic TOKEN\x01\x01":                                "Bearer",
	"n,,\x01auth=Bearer TOKEN\x01auth=Bearer TOKEN\x01\x01":          "want one auth",
	"n,,\x01auth=Bearer TOKEN":                                       "want one auth",
	"n,,":                                                            "want one auth",
	"TOKEN":                                                          "does not begin",
}

func TestMessages(t *testing.T) {
	p := oauthtest.New(issuer)
	v := start(t, configFor(issuer), p)
	for message, text := range messages {
		reply, identity, err := v.Start().Step(t.Context(), []byte(strings.ReplaceAll(message, "TOKEN", p.Token("alice", nil))))
		if len(reply) > 0 || (identity != nil) != (text == "") || !strings.Contains(fmt.Sprint(err), text) {
			t.Errorf("%q: %q, %+v, %v", message, reply, identity, err)
		}
	}
}

// Nothing logs in that the provider has not signed, and no document makes parseKeys panic.
func FuzzMessagesAndKeys(f *testing.F) {
	other := oauthtest.New(issuer)
	for message := range messages {
		f.Add(strings.ReplaceAll(message, "TOKEN", other.Token("alice", nil)))
	}
	f.Add(string(other.Keys()))
	v := start(f, configFor(issuer), oauthtest.New(issuer))
	f.Fuzz(func(t *testing.T, input string) {
		if _, identity, err := v.Start().Step(t.Context(), []byte(input)); identity != nil || err == nil {
			t.Fatalf("%+v, %v", identity, err)
		}
		if set, err := parseKeys([]byte(input)); (err == nil) != (len(set.keys) > 0) {
			t.Fatalf("%d keys, %v", len(set.keys), err)
		}
	})
}
