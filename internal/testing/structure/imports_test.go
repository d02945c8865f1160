package structure

import (
	"slices"
	"strings"
	"testing"
)

// layers lists the broker's packages, lowest first. A package imports only from the rows above its
// own, so the components of one row know each other only through interfaces.
var layers = [][]string{
	{"segment/vfs", "internal/planted"},
	{"segment", "internal/invariants", "internal/unsynced", "internal/fstype"},
	{"log"},

	slices.Concat(under("replication", "metadata", "policies"), under("replication/internal", "state/witness", "base/syncutil", "raftadapter/assumptions", "base/awake", "base/timing")),
	under("replication/internal", "network/rpctls", "network/notices", "network/rounds", "raftadapter/timeouts", "raftadapter/suspend", "raftadapter/progress", "network/pipeline", "network/copyrate", "network/history", "health/clock", "health/verdict", "health/events", "metagroup/floor"),
	under("replication/internal", "network/transport", "state/metadb"),
	under("replication/internal", "state/votes", "raftadapter/raftgroup"),
	under("replication/internal", "partition/seeding", "network/rpccode", "raftadapter/raftutil", "identity/datadir", "storage/diskspace", "network/links"),
	under("replication/internal", "identity/claim", "storage/diskerr", "election/priority", "election/ranking", "storage/durable", "health/monitor"),
	under("replication/internal", "partition/replica", "metagroup", "storage/journal"),
	under("replication/internal", "election/leaders", "partition/replicaset"),
	under("replication/internal", "partition/replicastore"),
	under("replication/internal", "host/manager", "placement/membership", "placement/additions", "repair/recovery", "election/failover", "election/handover", "repair/scrub", "placement/balancer", "cleanup", "partition/backlog", "repair/offline"),
	under("replication/internal", "repair/ownfiles"),
	under("replication/internal", "host"),
	{"replication"},

	{"internal/configs", "internal/versions", "internal/inprocess/hook"},
	{"internal/recordtext", "internal/recordfilter", "internal/calendar"},
	{"internal/aggregate"},
	{"internal/search"},
	{"internal/search/scan", "internal/deadletter"},
	under("server/internal", "auth/certs", "auth/sasl", "queue/sharestate", "logging", "wire", "admission", "metrics", "coordinator", "assignor", "namepattern", "apierror", "peerdial", "clients"),
	under("server/internal", "txnrpc", "auth/oauth", "auth/users", "consumergroup", "queue/sharegroup", "redact", "auth/acl"),
	slices.Concat(under("server", "admin", "security"), under("server/internal", "groups", "network", "transactions", "auth/quota", "queue/sharerpc")),
	under("server/internal", "routing", "auth/login", "api/access", "relay", "lag", "registry"),
	under("server/internal", "nearest", "archiver", "keyindex", "readers"),
	under("server/internal", "topics", "scheduler", "api/produce", "api/fetch", "api/markers", "api/acls", "auth/audit", "http/gateway", "http/history", "queue/sharepartition"),
	under("server/internal", "http/web", "api/share"),
	under("server/internal", "api", "http/monitoring", "http/rest", "http/restproxy", "http/schemaroutes", "http/console"),
	{"server"},
	{"internal/inprocess"},
}

// testSupport are the broker's packages that only tests and test programs may import.
var testSupport = []string{
	"replication/foldertest", "server/grouptest",
	"replication/internal/testing/testutil", "replication/internal/testing/hosttest", "server/internal/api/apitest",
	"server/internal/auth/certs/certstest",
}

// areas group packages of the broker, and hold only a package comment.
var areas = slices.Concat(under("server/internal", "http", "auth", "queue"), []string{core, "server/internal"},
	under(core, "base", "network", "raftadapter", "state", "identity", "storage", "health", "partition", "election", "placement", "repair", "testing"))

// shared are the packages that the SDK and the broker both import, with those below them.
var shared = under("internal", "protocol", "rules", "ops", "timeutil", "plural", "readwatch", "httpguard", "bom", "rawjson")

// schemaPackages are shared too, but link the libraries of the formats.
var schemaPackages = under("internal/schema", "schemaformat", "schemacodec", "schemacopy")

