package server

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"html"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/server/internal/api/apitest"
	"github.com/millrace/millrace/server/internal/http/console"
	"github.com/millrace/millrace/server/internal/http/restproxy"
)

func (c apiClient) logIn(name, password string) apiClient {
	c.Helper()
	_, h := c.want("POST", "/ui/login?next=//elsewhere.example", "name="+name+"&password="+password, 303)
	cookie, attributes, _ := strings.Cut(h.Get("Set-Cookie"), ";")
	if !strings.Contains(attributes, "HttpOnly; SameSite=Strict") || h.Get("Location") != "./" {
		c.Errorf("the login has the headers %v", h)
	}
	return c.with("Cookie: " + cookie)
}

func TestConsoleAndProxyHaveNoRightsOfTheirOwn(t *testing.T) {
	b := openBroker(t, httpLoginConfig(t, "millrace.authorizer=enforce", "super.users=User:root", "listener.name.sasl_plaintext.sasl.enabled.mechanisms=PLAIN"))
	changeUser(t, b, "root", "r")
	changeUser(t, b, "alice", "a")
	c := apiClient{TB: t, broker: b}
	root, alice := c.logIn("root", "r"), c.logIn("alice", "a")
	root.want("POST", "/ui/create-topic", "name=secret&keyed=true", 200)
	wantCode(t, dialPlain(t, b, "root", "r"), scheduleRequest("secret", 1), nil)
	const query = "?topic=secret&id=g&broker=1&partition=0&offset=0&user=root&operation=Read&type=topic&resource=x"
	c.as("root:r").registers("secret-value", `"int"`, 1)
	for _, pattern := range slices.Concat(console.Patterns(), restproxy.Patterns()) {
		method, path, _ := strings.Cut(strings.NewReplacer("{$}", "", "{topic}", "secret", "{partition}", "0").Replace(pattern), " ")
		caller, body, withoutLogin := alice, "name=other&step=apply", 303
		if !strings.HasPrefix(path, console.Prefix) {
			caller, body, withoutLogin = c.as("alice:a"), "", 401
			root.want(method, path, body, 401) // a cookie is only for the console
		}
		c.want(method, path+query, body, withoutLogin)
		if method != "GET" || strings.Contains(path, "/instances/") {
			c.as("root:r").with("Sec-Fetch-Site: same-site").want(method, path+query, body, 403, "another origin")
		}
		switch {
		case path == "/ui/schema":
			caller.want(method, path+"?subject=secret-value", "", 404)
			caller.want(method, path+"?id=1", "", 403)
		case path == "/ui/client":
			root.want(method, path+"?id=millrace-http", "", 200, "root at")
			if text, _ := caller.want(method, path+"?id=millrace-http", "", 200); strings.Contains(text, "root at") {
				t.Errorf("%s shows the client of another user", path)
			}
		case path == "/ui/key", path == "/ui/scheduled":
			root.want(method, path+query+"&key=k", "", 200, "By key", "Scheduled")
			if text, _ := caller.want(method, path+query+"&key=k", "", 403); strings.Contains(text, "By key") || strings.Contains(text, "Scheduled") {
				t.Errorf("%s tells the topic's kind", path)
			}
		case path == "/ui/logout":
		case path == "/ui/erasure":
			caller.want(method, path+"?number=1", "", 404)
		case path == "/ui/result":
			caller.want(method, path+query, "", 404)
		case strings.Contains(path, "/instances/"):
			caller.want(method, path, body, 404, "40403")
		case method == "GET" && slices.Contains(strings.Fields("/ui/ /ui/flow /ui/topics /ui/groups /ui/schemas /ui/search /ui/erasures /ui/clients /ui/connect /ui/create-topic /topics /brokers /v3/clusters"), path):
			if text, _ := caller.want(method, path, "", 200); strings.Contains(text, "secret") {
				t.Errorf("%s names the topic", path)
			}
		default:
			caller.want(method, path+query, body, 403)
		}
	}
	name, value, _ := strings.Cut(alice.headers[0], "=")
	content, _ := base64.RawURLEncoding.DecodeString(value)
	c.with(name+"="+base64.RawURLEncoding.EncodeToString(bytes.Replace(content, []byte("alice"), []byte("root"), 1))).want("GET", "/ui/", "", 303)
	root.want("POST", "/ui/reset-password?user=alice", "step=apply&confirm=alice", 200, "only this once")
	alice.want("GET", "/ui/", "", 303)
	root.want("POST", "/ui/logout", "", 303)
	root.want("GET", "/ui/", "", 303)
	c.logIn("root", "r").want("POST", "/ui/delete-user?user=alice", "step=apply&confirm=alice", 200, "is deleted")
}

