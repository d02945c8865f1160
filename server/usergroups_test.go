package server

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"golang.org/x/oauth2"

	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/server/admin"
	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/auth/acl"
	"github.com/millrace/millrace/testdata/oauthtest"
)

// staffCluster has the topic t, which the group staff may use, and the group guests may not.
type staffCluster struct {
	provider *oauthtest.Provider
	brokers  []*Broker
	root     *admin.Service
}

// newStaffCluster returns a cluster without brokers, and the settings for those.
func newStaffCluster(t testing.TB) (*staffCluster, map[string]string) {
	provider := oauthtest.Start()
	t.Cleanup(provider.Close)

	return &staffCluster{provider: provider}, map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0",
		"listener.name.sasl_plaintext.sasl.enabled.mechanisms": "OAUTHBEARER,PLAIN",

		"sasl.oauthbearer.expected.issuer":          provider.Issuer,
		"sasl.oauthbearer.expected.audience":        oauthtest.Audience,
		principals.GroupsClaimKey:                   "groups",
		"connection.failed.authentication.delay.ms": "0",
		"millrace.http.oidc.client.id":              "console",
		"millrace.authorizer":                       "enforce",
		"super.users":                               "User:root",
	}
}

// open starts a broker for each RPC address, or else a single one, and gives the groups their rights.
func (c *staffCluster) open(t testing.TB, settings map[string]string, rpc ...string) {
	for i := range max(1, len(rpc)) {
		config := testConfig(t)
		config.NodeID += int32(i)
		config.KafkaAddr = ""
		config.Settings = maps.Clone(settings)
		if rpc != nil {
			config.RPCAddr = rpc[i]
			config.Join = rpc
		}

		b, err := Open(t.Context(), config)
		apitest.Must(t, err)
		t.Cleanup(func() { b.Kill() })
		c.brokers = append(c.brokers, b)
	}
	for _, b := range c.brokers {
		awaitReady(t, b)
	}

	root := c.withToken(t, c.token("root"))
	c.root = admin.New(admin.KgoTransport(root))
	createTopic1(t, root, "t", 1, 1)

	const all = kmsg.ACLOperationAll
	apitest.Must(t, c.root.CreateACLs(t.Context(),
		admin.ACL{Principal: "Group:staff", Operation: all, ResourceType: acl.Topic, Resource: "t"},
		admin.ACL{Principal: "Group:staff", Operation: all, ResourceType: acl.Group, Resource: "g"},
		admin.ACL{Principal: "Group:guests", Operation: acl.Read, ResourceType: acl.Topic, Resource: "t", Deny: true},
		admin.ACL{Principal: "Group:guests", Operation: acl.Write, ResourceType: acl.Topic, Resource: "t", Deny: true}))
}

func (c *staffCluster) token(name string, groups ...string) string {
	return c.provider.Token(name, map[string]any{"groups": groups})
}

func (c *staffCluster) connect(t testing.TB, options ...kgo.Opt) *kgo.Client {
	return apitest.NewClient(t, []string{c.brokers[0].KafkaAddr()}, append(options, kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0))...)
}

func (c *staffCluster) withToken(t testing.TB, token string) *kgo.Client {
	return c.connect(t, kgo.SASL(oauth.Auth{Token: token}.AsMechanism()))
}

func (c *staffCluster) withPassword(t testing.TB, name string, groups ...string) *kgo.Client {
	apitest.Must(t, c.root.CreateUserWithGroups(t.Context(), name, "secret", admin.UserOptions{}, groups))
	return c.connect(t, kgo.SASL(plain.Auth{User: name, Pass: "secret"}.AsMechanism()))
}

func (c *staffCluster) overHTTP(t testing.TB, broker int, token string) apiClient {
	return apiClient{TB: t, broker: c.brokers[broker]}.with("Authorization: Bearer " + token)
}

func writeToT(t testing.TB, c *kgo.Client) error {
	return c.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("1")}).FirstErr()
}

