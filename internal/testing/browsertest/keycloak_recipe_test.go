//go:build keycloak

package browsertest

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

const (
	repository   = "../../.."
	clientSecret = "not-so-secret"
	tokenPath    = "/realms/main/protocol/openid-connect/token"

	// realm is what a reader has before the recipe. One person has the name of the service.
	realm = `{"realm": "main", "enabled": true, "accessTokenLifespan": 3600, "groups": [{"name": "staff"}, {"name": "interns"}], "users": [
	{"username": "alice", "enabled": true, "email": "a@example.com", "firstName": "A", "lastName": "A", "groups": ["/staff"],
	 "credentials": [{"type": "password", "value": "password"}]},
	{"username": "billing", "enabled": true, "email": "b@example.com", "firstName": "B", "lastName": "B", "groups": ["/staff", "/interns"],
	 "credentials": [{"type": "password", "value": "password"}]}]}`
)

var codeBlock = regexp.MustCompile("(?s)```\\w+\n(.*?)```")

// blocksOf returns the code blocks in one section of a page about security, with some texts replaced.
func blocksOf(t *testing.T, page, section string, replacements ...string) (blocks []string) {
	source, err := os.ReadFile(filepath.Join(repository, "docs", "security", page))
	must(t, err)
	_, text, found := strings.Cut(string(source), "\n## "+section+"\n")
	if !found {
		t.Fatalf("%s has no section %q", page, section)
	}

	text, _, _ = strings.Cut(text, "\n## ")
	for _, match := range codeBlock.FindAllStringSubmatch(text, -1) {
		blocks = append(blocks, strings.NewReplacer(replacements...).Replace(match[1]))
	}
	return blocks
}

// recipe is Keycloak and a broker, set up as the manual says.
type recipe struct {
	keycloak *keycloak
	cluster  *localcluster.Cluster
}

// TestProviderKeycloak follows docs/security/providers.md, and changes only its addresses and the secret.
func TestProviderKeycloak(t *testing.T) {
	r := followRecipe(t)

	t.Run("Java and librdkafka", r.testOtherClients)
	t.Run("a person with the name of a service", r.testNamesake)
	t.Run("the SDK, a browser and a withdrawn key", r.testWithdrawal)
}

func followRecipe(t *testing.T) *recipe {
	k := startKeycloak(t)
	run(t, k.environment, `printf %s "$1" | kcadm.sh create realms -f -`, realm)

	const section = "Set up Keycloak"
	addresses := []string{"https://login.example.com", k.outer, "https://keycloak.auth.svc:8443", k.inner}
	settings := blocksOf(t, "providers.md", section, addresses...)[1] + blocksOf(t, "providers.md", "Reach the provider", addresses...)[0]
	cluster, _ := startCluster(t, 1, true, strings.Fields(settings)...)
	r := &recipe{k, cluster}

	steps := blocksOf(t, "providers.md", section, "broker-1:9644", cluster.HTTPAddr(1))
	run(t, append(k.environment, "SECRET="+clientSecret), steps[0])

	// Keycloak gives a service no groups claim, so this deny would stop it without the recipe's last command.
	r.asAdmin(t, "millrace topic create orders; millrace acl add Group:/interns --deny --operation all --topic orders")
	r.asAdmin(t, steps[2])
	return r
}

// asAdmin runs a script in which millrace is logged in as the superuser.
func (r *recipe) asAdmin(t *testing.T, script string) string {
	const function = `millrace() { ` + repository + `/bin/millrace --config "$ADMIN" "$@"; }` + "\n"
	return run(t, []string{"ADMIN=" + r.cluster.SecurityDir().AdminFiles().CLI}, function+script)
}

