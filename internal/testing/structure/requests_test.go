package structure

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// requestBuilders are the files of front ends that still build Kafka requests. The list may only
// shrink: a new request goes into internal/ops, where every front end can call it.
var requestBuilders = []string{
	"cmd/internal/cli/app/probe/probe.go",
	"cmd/internal/cli/bench/setup.go",
	"cmd/internal/cli/cluster/upgrade_finalize.go",
	"cmd/internal/cli/debug/recover.go",
	"cmd/internal/cli/topic/storage.go",
	"cmd/internal/doctor/probe.go",
	"cmd/internal/top/read.go",
	"server/internal/http/console/group_actions.go",
	"server/internal/http/console/group_members.go",
	"server/internal/http/console/topic_actions.go",
	"server/internal/http/console/topic_config.go",
	"server/internal/http/console/topics.go",
	"server/internal/http/history/groups.go",
	"server/internal/http/restproxy/membership.go",
}

// isFrontEnd reports whether a package serves commands, routes or pages. The gateway is the Kafka
// client of the HTTP packages, as the SDK and package admin are those of the commands. The stories
// are a test, which must share no code with what it judges.
func isFrontEnd(pkg string) bool {
	if within(pkg, "internal/testing/stories") {
		return false
	}
	return within(pkg, "cmd/internal") || within(pkg, "server/internal/http") && pkg != "server/internal/http/gateway"
}

// newRequest matches the type of a request and its constructors.
var newRequest = regexp.MustCompile(`^(new\()?kmsg\.(\w+Request\)?$|New\w+Request\(|RequestForKey\()`)

// builtRequests returns the types and constructors of the requests that a file builds.
func builtRequests(file *ast.File) (built []string) {
	for node := range ast.Preorder(file) {
		var made ast.Expr
		switch n := node.(type) {
		case *ast.CompositeLit:
			made = n.Type
		case *ast.ValueSpec:
			made = n.Type
		case *ast.CallExpr:
			made = n
		}
		if made == nil {
			continue
		}
		if name := newRequest.FindString(types.ExprString(made)); name != "" {
			built = append(built, name)
		}
	}
	return built
}

func buildsRequest(file *ast.File) bool { return len(builtRequests(file)) > 0 }

func TestFrontEndsBuildNoNewRequests(t *testing.T) {
	var found []string
	for _, p := range sourceTree(t) {
		for _, f := range p.files {
			if isFrontEnd(p.dir) && buildsRequest(f.syntax) {
				found = append(found, f.name)
			}
		}
	}
	for _, name := range found {
		if !slices.Contains(requestBuilders, name) {
			t.Errorf("%s builds a Kafka request: put that into internal/ops, and call it", name)
		}
	}
	for _, name := range requestBuilders {
		if !slices.Contains(found, name) {
			t.Errorf("%s builds no Kafka request, or has moved: correct requestBuilders", name)
		}
	}
}

// commonRequests has the only file that may build each of the requests which many packages send.
var commonRequests = map[string]string{
	"Metadata":        "internal/ops/metadata.go",
	"ListOffsets":     "internal/ops/offsets.go",
	"DescribeConfigs": "internal/ops/configs.go",
	"CreateTopics":    "internal/ops/create.go",
}

// isTestCode reports whether a package serves only tests, which build their own requests.
func isTestCode(pkg string) bool {
	return withinAny(pkg, "internal/testing", "cmd/lab", toolsTest) || withinAny(pkg, testSupport...)
}

func TestCommonRequestsAreBuiltOnce(t *testing.T) {
	builders := map[string][]string{}
	for _, p := range sourceTree(t) {
		if isTestCode(p.dir) || !slices.Contains(p.imports, "github.com/twmb/franz-go/pkg/kmsg") {
			continue
		}
		for _, f := range p.files {
			built := strings.Join(builtRequests(f.syntax), " ")
			for name := range commonRequests {
				if strings.Contains(built, name+"Request") {
					builders[name] = append(builders[name], f.name)
				}
			}
		}
	}

	for name, builder := range commonRequests {
		if found := builders[name]; !slices.Equal(found, []string{builder}) {
			t.Errorf("%s is built in %q: only %s may do that, so call it", name, found, builder)
		}
	}
}

// commonKadmCall matches the methods of kadm that send one of the commonRequests.
var commonKadmCall = regexp.MustCompile(`(?i:kadm)\(\)\.(Metadata|BrokerMetadata|ListBrokers|ListTopics\w*|List\w*Offsets\w*|Describe\w+Configs|(Validate)?CreateTopics?)$`)

func TestCommonRequestsDoNotGoThroughKadm(t *testing.T) {
	for _, p := range sourceTree(t) {
		if isTestCode(p.dir) {
			continue
		}
		for _, f := range p.files {
			for node := range ast.Preorder(f.syntax) {
				if method, ok := node.(*ast.SelectorExpr); ok && commonKadmCall.MatchString(types.ExprString(method)) {
					t.Errorf("%s calls %s: use internal/ops", f.name, types.ExprString(method))
				}
			}
		}
	}
}

func TestRequestsAreRecognized(t *testing.T) {
	for source, want := range map[string]bool{
		"var r = kmsg.NewPtrMetadataRequest()": true,
		"var r = &kmsg.MetadataRequest{}":      true,
		"var r = new(kmsg.MetadataRequest)":    true,
		"var r = kmsg.RequestForKey(3)":        true,
		"var r kmsg.MetadataRequest":           true,
		"var r kmsg.Request":                   false,
		"var r = kmsg.MetadataRequestTopic{}":  false,
		"func f(*kmsg.MetadataRequest)":        false,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; "+source, 0)
		if err != nil || buildsRequest(file) != want {
			t.Errorf("%s: want %t; %v", source, want, err)
		}
	}
}