// tools lists the clients of a cluster, lowest first. One imports only from the rows above its own.
var tools = [][]string{
	{copier},
	{"internal/tools/transfer"},
	{"internal/tools/erasure"},
	under("internal/tools", "mirror", "backup"),
}

const (
	copier    = "internal/tools/copier"
	toolsTest = "internal/tools/toolstest"
)

const (
	iceberg = "cmd/internal/connector/iceberg"
	parquet = "github.com/parquet-go/parquet-go"
)

// icebergParts lists the folders of the iceberg connector, lowest first. One imports only from itself, and
// from the rows above its own.
var icebergParts = [][]string{
	under(iceberg, "columns", "catalog"),
	under(iceberg, "datafile"),
	under(iceberg, "table", "rows"),
	under(iceberg, "source"),
	under(iceberg, "follow"),
	{iceberg},
}

// forbidden is what a package may not link, directly or through others, although the layers would
// allow it. A library is named by its import path.
var forbidden = []struct{ from, to, except, why string }{
	{from: "server/internal/wire", to: "replication", why: "framing knows nothing of the cluster"},
	{from: "server/internal/admission", to: "replication", why: "memory budgets know nothing of the cluster"},
	{from: "server/internal/network", to: "replication", why: "connections know only their Handler"},
	{from: "server/internal/network", to: "internal/configs", why: "connections get their limits as values"},
	{from: core + "/network/transport", to: "github.com/hashicorp/raft", why: "connections know no Raft: its messages are in raftadapter/raftgroup"},
	{from: "server/admin", to: "replication", except: "replication/metadata", why: "the admin service uses only the Kafka protocol"},
	{from: "server/admin", to: "github.com/hashicorp/raft", why: "the admin service uses only the Kafka protocol"},
	{from: "client/schema", to: "internal/schema/schemaformat", why: "a program links only the library of its format"},
	{from: "internal/schema/schemaformat", to: "internal/schema/schemacodec", why: "the formats know no registry"},
	{from: "internal/schema/schemaformat", to: "internal/ops", why: "the formats do no I/O"},
	{from: "internal/schema/schemacodec", to: "internal/schema/schemacopy", why: "a copy uses the codec, and not the other way round"},
	{from: iceberg + "/columns", to: parquet, why: "a table's schema knows no file format"},
	{from: "cmd/internal/system/plan", to: "github.com/jackc/pgx", why: "a plan knows no type of connector"},
	{from: "cmd/internal/connector", to: parquet, why: "the runner knows no type of connector"},
	{from: "cmd/millrace", to: iceberg + "/datafile/datafiletest", why: "that package is for tests"},
	{from: "cmd/millrace", to: "internal/testing", why: "the binary links nothing of the test rig"},
	{from: "cmd/millrace", to: "client/millracetest", why: "the binary links nothing of the test rig"},
}

func under(dir string, names ...string) (paths []string) {
	for _, name := range names {
		paths = append(paths, dir+"/"+name)
	}
	return paths
}

func layerOf(pkg string) int {
	return slices.IndexFunc(layers, func(row []string) bool { return slices.Contains(row, pkg) })
}

func within(pkg, dir string) bool { return pkg == dir || strings.HasPrefix(pkg, dir+"/") }

func withinAny(pkg string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return within(pkg, dir) })
}

func isBroker(pkg string) bool {
	return withinAny(pkg, "server", "replication", "log", "segment", "internal/configs", "internal/deadletter", "internal/search", "internal/aggregate", "internal/inprocess",
		"internal/calendar", "internal/recordfilter", "internal/recordtext", "internal/invariants", "internal/unsynced", "internal/fstype", "internal/planted", "internal/versions")
}

const cli = "cmd/internal/cli"

// nounOf returns the directory right below the command line's root that holds a package, or "".
func nounOf(pkg string) string {
	rest, below := strings.CutPrefix(pkg, cli+"/")
	if noun, _, _ := strings.Cut(rest, "/"); below {
		return noun
	}
	return ""
}