// testOtherClients uses the drivers of package interop, which read a record in hexadecimal.
func (r *recipe) testOtherClients(t *testing.T) {
	endpoint := r.keycloak.outer + tokenPath
	settings := blocksOf(t, "clients.md", "Other clients with a token",
		"https://login.example.com/token", endpoint, "SECRET", clientSecret, "ca.crt", r.cluster.SecurityDir().CAFile())

	for i, driver := range []string{"java-4.4.0", "confluent-kafka-2.16.2"} {
		file := filepath.Join(t.TempDir(), "settings")
		must(t, os.WriteFile(file, []byte(settings[i]), 0o600))

		environment := []string{"SETTINGS=" + file, "JAVA_TOOL_OPTIONS=-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=" + endpoint}
		run(t, environment, `cd `+repository+`
internal/testing/interop/drivers/install "$1"
printf '0 0 %s000 - x%s\n\n' "$(date +%s)" "$(printf %s "$1" | od -An -tx1 | tr -d ' \n')" | ".interop/$1/driver" produce "$2" orders none`,
			driver, r.cluster.Addrs()[0])

		if stored := r.asAdmin(t, "millrace consume orders -e"); !strings.Contains(stored, driver) {
			t.Errorf("the topic lacks the record of %s:\n%s", driver, stored)
		}
	}
}

func (r *recipe) signOn(t *testing.T, person string) *browser {
	b := openBrowser(t, "https://"+r.cluster.HTTPAddr(1))
	b.open("topics")
	b.follow("Log in with single sign-on")
	b.await("location.origin == '" + r.keycloak.outer + "' && document.querySelector('[name=username]')")

	b.eval("document.getElementById('kc-login').textContent = 'Sign in'")
	b.follow("Sign in", "username", person, "password", "password")
	b.sees("sso-" + person)
	return b
}

func (r *recipe) testNamesake(t *testing.T) {
	r.signOn(t, "billing").open("records?topic=orders", "User:sso-billing is denied", "Group:/interns")
}

// connect logs the SDK in as the service, with one token that it keeps.
func (r *recipe) connect(t *testing.T) *client.Client {
	login := clientcredentials.Config{ClientID: "billing", ClientSecret: clientSecret, TokenURL: r.keycloak.inner + tokenPath}
	token, err := login.Token(t.Context())
	must(t, err)

	c, err := client.Open(t.Context(), r.cluster.Addrs(), client.WithTLS(r.cluster.TLS()),
		client.WithOAuth(func(context.Context) (string, error) { return token.AccessToken, nil }))
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func (r *recipe) testWithdrawal(t *testing.T) {
	service := r.connect(t)
	must(t, service.Produce(t.Context(), &client.Record{Topic: "orders", Value: []byte("from the SDK")}))
	alice := r.signOn(t, "alice")
	alice.open("records?topic=orders", "from the SDK")

	run(t, r.keycloak.environment, `
kcadm.sh config credentials --server "$1" --realm master --user admin --password admin
old=$(kcadm.sh get components -r main -q name=rsa-generated --fields id --format csv --noquotes)
kcadm.sh create components -r main -s name=next -s providerId=rsa-generated -s providerType=org.keycloak.keys.KeyProvider
kcadm.sh delete "components/$old" -r main`, r.keycloak.outer)

	// Nothing has told the broker yet.
	must(t, service.Kgo().Ping(t.Context()))
	alice.open("records?topic=orders", "from the SDK")

	must(t, syscall.Kill(r.cluster.Pid(1), syscall.SIGHUP))
	eventually(t, time.Minute, "the broker logs the reload", func() bool {
		logged, _ := os.ReadFile(r.cluster.LogFile(1))
		return strings.Contains(string(logged), "reloaded the keys for tokens")
	})

	alice.open("records?topic=orders", "Log in with single sign-on")
	eventually(t, time.Minute, "the service's token is refused", func() bool {
		return errors.Is(service.Kgo().Ping(t.Context()), kerr.SaslAuthenticationFailed)
	})

	must(t, r.connect(t).Produce(t.Context(), &client.Record{Topic: "orders", Value: []byte("with the new key")}))
	alice.follow("Log in with single sign-on")
	alice.sees("with the new key")
}