func wantDeniedWrite(t *testing.T, c *kgo.Client) {
	t.Helper()
	if err := writeToT(t, c); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("got %v, want a denial", err)
	}
}

func TestBrokerRefusesMistypedMemberships(t *testing.T) {
	c, settings := newStaffCluster(t)
	c.open(t, settings)
	root := c.withToken(t, c.token("root"))

	for user, group := range map[string]string{"alice": "Group:staff", "bob": " staff", "Group:guests": "staff"} {
		options, err := json.Marshal(tags.UserOptions{Name: user, MemberOf: []string{group}})
		apitest.Must(t, err)

		// The SDK would not send this request.
		request := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		request.UnknownTags.Set(tags.AlterUser, options)
		response, err := request.RequestWith(t.Context(), root)
		apitest.Must(t, err)

		if code := response.Results[0].ErrorCode; code != kerr.UnacceptableCredential.Code {
			t.Errorf("%q in %q: got the code %d, want a refusal", user, group, code)
		}
	}
}

// staffAnd returns the group staff, and others whose names are as long as a UUID.
func staffAnd(others int) []string {
	groups := []string{"staff"}
	for i := range others {
		groups = append(groups, fmt.Sprintf("%036d", i))
	}
	return groups
}

func TestGroupsOfUsersInEveryFrontEnd(t *testing.T) {
	t.Parallel()
	c, settings := newStaffCluster(t)
	settings["offsets.topic.num.partitions"] = "1"
	c.open(t, settings, lastingAddress(t), lastingAddress(t), lastingAddress(t))

	t.Run("Kafka", c.testKafka)
	t.Run("no claim", c.testTokenWithoutClaim)
	t.Run("HTTP", c.testHTTP)
	t.Run("single sign-on", c.testSignOn)
	t.Run("console", c.testConsole)
	t.Run("complete groups", c.testCompleteGroups)
	t.Run("text", c.testGroupAsText)
	t.Run("many groups", c.testSessionWithManyGroups)
	t.Run("withdrawn key", c.testWithdrawnKey)
}

func (c *staffCluster) testKafka(t *testing.T) {
	apitest.Must(t, writeToT(t, c.withToken(t, c.token("alice", "staff"))))
	wantDeniedWrite(t, c.withToken(t, c.token("alice", "staff", "guests")))

	bob := c.withPassword(t, "bob", "staff")
	apitest.Must(t, writeToT(t, bob))
	apitest.Must(t, c.root.SetMemberOf(t.Context(), "bob", "staff", "guests"))
	wantDeniedWrite(t, bob)

	// Neither a token nor a request of its own frees the name of its groups.
	wantDeniedWrite(t, c.withToken(t, c.token("bob", "staff")))
	if err := admin.New(admin.KgoTransport(bob)).SetMemberOf(t.Context(), "bob"); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
		t.Errorf("bob leaves his groups: %v", err)
	}

	err := c.withToken(t, c.provider.Token("alice", map[string]any{"groups": 7})).Ping(t.Context())
	wantText(t, fmt.Sprint(err), "want a JSON list")
}

func (c *staffCluster) testTokenWithoutClaim(t *testing.T) {
	apitest.Must(t, c.root.SetMemberOf(t.Context(), "job", "staff"))
	apitest.Must(t, writeToT(t, c.withToken(t, c.token("job", "robots"))))
	wantDeniedWrite(t, c.withToken(t, c.provider.Token("job", nil)))

	question := admin.ACLQuestion{Principal: "User:job", Operation: acl.Write, ResourceType: acl.Topic, Resource: "t"}
	decision, err := c.root.CheckACLWithGroups(t.Context(), question, []string{})
	if err != nil || decision.Allowed {
		t.Errorf("the check says %+v, %v, want the denial that the client gets", decision, err)
	}
}

