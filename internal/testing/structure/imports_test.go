package structure

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// layers lists the broker's packages, lowest first. A package imports only from the rows above its
// own, so the components of one row know each other only through interfaces.
var layers = [][]string{
	under("segment", "vfs", "planted"),
	{"segment"},
	{"log"},

	slices.Concat(under("replication", "metadata", "witness"), under("replication/internal", "syncutil")),
	under("replication/internal", "rpctls", "notices", "rounds"),
	under("replication", "transport", "metadb"),
	under("replication", "votes"),
	slices.Concat(under("replication", "seeding"), under("replication/internal", "rpccode", "diskerr", "raftutil", "datadir", "diskspace", "links")),
	under("replication/internal", "replica", "metagroup", "journal"),
	under("replication/internal", "leaders", "replicaset"),
	under("replication/internal", "replicastore"),
	under("replication/internal", "manager", "membership", "additions", "recovery", "failover", "repair", "balancer", "cleanup", "backlog", "offline"),
	under("replication/internal", "host"),
	{"replication"},

	{"server/internal/rawjson"},
	{"server/recordtext", "server/recordfilter", "server/deadletter"},
	under("server/internal", "auth/certs", "auth/sasl", "queue/sharestate", "logging", "wire", "admission", "metrics", "coordinator", "assignor", "namepattern", "apierror"),
	under("server/internal", "txnrpc", "auth/oauth", "auth/users", "consumergroup", "queue/sharegroup", "auth/acl"),
	slices.Concat(under("server", "groups", "admin", "security"), under("server/internal", "network", "transactions", "auth/quota", "queue/sharerpc")),
	under("server/internal", "routing", "auth/login", "api/access", "relay"),
	under("server/internal", "topics", "api/produce", "api/fetch", "api/markers", "api/acls", "auth/audit", "http/gateway", "http/history", "queue/sharepartition"),
	under("server/internal", "http/web", "api/share"),
	under("server/internal", "api", "http/monitoring", "http/rest", "http/restproxy", "http/console"),
	{"server"},
}

// testSupport are the broker's packages that only tests and test programs may import.
var testSupport = []string{
	"segment/paired", "segment/vfs/crashfs", "replication/metamodel", "replication/transport/transporttest",
	"replication/internal/testutil", "replication/internal/hosttest", "server/internal/api/apitest",
	"server/internal/auth/certs/certstest",
}

// forbidden are imports that the layers would allow.
var forbidden = []struct{ from, to, except, why string }{
	{from: "server/internal/wire", to: "replication", why: "framing knows nothing of the cluster"},
	{from: "server/internal/admission", to: "replication", why: "memory budgets know nothing of the cluster"},
	{from: "server/internal/network", to: "replication", why: "connections know only their Handler"},
	{from: "server/internal/network", to: "internal/configs", why: "connections get their limits as values"},
	{from: "server/admin", to: "replication", except: "replication/metadata", why: "the admin service uses only the Kafka protocol"},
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

func isBroker(pkg string) bool {
	return !within(pkg, "cmd") && !within(pkg, "client") && !within(pkg, "testdata") && !within(pkg, "internal")
}

// objection returns why one package's source may not import another, or "".
func objection(from, to string) string {
	switch {
	case within(to, "testdata"):
		return "only tests import what is under testdata"
	case from == "internal/configs", from == "internal/inprocess", from == "internal/protocol/tags", within(from, "cmd"), within(from, "internal/testing"), within(to, "internal"):
		return ""
	case within(from, "internal"):
		return "what the SDK and the broker share links neither"
	case within(to, "cmd"):
		return "only programs import what is under cmd"
	case within(from, "client"):
		// millracetest runs brokers, so importing it links the broker too.
		forTests := within(from, "client/millracetest") || from == "client/examples/internal/exampletest"
		if !forTests && (isBroker(to) || within(to, "client/millracetest")) {
			return "the SDK does not link the broker"
		}
		return ""
	case slices.Contains(testSupport, from):
		return ""
	case !isBroker(to):
		return "the broker does not link the SDK"
	case slices.Contains(testSupport, to):
		return "that package is for tests"
	case layerOf(to) >= layerOf(from):
		return "a package imports only from lower layers: define an interface, and wire it from above"
	}
	for _, rule := range forbidden {
		if from == rule.from && within(to, rule.to) && to != rule.except {
			return rule.why
		}
	}
	return ""
}

func TestImportsGoOneWay(t *testing.T) {
	for _, p := range sourceTree(t) {
		if isBroker(p.dir) && layerOf(p.dir) < 0 && !slices.Contains(testSupport, p.dir) {
			t.Errorf("%s is in no layer: add it to layers, and to docs/architecture.md", p.dir)
			continue
		}
		for _, to := range p.imports {
			if why := objection(p.dir, to); why != "" {
				t.Errorf("%s imports %s: %s", p.dir, to, why)
			}
		}
	}
}

func TestImportRulesObject(t *testing.T) {
	for _, c := range [][2]string{
		{"segment", "log"},
		{"replication/internal/repair", "replication/internal/manager"},
		{"replication/internal/replica", "replication/internal/host"},
		{"replication/internal/replica", "replication/internal/testutil"},
		{"server/internal/network", "server/internal/api"},
		{"server/internal/network", "replication/metadata"},
		{"server/internal/coordinator", "server/groups"},
		{"server", "client"},
		{"cmd/lab", "testdata/oauthtest"},
		{"server/admin", "replication"},
		{"client", "segment"},
		{"internal/rules", "segment"},
		{"client/outbox", "client/millracetest"},
		{"client/millracetest", "cmd/internal/cli"},
	} {
		if objection(c[0], c[1]) == "" {
			t.Errorf("%s may import %s", c[0], c[1])
		}
	}
}

// TestLayersAreTheDocumentedPackages keeps the table above and the manual in step with the tree.
func TestLayersAreTheDocumentedPackages(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "architecture.md"))
	if err != nil {
		t.Fatal(err)
	}
	tree := sourceTree(t)
	for _, pkg := range append(slices.Concat(layers...), testSupport...) {
		if !slices.ContainsFunc(tree, func(p *sourcePackage) bool { return p.dir == pkg }) {
			t.Errorf("%s is listed, and does not exist", pkg)
		}
		_, name, internal := strings.Cut(pkg, "/internal/")
		if internal && layerOf(pkg) >= 0 && !strings.Contains(string(page), "`"+name+"`") {
			t.Errorf("docs/architecture.md does not describe %s", pkg)
		}
	}
}
