package server

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/api/apitest"
)

// confirmErasure opens the preview of an erasure, and returns its form as the user sends it.
func (c apiClient) confirmErasure(path string, texts ...string) (form string) {
	c.Helper()
	preview, _ := c.want("GET", path, "", 200, append(texts, "This cannot be undone")...)
	return hiddenFields(preview) + "&step=apply&confirm=erase"
}

// awaitErasure reloads a status, in real time, until the erasure is finished.
func (c apiClient) awaitErasure(path string) {
	c.Helper()
	c.awaitStatus(path, "is finished")
}

func (c apiClient) awaitStatus(path, verdict string) {
	c.Helper()
	apitest.Eventually(c, "the erasure "+verdict, func() bool {
		page, _ := c.want("GET", path, "", 200)
		return strings.Contains(page, verdict)
	})
}

func TestConsoleErasesWhatItHasShown(t *testing.T) {
	t.Parallel()
	const key = "customer-4711"

	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	apitest.Must(t, err)
	t.Cleanup(func() { log.Close() })

	config := withKeys(testConfig(t), "millrace.audit.enable=true")
	config.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	c := apiClient{TB: t, broker: openBroker(t, config)}
	c.want("POST", "/ui/create-topic", "name=t&partitions=1", 200)
	c.want("POST", recordsOfT+"?key="+key, "first", 200)
	c.want("POST", recordsOfT+"?key=other", "stays", 200)

	path := "/ui/" + c.linkTo(c.wantMatches("search?key="+key, "t/0/0"), "Erase…")
	outdated := c.confirmErasure(path, "Erase 1 record from 1 topic?", "--key "+key)
	c.want("POST", path, strings.TrimSuffix(outdated, "erase"), 400, "type erase to confirm")
	c.want("POST", "/ui/erase?key=other", c.confirmErasure(path), 409, "other records match")

	c.want("POST", recordsOfT+"?key="+key, "second", 200)
	c.want("POST", path, outdated, 409, "other records match")
	c.want("GET", "/ui/erasures", "", 200, "Nothing was erased")

	status := c.change(path, c.confirmErasure(path, "Erase 2 records"))
	c.awaitErasure(status)
	c.wantValues("", "stays")

	list, _ := c.want("GET", "/ui/erasures", "", 200)
	c.want("GET", "/ui/"+c.linkTo(list, "Erasure 1"), "", 200, "1 of 1 is clean", "Not reached")

	var audit string
	apitest.Eventually(t, "the erasure is audited", func() bool {
		audit, _ = c.want("GET", "/ui/export?topic=__audit&format=ndjson", "", 200)
		return strings.Contains(strings.ToLower(audit), "eras")
	})
	metrics, _ := c.want("GET", "/metrics", "", 200)
	logged, err := os.ReadFile(log.Name())
	apitest.Must(t, err)
	c.wantNone(status+audit+metrics+string(logged), key)
}

func TestConsoleErasesByRecordTextAndFilter(t *testing.T) {
	t.Parallel()
	c, _ := openAPIBroker(t, 1)
	for _, value := range []string{"by place", "by text", `{"total":120}`, "stays"} {
		c.want("POST", recordsOfT, value, 200)
	}

	record, _ := c.want("GET", "/ui/record?topic=t&partition=0&offset=0", "", 200)
	for _, href := range []string{c.linkTo(record, "Erase…"), "erase?text=by+text&until=1h", "erase?filter=value.total+>+100"} {
		c.awaitErasure(c.change("/ui/"+href, c.confirmErasure("/ui/"+href, "Erase 1 record")))
	}
	c.wantValues("", "stays")

	c.want("POST", "/ui/create-topic", "name=table&keyed=true", 200)
	c.want("POST", strings.Replace(recordsOfT, "/t/", "/table/", 1)+"?key=k", "secret", 200)
	refusal, _ := c.want("GET", "/ui/erase?text=secret", "", 409, "an older value would return")
	path := "/ui/" + c.linkTo(refusal, "Preview with whole keys")
	c.awaitStatus(c.change(path, c.confirmErasure(path, "gets 1 tombstone", "--whole-keys")), "waits for older copies to expire")

	nothing, _ := c.want("GET", "/ui/erase?text=secret", "", 200, "No record matches")
	c.wantNone(nothing, `value="apply"`)

	c.want("GET", "/ui/erase", "", 400, "Nothing is chosen")
	c.want("GET", "/ui/erase?key=k&text=a", "", 400, "cannot be combined")
	c.want("GET", "/ui/erase?text=a&trace=1", "", 400, "trace id")
	c.want("GET", "/ui/erase?text=a&topics=u", "", 404, "No topic")
	c.want("GET", "/ui/erasure?number=x", "", 400)
	c.want("GET", "/ui/erasure?job=1-x", "", 404, "erase what is left")
}

func TestConsoleErasesOnlyWithTheRights(t *testing.T) {
	t.Parallel()
	b := openBroker(t, httpLoginConfig(t, "millrace.authorizer=enforce", "super.users=User:root"))
	changeUser(t, b, "root", "r")
	changeUser(t, b, "alice", "a")
	c := apiClient{TB: t, broker: b}
	root, alice := c.as("root:r"), c.as("alice:a")
	root.want("POST", "/ui/create-topic", "name=t&partitions=1", 200)
	root.want("POST", recordsOfT+"?key=k", "secret", 200)

	const path = "/ui/erase?key=k&topics=t"
	for _, operation := range []string{"Describe", "Read", "Alter"} {
		root.want("POST", "/ui/add-acl", "user=alice&type=topic&resource=t&operation="+operation, 200)
		alice.want("POST", path, root.confirmErasure(path), 403)
	}

	root.want("POST", "/ui/add-acl", "user=alice&type=topic&resource=t&operation=Delete", 200)
	status := alice.change(path, alice.confirmErasure(path))
	alice.awaitErasure(status)
	root.want("GET", status, "", 404)
}

// Nobody looks at the job's own page here, as after a closed tab.
func TestEveryConsoleSaysThatAnErasureLacksOrders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newRPCCluster(t)
		for i, address := range []string{"host1:4", "host2:4", "host3:4"} {
			cluster.configs[i].Settings["millrace.http.api"] = "open"
			cluster.configs[i].Settings["transaction.state.log.num.partitions"] = "1"
			cluster.configs[i].HTTPAddr = address
		}
		cluster.open(0, 1, 2)
		first, other := apiClient{TB: t, broker: cluster.brokers[0]}, apiClient{TB: t, broker: cluster.brokers[1]}
		createTopic1(t, cluster.client(), "t", 3, 3)

		// The open transaction keeps the job from its look for late dead letters.
		producer := cluster.client(kgo.TransactionalID("open"))
		apitest.Must(t, producer.BeginTransaction())
		apitest.Must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte("k"), Value: []byte("secret")}).FirstErr())

		const path = "/ui/erase?key=k&topics=t"
		first.change(path, first.confirmErasure(path, "Erase 1 record"))
		other.awaitPage("/ui/erasures", "to look for late dead letters")

		deleted, err := kadm.NewClient(cluster.client()).DeleteTopic(t.Context(), "t")
		apitest.Must(t, errors.Join(err, deleted.Err))
		other.awaitPage("/ui/erasure?number=1", "Erasure 1 has stopped before its end")
		other.want("GET", "/ui/erasures", "", 200, "since the search are not covered")
	})
}