// browse returns the offsets on all pages of a list of records, by partition.
func (c apiClient) browse(query string) map[string][]string {
	found := map[string][]string{}
	for next := []string{"", "records?topic=t&" + query}; next != nil; {
		text, _ := c.want("GET", console.Prefix+html.UnescapeString(next[1]), "", 200)
		for _, row := range regexp.MustCompile(`partition">(\d+)</span><span class="number offset">(\d+)<`).FindAllStringSubmatch(text, -1) {
			found[row[1]] = append(found[row[1]], row[2])
		}
		next = regexp.MustCompile(`id="more" href="(.*?)"`).FindStringSubmatch(text)
	}
	return found
}

func TestConsolePagesHaveEachRecordOnce(t *testing.T) {
	c, kafka := openAPIBroker(t, 3)
	random := rand.New(rand.NewPCG(1, 2))
	var all []*kgo.Record
	for i := range 900 {
		all = append(all, &kgo.Record{Topic: "t", Key: fmt.Append(nil, "k", random.IntN(9)), Value: fmt.Append(nil, "=", i),
			Timestamp: time.Now().Add(-time.Duration(random.IntN(1000)) * time.Second)})
	}
	apitest.Must(t, kafka.ProduceSync(t.Context(), all...).FirstErr())
	_, err := kadm.NewClient(kafka).DeleteRecords(t.Context(), kadm.Offsets{"t": {all[0].Partition: {Topic: "t", Partition: all[0].Partition, At: 1}}})
	apitest.Must(t, err)
	for query, text := range map[string]string{"": "", "q==3": "=3", "q=77": "77", "q=k4&in=key": "k4"} {
		want := map[string][]string{}
		for _, r := range all[1:] {
			if p := fmt.Sprint(r.Partition); strings.Contains(string(r.Key)+string(r.Value), text) {
				want[p] = append(want[p], fmt.Sprint(r.Offset))
			}
		}
		forward, backward := c.browse(query+"&from=start"), c.browse(query)
		for _, offsets := range backward {
			slices.Reverse(offsets)
		}
		if !maps.EqualFunc(forward, want, slices.Equal) || !maps.EqualFunc(backward, want, slices.Equal) {
			t.Errorf("%q: forward %v, backward %v, want %v", query, forward, backward, want)
		}
	}
	c.want("GET", "/ui/export?topic=t&format=csv", "", 200, ",'=5,")
	c.with("Host: elsewhere.example").want("GET", "/ui/", "", 421)
}

// Of 3,000 offsets, compaction leaves some at each end, with a hole of many pages between them.
func TestConsolePagesAndExportsACompactedTopic(t *testing.T) {
	b := openBroker(t, withKeys(testConfig(t), "log.cleanup.policy=compact log.cleaner.max.compaction.lag.ms=1 log.cleaner.backoff.ms=20 "+
		"millrace.cleaner.horizon.interval.ms=10 log.retention.check.interval.ms=20"))
	createTopic1(t, apitest.NewClient(t, []string{b.KafkaAddr()}), "t", 1, 1)
	c := apiClient{TB: t, broker: b}
	var want []string
	for hundred := range 30 {
		var lines strings.Builder
		for i := 100 * hundred; i < 100*(hundred+1); i++ {
			key := "replaced"
			if i%7 == 1 && (i < 500 || i > 2500) {
				key = fmt.Sprint(i)
			}
			if fmt.Fprintf(&lines, `{"key":%q,"value":"v%d"}`+"\n", key, i); key != "replaced" || i == 2999 {
				want = append(want, fmt.Sprint(i))
			}
		}
		c.with(asLines).want("POST", recordsOfT, lines.String(), 200)
	}
	apitest.Eventually(t, "the topic is compacted", func() bool {
		values, _ := c.values("")
		return len(values) == len(want)
	})
	for _, query := range []string{"", "q=v"} {
		forward, backward := c.browse(query + "&from=start")["0"], c.browse(query)["0"]
		if slices.Reverse(backward); !slices.Equal(forward, want) || !slices.Equal(backward, want) {
			t.Errorf("%q: forward %v, backward %v, want %v", query, forward, backward, want)
		}
	}
	var exported []string
	for _, r := range c.storedIn("t") {
		exported = append(exported, strings.TrimPrefix(string(r.Value), "v"))
	}
	wantText(t, exported, fmt.Sprint(want))
	for _, offset := range []string{"2", "1500", "3000", "3001", "9223372036854775807"} {
		c.want("GET", "/ui/record?topic=t&partition=0&offset="+offset, "", 409, "no record at offset "+offset)
	}
}

func TestConsoleShowsRecordsAsText(t *testing.T) {
	c, _ := openAPIBroker(t, 1)
	c.want("POST", recordsOfT+"?key=<i>&header=<i>:<i>", "<i>\u202e", 200)
	if text, _ := c.want("GET", "/ui/records?topic=t", "", 200, `&lt;i&gt;\u202e`); strings.Contains(text, "<i>") || strings.Contains(text, "\u202e") {
		t.Errorf("a record has become markup:\n%s", text)
	}
	c.want("POST", "/ui/upload?topic=t", "as=json&file={}{}", 400, "a line of its own")
}

