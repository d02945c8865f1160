package server

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/server/internal/logging"
)

var updateReference = flag.Bool("update", false, "write the pages under docs/reference anew")

// page is a generated page of the manual.
type page struct{ strings.Builder }

func newPage(title string) *page {
	p := &page{}
	p.line("# %s\n\n<!-- Generated from the tables in server/ by `make docs`. Do not edit. -->", title)
	return p
}

func (p *page) line(format string, args ...any) { fmt.Fprintf(p, format+"\n", args...) }

func (p *page) row(cells ...string) { p.line("| %s |", strings.Join(cells, " | ")) }

func (p *page) table(headers ...string) {
	p.line("")
	p.row(headers...)
	p.line("%s|", strings.Repeat("|---", len(headers)))
}

// check compares the page with its file, or writes that.
func (p *page) check(t *testing.T, name string) {
	t.Helper()
	path := filepath.Join("..", "docs", "reference", name)
	if *updateReference {
		succeeded(t, os.MkdirAll(filepath.Dir(path), 0o755))
		succeeded(t, os.WriteFile(path, []byte(p.String()), 0o644))
	}
	have, err := os.ReadFile(path)
	succeeded(t, err)
	if d := cmp.Diff(strings.ReplaceAll(string(have), "\r\n", "\n"), p.String()); d != "" {
		t.Errorf("%s is out of date; run make docs:\n%s", path, d)
	}
}

const configurationIntro = `
Millrace accepts every topic and broker key of Apache Kafka 4.3, with Kafka's names and units. Its own
keys begin with 'millrace.'.

- [Topic keys](#topic-keys) and [broker keys](#broker-keys) that have an effect
- [Keys with a cap](#keys-with-a-cap), [keys without effect](#keys-without-effect) and [rejected values](#rejected-values)
- [Loggers](#loggers)

## Setting a key

| For | With Millrace's command line | With a Kafka client |
|---|---|---|
| a new topic | 'millrace topic create orders -c retention.ms=86400000' | CreateTopics |
| a topic | 'millrace topic alter orders --set retention.ms=86400000' | IncrementalAlterConfigs, AlterConfigs |
| all running brokers, or one | 'millrace cluster config set log.retention.ms=86400000', with '--node 2' for one | the same |
| a broker at its start | 'millrace server -c num.partitions=6' | |

A value comes from the first of these that has one: the topic, the broker, all brokers, '-c', the default.
A change of a default also applies to existing topics.

Values read back as in Kafka: as they were set, in the usual spelling of their type ('True' as 'true',
'0.50' as '0.5'). A name that is no key is rejected, and the error suggests the nearest one.`

const capsIntro = `
## Keys with a cap

A value beyond a cap is accepted and reads back as it was set. The cap is what is in force. For a topic,
DescribeConfigs then says so in the key's documentation and in a last synonym, such as
'millrace.effective.min.insync.replicas=2'. A broker logs each capped value that it was started with.`

const ignoredIntro = `
## Keys without effect

These are checked, stored and described, with Kafka's defaults, so that tools and files made for Kafka work.
Their documentation begins with "Has no effect", and a broker logs each one that it was started with.
Topic keys are marked; the others are broker keys.`

const rejectedIntro = `
## Rejected values

These keys accept only their default or an empty value, since any other would promise what Millrace does
not do. A password is rejected with any value, and is never stored, logged or repeated in an error.`

const otherRejections = `
Also rejected:

- Keys that begin with 'listener.name.', other than those above. A broker has one listener for clients.
- Listeners that use TLS or SASL, a second listener for clients, and a second folder in 'log.dirs'.
- Host names in 'max.connections.per.ip.overrides'. Use IP addresses.
- A limit on connections that would keep the client that sets it from connecting again.
- Another 'cleanup.policy' for an internal topic. Its other keys can be set, and these have an effect: %s.
- Keys of groups and of client metrics subscriptions. Both kinds of resource are described as empty.

## Loggers

The level of a running broker's log can be changed, for all of it ('root') or for one value of the
'component' field. A change lasts until the broker stops.

~~~text
kafka-configs.sh --bootstrap-server localhost:9092 --entity-type broker-loggers --entity-name 1 \
  --alter --add-config replication=DEBUG
~~~

- Loggers: %s.
- Levels: %s. 'TRACE' logs no more than 'DEBUG', and 'FATAL' logs nothing.
- A logger without a level of its own, or whose level is deleted, follows 'root'. That starts at '--log-level'.
- The Raft library's own messages are logged only for replicas that were opened at level 'DEBUG'.`

// markdown turns the quotes of the texts above into backquotes, which a raw string cannot hold.
var markdown = strings.NewReplacer("'s ", "'s ", "'", "`", "~~~", "```").Replace