// objection returns why one package's source may not link another, or "".
func objection(from, to string) string {
	for _, rule := range forbidden {
		if from == rule.from && within(to, rule.to) && to != rule.except {
			return rule.why
		}
	}
	switch {
	case goesUpFromInternal(from, to):
		return "below internal, only the test rig and inprocess link the broker"
	case withinAny(to, shared...), within(to, "github.com/twmb/franz-go"):
		return ""
	case from == "internal/bom" && within(to, "golang.org/x/text"):
		return ""
	case withinAny(from, shared...):
		return "what the SDK and the broker share imports only the standard library and franz-go"
	case within(to, parquet) && !withinAny(from, "cmd", "internal/testing"):
		return "neither the broker nor the SDK links Parquet"
	case within(from, iceberg) && within(to, iceberg):
		return icebergObjection(from, to)
	case isLibrary(to):
		return ""
	case within(to, "testdata"):
		return "only tests import what is under testdata"
	case nounOf(from) != "" && within(to, cli) && nounOf(to) != "app" && nounOf(to) != nounOf(from):
		return "nouns do not import each other: move what they share to app"
	case withinAny(from, "cmd", "internal/testing"):
		return ""
	case slices.Contains(testSupport, from) && within(to, "internal/testing"):
		return ""
	case withinAny(to, "cmd", "internal/testing"):
		return "only programs and the test rig import that package"
	case within(from, "internal/tools"):
		return toolObjection(from, to)
	case within(to, "internal/tools"):
		return "only programs import the tools"
	case withinAny(to, schemaPackages...) && !withinAny(from, "replication", "log", "segment"):
		return ""
	case withinAny(from, schemaPackages...):
		return "what parses and copies schemas knows neither the broker nor the SDK"
	case within(from, "internal/archive"):
		if !withinAny(to, "segment", "internal/archive", "internal/planted") {
			return "the archive knows only batches and stores"
		}
		return ""
	case within(from, "client"):
		// millracetest runs brokers, so importing it links the broker too.
		forTests := within(from, "client/millracetest") || from == "client/examples/internal/exampletest"
		if !forTests && to != "internal/planted" && (isBroker(to) || withinAny(to, "client/millracetest", "internal/archive")) {
			return "the SDK does not link the broker"
		}
		return ""
	case slices.Contains(testSupport, from):
		return ""
	case within(to, "internal/archive") && (within(from, "server") || from == "internal/inprocess"):
		return ""
	case !isBroker(to):
		return "the broker does not link the SDK"
	case slices.Contains(testSupport, to):
		return "that package is for tests"
	case layerOf(to) >= layerOf(from):
		return "a package imports only from lower layers: define an interface, and wire it from above"
	}
	return ""
}

// goesUpFromInternal reports whether a package below internal links server or replication, and does not exist
// to run brokers. Two packages of replication do not count, since they hold only values. Nor does
// server/admin, which is a client; the compiler lets only admin's own imports reach server/internal.
func goesUpFromInternal(from, to string) bool {
	runsBrokers := withinAny(from, "internal/testing", "internal/inprocess", toolsTest)
	if !within(from, "internal") || runsBrokers {
		return false
	}

	allowed := withinAny(to, "replication/metadata", "replication/policies", "server/admin", "server/internal")
	return withinAny(to, "server", "replication") && !allowed
}

// icebergObjection returns why one package of the iceberg connector may not link another, or "".
func icebergObjection(from, to string) string {
	fromPart, fromRow := icebergPartOf(from)
	toPart, toRow := icebergPartOf(to)
	if fromPart != toPart && toRow >= fromRow {
		return "a part of the iceberg connector imports only lower ones"
	}
	return ""
}

// icebergPartOf returns the entry of icebergParts that holds a package, and its row.
func icebergPartOf(pkg string) (string, int) {
	for row, parts := range icebergParts {
		for _, part := range parts {
			if within(pkg, part) {
				return part, row
			}
		}
	}
	return "", -1
}

// toolObjection returns why a package in internal/tools may not link another of ours, or "".
func toolObjection(from, to string) string {
	rowOf := func(pkg string) int {
		return slices.IndexFunc(tools, func(row []string) bool { return slices.Contains(row, pkg) })
	}

	switch {
	case from == toolsTest:
		return ""
	case rowOf(from) < 0:
		return "that tool is in no row of tools: add it"
	case withinAny(to, toolsTest, "client/millracetest", "internal/inprocess"):
		return "that package is for tests"
	case rowOf(to) >= rowOf(from):
		return "a tool imports only lower ones: move what two share to transfer"
	case from == copier && !withinAny(to, "segment", "internal/archive", "internal/planted"):
		return "the copier knows only batches, and the archive's pieces"
	}
	return ""
}