func TestConsoleHintsAndExports(t *testing.T) {
	t.Parallel()
	c, _ := openAPIBroker(t, 1)
	for _, value := range []string{`{"total":100}`, `{"total":101}`, "value.total > 100", "a;=1+1;b\n@c"} {
		c.want("POST", recordsOfT+"?header=h:%3B-1", value, 200)
	}
	for query, want := range map[string]string{
		"q=value.total+>+100": "[1]", "q=value.total+>+100&in=text": "[2]", "q=value.total": "[2]", "q=value.total+>": "[2]",
		"from=start": "[0 1 2 3]", "from=1200": "[]", "from=-15m": "[0 1 2 3]",
	} {
		wantText(t, c.browse(query)["0"], want)
	}
	c.want("GET", "/ui/export?topic=t&format=csv&from=3", "", 200, ",\"a;'=1+1;b\n'@c\",", ";'-1")
	for path, want := range map[string]string{
		"/ui": "ui/", "/ui?a=b": "ui/?a=b", "/api/v1": "../api/v1/", "/debug/pprof": "../debug/pprof/",
		"/ui//topics": "../../ui/topics", "//ui/": "../../ui/", "/.": "./", "/./http:elsewhere": "./http:elsewhere",
	} {
		if body, h := c.want("GET", path, "", 307); h.Get("Location") != want || body != "" {
			t.Errorf("%s leads to %s with %q, want %s", path, h.Get("Location"), body, want)
		}
	}
}

func TestConsoleListsOnlyWhatTheUserMayDescribe(t *testing.T) {
	b := openBroker(t, httpLoginConfig(t, "millrace.authorizer=enforce", "super.users=User:root"))
	changeUser(t, b, "root", "r")
	changeUser(t, b, "alice", "a")
	c := apiClient{TB: t, broker: b}
	root, alice := c.as("root:r"), c.as("alice:a")
	root.want("POST", "/ui/create-topic", "name=secret-topic", 200)
	for _, group := range []string{"billing", "secret-group"} {
		root.want("POST", "/consumers/"+group, `{"name":"c"}`, 200)
		root.want("POST", "/consumers/"+group+"/instances/c/offsets", `{"offsets":[{"topic":"secret-topic","partition":0,"offset":-1}]}`, 200)
	}
	root.want("POST", "/ui/add-acl", "user=alice&operation=Describe&type=group&resource=billing", 200)
	for _, path := range []string{"/ui/groups", "/ui/group?id=billing"} {
		root.want("GET", path, "", 200, "secret-topic")
		if text, _ := alice.want("GET", path, "", 200, "billing"); strings.Contains(text, "secret") {
			t.Errorf("%s names %s", path, regexp.MustCompile(`secret-\w+`).FindAllString(text, -1))
		}
	}
}

// BenchmarkSearchRatio searches 1 KiB events for a text that none has, and consumes them, in turn.
func BenchmarkSearchRatio(b *testing.B) {
	const count = 200_000
	c, kafka := openAPIBroker(b, 6)
	random := rand.New(rand.NewPCG(1, 2))
	for range count {
		var value []byte
		for len(value) < 1000 {
			value = fmt.Appendf(value, `{"article":"item-%x","state":"ordered","price":%d}`, random.Uint32(), random.IntN(10_000))
		}
		kafka.Produce(b.Context(), &kgo.Record{Topic: "t", Value: value}, nil)
	}
	apitest.Must(b, kafka.Flush(b.Context()))
	var searching, consuming time.Duration
	for b.Loop() {
		began := time.Now()
		c.browse("q=refunded")
		searching, began = searching+time.Since(began), time.Now()
		consumer := apitest.NewClient(b, []string{c.broker.KafkaAddr()}, kgo.ConsumeTopics("t"))
		for n := 0; n < count; {
			n += consumer.PollFetches(b.Context()).NumRecords()
		}
		consuming += time.Since(began)
	}
	b.ReportMetric(consuming.Seconds()/searching.Seconds(), "search/consume")
}

// BenchmarkListPages has 10,000 topics, each with a group that lags.
func BenchmarkListPages(b *testing.B) {
	c, kafka := openAPIBroker(b, 1)
	operator := kadm.NewClient(kafka)
	for hundred := range 100 {
		var names []string
		for i := range 100 {
			names = append(names, fmt.Sprint("name-", hundred, "-", i))
		}
		created, err := operator.CreateTopics(b.Context(), 1, 1, nil, names...)
		apitest.Must(b, cmp.Or(err, created.Error()))
		for _, name := range names {
			c.want("POST", "topics/"+name+"/records", "v", 200)
			apitest.Must(b, operator.CommitAllOffsets(b.Context(), name, kadm.Offsets{name: {0: {Topic: name, LeaderEpoch: -1}}}))
		}
	}
	for _, page := range []string{"", "topics?sort=Size", "groups?sort=Lag", "brokers"} {
		b.Run("ui/"+page, func(b *testing.B) {
			for b.Loop() {
				c.want("GET", console.Prefix+page, "", 200, "10,00")
			}
		})
	}
}