func quoted(names ...string) string { return "`" + strings.Join(names, "`, `") + "`" }

func TestReferenceConfiguration(t *testing.T) {
	p := newPage("Configuration")
	p.line("%s", markdown(configurationIntro))
	effective := func(keys []configKey) []configKey {
		return slices.DeleteFunc(slices.Clone(keys), func(k configKey) bool { return k.ignored() || k.unsupported != "" })
	}
	p.line("\n## Topic keys\n\nAll can be altered at any time, except `millrace.durability`.")
	p.table("Key", "Type", "Default", "Values", "Broker key for the default", "Meaning")
	for _, k := range effective(topicKeys) {
		var defaults []string
		for _, s := range k.broker {
			defaults = append(defaults, quoted(s.key))
		}
		p.row(quoted(k.name), strings.ToLower(k.kind.String()), defaultText(&k), valuesText(&k), strings.Join(defaults, ", "), prose(k.doc))
	}
	p.line("\n## Broker keys\n\nA key that is set \"at start\" needs `-c` and a restart. One that is set \"any time\" can also be altered\nwhile brokers run.")
	p.table("Key", "Type", "Default", "Values", "Set", "Meaning")
	for _, k := range effective(brokerKeys) {
		when := "at start"
		if k.name == drainedKey || k.name == cordonedKey {
			when = "while running"
		} else if k.alterable() {
			when = "any time"
		}
		p.row(quoted(k.name), strings.ToLower(k.kind.String()), defaultText(&k), valuesText(&k), when, prose(k.doc))
	}
	p.caps()
	p.line("%s", markdown(ignoredIntro))
	p.byReason((*configKey).whyIgnored)
	p.line("%s", markdown(rejectedIntro))
	p.byReason(func(k *configKey) string { return k.unsupported })
	p.line(markdown(otherRejections), quoted(internalKeys...), quoted(logging.Loggers()...), quoted(logging.LevelNames()...))
	p.check(t, "configuration.md")
}

// prose keeps a key's documentation from being read as Markdown.
var prose = strings.NewReplacer("*", `\*`, "__", `\_\_`, "|", `\|`).Replace

// eachKey calls do with every topic key and then every broker key, and the key's name for a list.
func eachKey(do func(k *configKey, label string)) {
	for i := range topicKeys {
		do(&topicKeys[i], quoted(topicKeys[i].name)+" (topic)")
	}
	for i := range brokerKeys {
		do(&brokerKeys[i], quoted(brokerKeys[i].name))
	}
}

func (p *page) caps() {
	p.line("%s", markdown(capsIntro))
	p.table("Key", "At least", "At most")
	p.row(quoted(minInSyncKey)+" (topic)", "a majority of the replicas", "the number of replicas")
	text := func(n *int64) string {
		if n == nil {
			return ""
		}
		return strconv.FormatInt(*n, 10)
	}
	eachKey(func(k *configKey, label string) {
		if k.least != nil || k.most != nil {
			p.row(label, text(k.least), text(k.most))
		}
	})
}

// byReason lists the keys for which there is a reason, those with the same one together.
func (p *page) byReason(reasonOf func(*configKey) string) {
	var reasons []string
	labels := map[string][]string{}
	eachKey(func(k *configKey, label string) {
		reason := reasonOf(k)
		if reason != "" && labels[reason] == nil {
			reasons = append(reasons, reason)
		}
		labels[reason] = append(labels[reason], label)
	})
	p.table("Why", "Keys")
	for _, reason := range reasons {
		p.row(prose(reason), strings.Join(labels[reason], ", "))
	}
}

func defaultText(k *configKey) string {
	switch {
	case k.fixed:
		return "the flag's"
	case k.value == "":
		return "none"
	case k.value == maxLong || k.value == maxInt:
		return "no limit"
	}
	return quoted(k.value)
}

func valuesText(k *configKey) string {
	if len(k.oneOf) > 0 {
		return quoted(k.oneOf...)
	}
	if k.low == anyNumber || !slices.Contains([]kmsg.ConfigType{typeShort, typeInt, typeLong, typeDouble}, k.kind) {
		return ""
	}
	text := fmt.Sprintf("from %d", k.low)
	if k.high != 0 {
		text = fmt.Sprintf("%d to %d", k.low, k.high)
	}
	if k.notZero {
		text += ", not 0"
	}
	return text
}