// testHTTP goes through each broker, so that two of them relay the request.
func (c *staffCluster) testHTTP(t *testing.T) {
	const instance, asProxy = "/consumers/g/instances/c", "Content-Type: application/vnd.kafka.v2+json"
	owner := c.overHTTP(t, 0, c.token("alice", "staff")).with(asProxy)
	owner.want("POST", "/consumers/g", `{"name":"c"}`, 200)
	owner.want("POST", instance+"/assignments", `{"partitions":[{"topic":"t","partition":0}]}`, 204)

	for i := range c.brokers {
		staff := c.overHTTP(t, i, c.token("alice", "staff"))
		staff.want("POST", recordsOfT, "1", 200)
		staff.want("GET", instance+"/records?timeout=1", "", 200)
		staff.registers("t-value", `"int"`, 1)

		guest := c.overHTTP(t, i, c.token("alice", "staff", "guests"))
		guest.want("POST", recordsOfT, "1", 403, "Group:guests")
		guest.want("GET", instance+"/records?timeout=1", "", 403)
		guest.with("Content-Type: application/json").want("POST", "/subjects/t-value/versions", `{"schema":"\"long\""}`, 403)

		c.overHTTP(t, i, c.token("Group:staff")).want("POST", recordsOfT, "1", 403)
	}
}

// signOn logs a browser in at one broker, and returns it as it visits another.
func (c *staffCluster) signOn(t *testing.T, accessToken, idToken string, status int) apiClient {
	t.Helper()
	c.provider.Grant.Store(&map[string]string{"access_token": accessToken, "id_token": idToken})
	back := apiClient{TB: t, broker: c.brokers[0]}.with("Cookie: millrace-sso-" + c.brokers[0].Info().Cluster + "=state=s&proof=p")
	_, header := back.want("GET", "/ui/sso-done?state=s&code="+oauth2.S256ChallengeFromVerifier("p"), "", status)

	browser := apiClient{TB: t, broker: c.brokers[1]}
	for _, line := range header.Values("Set-Cookie") {
		const browsersLimit = 4096
		if strings.HasPrefix(line, "millrace-session") && len(line) <= browsersLimit {
			cookie, _, _ := strings.Cut(line, ";")
			browser = browser.with("Cookie: " + cookie)
		}
	}
	return browser
}

func (c *staffCluster) testSignOn(t *testing.T) {
	const page = "/ui/records?topic=t"
	c.signOn(t, c.token("alice", staffAnd(199)...), "", 200).want("GET", page, "", 200)
	c.signOn(t, c.token("alice", staffAnd(3000)...), "", 403)

	guest := c.signOn(t, c.token("alice", "staff", "guests"), "", 200)
	guest.want("GET", page, "", 403, "Group:guests")

	name, value, _ := strings.Cut(guest.headers[0], "=")
	content, _ := base64.RawURLEncoding.DecodeString(value)
	guest.headers[0] = name + "=" + base64.RawURLEncoding.EncodeToString(content[:len(content)-8]) // without one group
	guest.want("GET", page, "", 303)

	// An ID token without groups neither replaces a rejected claim, nor shows that there is no group.
	id := c.provider.Token("alice", map[string]any{"aud": "console"})
	c.signOn(t, c.provider.Token("alice", map[string]any{"hasgroups": true}), id, 401)
	c.signOn(t, "opaque", id, 200).want("GET", page, "", 403, "groups are unknown")

	// Some providers put the groups only into the ID token.
	withoutGroups := c.token("alice")
	staffID := c.provider.Token("alice", map[string]any{"aud": "console", "groups": []string{"staff"}})
	c.signOn(t, withoutGroups, staffID, 200).want("GET", page, "", 200)
	c.signOn(t, c.token("alice", "guests"), staffID, 200).want("GET", page, "", 403)
	c.signOn(t, withoutGroups, c.token("alice", "staff"), 200).want("GET", page, "", 403, "groups are unknown")
	c.signOn(t, withoutGroups, c.provider.Token("alice", map[string]any{"aud": "console", "hasgroups": true}), 401)
}

