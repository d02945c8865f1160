package server

import (
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/ops/schemaclient"
	"github.com/millrace/millrace/internal/protocol/schemas"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

func TestConsoleKeepsAFormOverALogin(t *testing.T) {
	t.Parallel()
	b := openBroker(t, httpLoginConfig(t))
	changeUser(t, b, "alice", "a")
	c := apiClient{TB: t, broker: b}

	alice := c.logIn("alice", "a")
	form := alice.fillIn("/ui/create-topic", "name=typed-name&keyed=true&password=typed-secret")
	alice.want("POST", "/ui/logout", "", 303)

	login := alice.change("/ui/create-topic", form)
	page, _ := c.want("GET", login, "", 200, "Your login has ended")
	c.wantNone(login+page, "typed-")

	draft := c.change(login, "name=alice&password=a")
	c.want("GET", draft, "", 303)

	alice = c.logIn("alice", "a")
	page, _ = alice.want("GET", draft, "", 200, `value="typed-name"`, `value="true" selected`, `action="create-topic"`)
	c.wantNone(page, "typed-secret")
	alice.want("GET", "/ui/topic?topic=typed-name", "", 404)
	alice.want("POST", "/ui/create-topic", hiddenFields(page)+"&name=typed-name", 200, "is created")

	alice.want("GET", "/ui/create-topic?draft=1-unknown", "", 200, "Fill it in again")
	login = c.change("/ui/produce?topic=typed-name", "ticket=1-x&key=first&value="+strings.Repeat("x", 3<<20))
	alice.want("GET", c.change(login, "name=alice&password=a"), "", 200, "too large to be kept whole", `value="first"`)
}

func TestConsoleKeepsAFormWhoseTopicIsAway(t *testing.T) {
	t.Parallel()
	c, _ := openAPIBroker(t, 1)
	form := c.fillIn("/ui/produce?topic=t", "value=typed")
	c.want("POST", "/ui/delete-topic?topic=t", "step=apply&confirm=t", 200)

	page, _ := c.want("POST", "/ui/produce?topic=t", form, 404, "Your input is kept")
	c.want("POST", "/ui/create-topic", "name=t", 200)
	c.want("GET", "/ui/"+c.attribute(page, `class="button " href`), "", 200, "typed</textarea>")

	// A preview does not send the field that was emptied.
	c.want("POST", "/ui/set-config?topic=t&key=retention.ms", "step=edit&unit=d", 200, `name="value" value=""`)
}

func TestConsoleReadsRetentionsAndAges(t *testing.T) {
	t.Parallel()
	c, kafka := openAPIBroker(t, 1)
	const retention = "/ui/set-config?topic=t&key=retention.ms"
	c.want("POST", retention, "value=forever&unit=d&step=apply", 200, "is now no limit")
	c.want("GET", retention, "", 200, `value="forever"`, `<option value="" selected>`)
	c.want("GET", "/ui/set-config?topic=t&key=max.compaction.lag.ms", "", 200, `value="no limit"`, `<option value="" selected>`)
	c.want("POST", retention, "value=1440&unit=", 400, "give it a unit", `value="1440"`)
	c.want("POST", retention, "value=7&unit=d", 200, "will be deleted")

	c.want("POST", "/ui/set-config?topic=t&key=cleanup.policy", "value=compact&step=apply&confirm=t", 200)
	page, _ := c.want("POST", retention, "value=7&unit=d", 200, "nothing expires")
	c.wantNone(page, "will be deleted")

	c.want("POST", recordsOfT+"?key=k", "a", 200)
	apitest.Must(t, kadm.NewClient(kafka).CommitAllOffsets(t.Context(), "g", kadm.Offsets{"t": {0: {Topic: "t", At: 1, LeaderEpoch: -1}}}))
	c.want("POST", "/ui/reset-group?id=g", "to=position&value=1h", 200, "Reads 1 again", "--to 1h")
	c.wantValues("from=1h", "a")
}

func TestConsoleSetsThePolicyThatARefusalAdvises(t *testing.T) {
	t.Parallel()
	c, _ := openAPIBroker(t, 1)
	const register, level = "/ui/register-schema", "/ui/set-compatibility?subject=s"
	form := func(properties string) string {
		return "step=apply&name=s&type=JSON&schema=" + url.QueryEscape(`{"type":"object","properties":{`+properties+`}}`)
	}
	second := form(`"a":{"type":"string"},"b":{"type":"string"}`)

	c.want("POST", register, form(`"a":{"type":"string"}`), 200)
	c.want("POST", register, second, 409, "LENIENT", `href="set-compatibility?subject=s" target="_blank"`)
	c.want("POST", level, "level=default&policy=LENIENT", 200, "millrace schema config s --compatibility default --policy LENIENT")
	c.want("POST", register, second, 200, "Registered as version 2")

	c.want("POST", level, "level=FULL&policy=default", 200)
	page, _ := c.want("GET", "/config/s", "", 200, "FULL")
	c.wantNone(page, "LENIENT")
}

func TestConsoleStoresNoInheritedSettingOnASubject(t *testing.T) {
	t.Parallel()
	c, kafka := openAPIBroker(t, 1)
	const form = "/ui/set-compatibility?subject=s"
	registry := schemaclient.OverKafka(kafka)
	configure := func(subject string, config schemas.Config) {
		apitest.Must(t, registry.Configure(t.Context(), subject, config))
	}

	configure("", schemas.Config{Compatibility: "FORWARD", Normalize: new(true)})
	configure("s", schemas.Config{Policy: "LENIENT"})
	page, _ := c.want("GET", form, "", 200, `value="default" selected`, `value="LENIENT" selected`)
	c.wantNone(page, `value="FORWARD" selected`)

	c.want("POST", form, "level=default&policy=STRICT", 200)
	configure("", schemas.Config{Compatibility: "FULL", Normalize: new(false)})
	c.want("GET", "/config/s", "", 200, "FULL", "STRICT", `"normalize":false`)
}

func TestConsoleRefusesAnACLThatMatchesNothing(t *testing.T) {
	t.Parallel()
	root, red := openTeamConsole(t)
	for form, reason := range map[string]string{
		"user=red&operation=Read&type=topic&resource=*&prefixed=on":   "untick",
		"user=red&operation=Read&type=topic&resource=a,b":             "one topic at a time",
		"user=red&operation=Read&type=group&resource=a,b":             "not a list",
		"user=red,blue&operation=Read&type=topic&resource=a":          "not a list",
		"user=red&operation=Read&type=group&resource=*&prefixed=on":   "would match nothing",
		"user=red&operation=Write&type=group&resource=a":              "It has: Read, Describe, Delete",
		"user=red&operation=Read&type=transactional-id&resource=a":    "does not apply",
		"user=red&operation=Read&type=cluster&resource=kafka-cluster": "does not apply",
	} {
		root.want("POST", "/ui/add-acl", form, 400, reason, `value="red`)
	}
	root.want("GET", "/ui/check?user=red&operation=Write&type=group&resource=a", "", 400, "does not apply")
	root.want("GET", "/ui/acls", "", 200, "No ACLs yet")

	// These are single names: that of a certificate, and one under which a client was denied.
	root.want("POST", "/ui/add-acl", "user="+url.QueryEscape("CN=a,O=b")+"&operation=Read&type=topic&resource=a", 200)
	red.want("GET", "/ui/group?id=a,b", "", 403)
	root.want("POST", "/ui/add-acl", "user=red&operation=Read&type=group&resource=a,b", 200)
}