// apiPurposes says what each API of the table is used for.
var apiPurposes = map[string]string{
	"Produce":                     "Write record batches, also idempotently.",
	"Fetch":                       "Read record batches, with incremental fetch sessions.",
	"ListOffsets":                 "Find the first or last offset of a partition, or the one for a timestamp, with its leader epoch.",
	"Metadata":                    "List brokers, topics and leaders; create a topic on first use.",
	"OffsetCommit":                "Store a group's committed offsets, by topic name or id.",
	"OffsetFetch":                 "Read a group's committed offsets, by topic name or id.",
	"FindCoordinator":             "Find the broker that coordinates a group.",
	"JoinGroup":                   "Join a group of the classic protocol, also as a static member.",
	"Heartbeat":                   "Stay in a group, and learn of a rebalance.",
	"LeaveGroup":                  "Leave a group, or remove members from it.",
	"SyncGroup":                   "Distribute a group's assignment.",
	"DescribeGroups":              "Show the state, members, assignment and authorized operations of groups.",
	"ListGroups":                  "List the groups that a broker coordinates.",
	"ApiVersions":                 "List the versions in this table.",
	"CreateTopics":                "Create topics.",
	"DeleteTopics":                "Delete topics.",
	"DeleteRecords":               "Delete the records of a partition below an offset, also with an empty `cleanup.policy`.",
	"InitProducerId":              "Get an id for an idempotent producer. Transactional ids are rejected.",
	"OffsetForLeaderEpoch":        "Find where a leader epoch ended.",
	"DescribeConfigs":             "Read the [configuration](configuration.md) of topics, brokers and loggers.",
	"AlterConfigs":                "Replace the configuration of a topic or broker.",
	"DescribeLogDirs":             "Show the sizes of replicas and of the volume. A drained broker's folder is cordoned.",
	"CreatePartitions":            "Add partitions to topics.",
	"DeleteGroups":                "Delete groups that have no members.",
	"ElectLeaders":                "Move leadership to preferred replicas. There are no unclean elections.",
	"IncrementalAlterConfigs":     "Alter single keys of a topic or broker, or the level of a logger.",
	"AlterPartitionReassignments": "Move replicas to other brokers, or cancel a move.",
	"ListPartitionReassignments":  "List the moves in progress.",
	"OffsetDelete":                "Delete some committed offsets of a group.",
	"DescribeQuorum":              "Show the Raft state of the cluster's metadata.",
	"DescribeCluster":             "Show the cluster's id, controller and brokers.",
	"UnregisterBroker":            "Remove a broker that is down and holds no replica.",
	"ListConfigResources":         "List the topics, brokers and loggers that have a configuration.",
	"DescribeTopicPartitions":     "List topics and partitions, page by page.",
}

// missingAPIs are the APIs that Kafka offers to clients and Millrace does not, by feature.
var missingAPIs = []struct {
	feature string
	keys    []int16
}{
	{"Transactions", []int16{24, 25, 26, 27, 28, 65, 66}},
	{"Authentication", []int16{17, 36, 38, 39, 40, 41, 50, 51}},
	{"Authorization", []int16{29, 30, 31}},
	{"Client quotas", []int16{48, 49}},
	{"Consumer groups of KIP-848", []int16{68, 69}},
	{"Share groups", []int16{76, 77, 78, 79, 90, 91, 92}},
	{"Streams groups", []int16{88, 89}},
	{"Client metrics", []int16{71, 72}},
	{"Several data folders", []int16{34}},
	{"Feature versions", []int16{57}},
	{"Inspecting producers", []int16{61}},
	{"Choosing the voters of the metadata quorum", []int16{80, 81}},
}

func TestReferenceKafkaAPIs(t *testing.T) {
	p := newPage("Kafka APIs")
	p.line(`
A broker serves the APIs and versions below, and any broker accepts the administrative ones.
[Coming from Kafka](../coming-from-kafka.md) lists where a response differs from Kafka's.

## Served`)
	p.table("Key", "API", "Versions", "Used to")
	for _, a := range table {
		versions, purpose := fmt.Sprintf("%d to %d", max(a.min, a.served), a.max), apiPurposes[a.name]
		if a.min == a.max {
			versions = fmt.Sprint(a.max)
		}
		if purpose == "" {
			t.Errorf("apiPurposes has nothing for %s", a.name)
		}
		if a.served > a.min {
			purpose += fmt.Sprintf(" As in Kafka, versions from %d are advertised, and those below %d close the connection.", a.min, a.served)
		}
		p.row(fmt.Sprint(a.key), a.name, versions, purpose)
	}
	p.line(`
## Not served

ApiVersions does not list these, so clients report them as unsupported. A request with such a key, or
with a version that is not served, closes the connection. The APIs that only Kafka's brokers and
controllers send to each other are not served either.`)
	p.table("Feature", "APIs")
	for _, missing := range missingAPIs {
		var names []string
		for _, key := range missing.keys {
			if names = append(names, kmsg.NameForKey(key)); lookup(table[:], key) != nil {
				t.Errorf("%s is served: take it out of missingAPIs", kmsg.NameForKey(key))
			}
		}
		p.row(missing.feature, strings.Join(names, ", "))
	}
	p.check(t, "kafka-apis.md")
}