func (c *staffCluster) testConsole(t *testing.T) {
	root := c.signOn(t, c.token("root"), "", 200)
	root.want("POST", "/ui/create-user", "name=carol&member-of=<b>,staff", 200)
	root.want("POST", "/ui/member-of?user=CN=app", "member-of=staff", 200)
	root.want("GET", "/ui/users", "", 200, "&lt;b&gt;, staff", "CN=app")
	root.want("GET", "/ui/acls?q=User:carol", "", 200, "Group:staff")
	root.want("POST", "/ui/add-acl", "user=Group:<b>&operation=Read&type=topic&resource=t&deny=on", 200)
	for _, slip := range []string{"Group:+staff", "Group:team-*", "Group:a,Group:b", "Group:Group:a"} {
		root.want("POST", "/ui/add-acl", "operation=Read&type=topic&resource=t&deny=on&user="+slip, 400)
	}

	c.overHTTP(t, 0, c.token("dave")).want("POST", recordsOfT, "1", 403)
	root.want("GET", "/ui/denials", "", 200, "groups are unknown")

	const check = "/ui/check?operation=Read&type=topic&resource=t&user="
	root.want("GET", check+"carol", "", 200, "deny Group:&lt;b&gt; Read")
	root.want("GET", check+"Group:staff", "", 200, "allow Group:staff")
	root.want("GET", check+"CN=app&member-of=guests", "", 200, "deny Group:guests")
}

func TestGroupsOfUsersAreUnknownWithoutTheClaimsName(t *testing.T) {
	t.Parallel()
	c, settings := newStaffCluster(t)
	delete(settings, principals.GroupsClaimKey)
	settings["millrace.audit.enable"] = "true"
	c.open(t, settings)

	apitest.Must(t, writeToT(t, c.withPassword(t, "alice", "staff")))
	c.overHTTP(t, 0, c.token("alice")).want("POST", recordsOfT, "1", 403, principals.GroupsClaimKey)

	apitest.Eventually(t, "the audit has the membership and the deciding ACL", func() bool {
		var audit bytes.Buffer
		_, _ = audit.ReadFrom(c.overHTTP(t, 0, c.token("root")).send("GET", "topics/__audit/records", "").Body)
		return strings.Contains(audit.String(), "set member_of=staff") && strings.Contains(audit.String(), "ACL: deny Group:guests Write")
	})
}

func TestGroupsOfUsersInTheAudit(t *testing.T) {
	t.Parallel()
	c, settings := newStaffCluster(t)
	settings["millrace.audit.enable"] = "true"
	c.open(t, settings)

	many := staffAnd(199)
	c.overHTTP(t, 0, c.token("alice", many...)).want("POST", recordsOfT, "1", 200)

	want := append(many, `["groups are unknown"]`, "no ACL allows it, and the token's groups are unknown")
	apitest.Eventually(t, "the audit has all groups of one token, and says that another has told none", func() bool {
		c.overHTTP(t, 0, c.token("bob")).want("POST", "topics/other/records", "1", 403)

		audit, _ := c.overHTTP(t, 0, c.token("root")).want("GET", "topics/__audit/records", "", 200)
		audit = strings.ReplaceAll(audit, `\"`, `"`)
		return !slices.ContainsFunc(want, func(text string) bool { return !strings.Contains(audit, text) })
	})
}

// disconnects is a hook that counts the connections that a client has lost.
type disconnects struct{ atomic.Int32 }

func (d *disconnects) OnBrokerDisconnect(kgo.BrokerMetadata, net.Conn) { d.Add(1) }

// patternMember is a member of the group g that subscribes to every topic.
type patternMember struct {
	client *kgo.Client
	epoch  int32
}