// wrongLinks returns the shortest chain of imports to each package that from may not link.
func wrongLinks(imports map[string][]string, from string) (faults []string) {
	chains := map[string]string{from: from}
	for queue := []string{from}; len(queue) > 0; queue = queue[1:] {
		for _, to := range imports[queue[0]] {
			if chains[to] != "" {
				continue
			}
			chains[to] = chains[queue[0]] + " -> " + to
			if why := objection(from, to); why != "" {
				faults = append(faults, chains[to]+": "+why)
			} else {
				queue = append(queue, to)
			}
		}
	}
	return faults
}

func TestImportsGoOneWay(t *testing.T) {
	imports := map[string][]string{}
	for _, p := range sourceTree(t) {
		imports[p.dir] = p.imports
	}
	for _, p := range sourceTree(t) {
		if isBroker(p.dir) && layerOf(p.dir) < 0 && !slices.Contains(slices.Concat(testSupport, areas), p.dir) {
			t.Errorf("%s is in no layer: add it to layers", p.dir)
			continue
		}
		for _, fault := range wrongLinks(imports, p.dir) {
			t.Error(fault)
		}
	}
}

func TestIndirectImportsCount(t *testing.T) {
	imports := map[string][]string{"server/admin": {"internal/configs"}, "internal/configs": {"replication"}}
	if got := wrongLinks(imports, "server/admin"); len(got) != 1 || !strings.HasPrefix(got[0], "server/admin -> internal/configs -> replication: ") {
		t.Errorf("found %q", got)
	}
}

func TestImportRulesObject(t *testing.T) {
	for _, c := range [][2]string{
		{"segment", "log"},
		{"server", parquet},
		{iceberg + "/columns", iceberg + "/datafile"},
		{iceberg + "/datafile", iceberg + "/rows"},
		{iceberg + "/rows", iceberg + "/table"},
		{iceberg + "/table", iceberg},
		{"replication/internal/repair/scrub", "replication/internal/host/manager"},
		{"replication/internal/partition/replica", "replication/internal/host"},
		{"replication/internal/partition/replica", "replication/internal/testing/testutil"},
		{"replication/internal/network/transport", "github.com/hashicorp/raft"},
		{"server/internal/network", "server/internal/api"},
		{"server/internal/network", "replication/metadata"},
		{"server/internal/coordinator", "server/internal/groups"},
		{"server", "client"},
		{"client", "internal/tools/mirror"},
		{"server/internal/archiver", "internal/tools/backup"},
		{"internal/tools/mirror", "internal/tools/backup"},
		{"internal/tools/mirror", "server"},
		{"internal/tools/backup", "internal/tools/mirror"},
		{"internal/tools/backup", "internal/tools/toolstest"},
		{"internal/tools/transfer", "internal/tools/mirror"},
		{"internal/tools/transfer", "internal/inprocess"},
		{"internal/tools/copier", "internal/tools/transfer"},
		{"internal/tools/copier", "client"},
		{"internal/tools/unlisted", "segment"},
		{"internal/testing/lab", "testdata/oauthtest"},
		{"server/admin", "replication"},
		{"internal/configs", "replication"},
		{"internal/tools/backup", "replication"},
		{"client", "segment"},
		{"internal/rules", "segment"},
		{"internal/ops", "github.com/spf13/cobra"},
		{"client", "internal/configs"},
		{"cmd/millrace", "internal/testing/localcluster"},
		{"cmd/internal/cli/topic", "cmd/internal/cli/group"},
		{"cmd/internal/cli/app", "cmd/internal/cli/group"},
		{"client/outbox", "client/millracetest"},
		{"client/millracetest", "cmd/internal/cli"},
	} {
		if objection(c[0], c[1]) == "" {
			t.Errorf("%s may import %s", c[0], c[1])
		}
	}
}

func TestTheLayersExist(t *testing.T) {
	tree := sourceTree(t)
	for _, pkg := range append(slices.Concat(layers...), testSupport...) {
		if !slices.ContainsFunc(tree, func(p *sourcePackage) bool { return p.dir == pkg }) {
			t.Errorf("%s is listed, and does not exist", pkg)
		}
	}
}