func (m *patternMember) awaitTopics(t *testing.T, count int) {
	t.Helper()
	apitest.Eventually(t, fmt.Sprintf("the member has %d topics", count), func() bool {
		request := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		request.Group = "g"
		request.MemberID = "m"
		request.MemberEpoch = m.epoch
		request.RebalanceTimeoutMillis = 60_000
		request.SubscribedTopicRegex = new(".*")
		request.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}

		response, err := request.RequestWith(t.Context(), m.client)
		apitest.Must(t, err)
		m.epoch = response.MemberEpoch
		return response.Assignment != nil && len(response.Assignment.Topics) == count
	})
}

func TestGroupsOfUsersFollowANewToken(t *testing.T) {
	t.Parallel()
	c, settings := newStaffCluster(t)
	settings["connections.max.reauth.ms"] = "2000"
	settings["offsets.topic.num.partitions"] = "1"
	c.open(t, settings)

	createTopic1(t, c.withToken(t, c.token("root")), "lobby", 1, 1)
	apitest.Must(t, c.root.CreateACLs(t.Context(), admin.ACL{Principal: "Group:guests", Operation: acl.Read, ResourceType: acl.Topic, Resource: "lobby"}))

	var lost disconnects
	var token atomic.Value
	token.Store(c.token("alice", "staff"))
	alice := c.connect(t, kgo.WithHooks(&lost), kgo.SASL(oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		return oauth.Auth{Token: token.Load().(string)}, nil
	})))
	apitest.Must(t, writeToT(t, alice))
	member := patternMember{client: alice}
	member.awaitTopics(t, 1)

	token.Store(c.token("alice", "staff", "guests"))
	var first error
	apitest.Eventually(t, "a write fails", func() bool {
		first = writeToT(t, alice)
		return first != nil
	})
	if !errors.Is(first, kerr.TopicAuthorizationFailed) {
		t.Errorf("got %v, want a denial and no failed login", first)
	}

	member.awaitTopics(t, 2)
	if n := lost.Load(); n > 0 {
		t.Errorf("the client has lost %d connections", n)
	}
}

func TestHTTPReadsGroupsIfAnyListenerDoes(t *testing.T) {
	t.Parallel()
	c, settings := newStaffCluster(t)
	delete(settings, principals.GroupsClaimKey)
	settings["listeners"] += ",STAFF://127.0.0.1:0"
	settings["listener.security.protocol.map"] = "SASL_PLAINTEXT:SASL_PLAINTEXT,STAFF:SASL_PLAINTEXT"
	settings["listener.name.staff.sasl.enabled.mechanisms"] = "OAUTHBEARER"
	settings["listener.name.staff."+principals.GroupsClaimKey] = "groups"
	c.open(t, settings)

	c.overHTTP(t, 0, c.token("alice", "staff")).want("POST", recordsOfT, "1", 200)
}

func TestRESTProxyMatchesAPatternAgainForOtherGroups(t *testing.T) {
	t.Parallel()
	c, settings := newStaffCluster(t)
	settings["offsets.topic.num.partitions"] = "1"
	settings["group.consumer.min.heartbeat.interval.ms"] = "100"
	settings["group.consumer.heartbeat.interval.ms"] = "100"
	c.open(t, settings)
	apitest.Must(t, c.root.CreateACLs(t.Context(), admin.ACL{Principal: "User:alice", Operation: acl.Read, ResourceType: acl.Group, Resource: "g"}))

	const instance = "/consumers/g/instances/c"
	before := c.overHTTP(t, 0, c.token("alice", "newcomers")).with("Content-Type: application/vnd.kafka.v2+json")
	before.want("POST", "/consumers/g", `{"name":"c"}`, 200)
	before.want("POST", instance+"/subscription", `{"topic_pattern":".*"}`, 204)
	before.want("GET", instance+"/subscription", "", 200, "[]")

	after := c.overHTTP(t, 0, c.token("alice", "staff"))
	apitest.Eventually(t, "the subscription has the topic of the new group", func() bool {
		after.want("GET", instance+"/records?timeout=1", "", 200)
		topics, _ := after.want("GET", instance+"/subscription", "", 200)
		return strings.Contains(topics, `["t"]`)
	})
}
