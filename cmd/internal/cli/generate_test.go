package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cmd/internal/cli/app"
	"github.com/millrace/millrace/internal/testing/localcluster"
)

func TestGenerateFormatsAndMistakes(t *testing.T) {
	for kind, text := range map[string]string{
		"systemd": "ExecStart", "config": "node-id", "docker-compose": "m3", "k8s": "StatefulSet", "prometheus-rules": "MillraceDiskLow", "grafana": "panels",
	} {
		for _, format := range []string{"text", "yaml", "json"} {
			o := run(t, "", "generate", kind, "--format", format)
			if wantOutcome(t, o, app.ExitOK, text); format == "json" && !json.Valid([]byte(o.out)) {
				t.Errorf("%s is no JSON", kind)
			}
		}
	}
	o := run(t, "", "generate", "kubernetes", "--nodes", "0", "--storage", "1kB")
	if wantOutcome(t, o, app.ExitUsage, "--nodes 0", `--storage "1kB"`); o.out != "" {
		t.Errorf("a file was printed: %s", o.out)
	}
	wantOutcome(t, run(t, "", "generate", "compose", "compose.yaml"), app.ExitUsage, "> compose.yaml")
}

func generateJSON(t *testing.T, into any, args ...string) {
	t.Helper()
	if err := json.Unmarshal([]byte(must(t, "", append([]string{"generate", "--format=json"}, args...)...)), into); err != nil {
		t.Fatal(err)
	}
}

// runDeployment starts a broker for each command line, with ports on the loopback interface in
// place of the containers' names, and demands that they form one sound cluster.
func runDeployment(t *testing.T, hosts, lines []string) {
	t.Helper()
	ports, err := localcluster.FreePorts(len(hosts))
	if err != nil {
		t.Fatal(err)
	}
	var pairs []string
	loopback := func(port int) string { return fmt.Sprint("127.0.0.1:", port) }
	for i, host := range hosts {
		pairs = append(pairs, host+":9092", loopback(ports[i].Kafka), host+":33145", loopback(ports[i].RPC))
	}
	for i := range lines {
		if lines[i] = strings.NewReplacer(pairs...).Replace(lines[i]); strings.Count(lines[i], ":") != strings.Count(lines[i], "127.0.0.1:") {
			t.Fatalf("an address is none of %q: %s", hosts, lines[i])
		}
	}
	dir := t.TempDir()
	cluster, err := localcluster.New(localcluster.Config{Binary: filepath.Join(binaryDir(t), "millrace"), Dir: dir, Ports: ports,
		Wrap: func(n int, command []string) []string { // the variables are those that the image sets
			return append([]string{"env", "MILLRACE_TEST_MAIN=1", "MILLRACE_DATA_DIR=" + filepath.Join(dir, fmt.Sprint("n", n)),
				"MILLRACE_KAFKA_ADDR=" + loopback(ports[n-1].Kafka), "MILLRACE_RPC_ADDR=" + loopback(ports[n-1].RPC), "MILLRACE_HTTP_ADDR=none"},
				strings.Fields(strings.Replace(lines[n-1], "ENTRYPOINT", command[0], 1))...)
		}})
	if err != nil {
		t.Fatal(err)
	}
	for n := range hosts {
		defer cluster.Kill(n + 1)
	}
	if err := cluster.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	on := []string{"-b", loopback(ports[0].Kafka), "--timeout=1m"}
	must(t, "", append([]string{"cluster", "health", "--exit-when-healthy"}, on...)...)
	if o := run(t, "", append([]string{"doctor"}, on...)...); strings.Count(o.out, " answers at ") != len(hosts) {
		t.Errorf("want %d brokers:\n%s%s", len(hosts), o.out, o.err)
	}
}

func TestComposeFileFormsACluster(t *testing.T) {
	for _, hosts := range [][]string{{"m1"}, {"m1", "m2", "m3"}} {
		var file struct {
			Services map[string]struct {
				Command     string
				Environment map[string]string
			}
		}
		generateJSON(t, &file, "compose", "--clients-in=containers", fmt.Sprint("--nodes=", len(hosts)))
		var lines []string
		for _, host := range hosts {
			line := "ENTRYPOINT " + file.Services[host].Command
			for name, value := range file.Services[host].Environment {
				line = name + "=" + value + " " + line
			}
			lines = append(lines, line)
		}
		runDeployment(t, hosts, lines)
	}
}

func TestStatefulSetFormsACluster(t *testing.T) {
	var list struct {
		Items []struct {
			Spec struct {
				Replicas    int
				ServiceName string
				Template    struct {
					Spec struct{ Containers []struct{ Args []string } }
				}
			}
		}
	}
	generateJSON(t, &list, "kubernetes", "--name=log", "-n", "events")
	set := list.Items[1].Spec
	var hosts, lines []string
	for i := range set.Replicas {
		pod := fmt.Sprint("log-", i)
		variables := strings.NewReplacer("$(INDEX)", fmt.Sprint(i), "$(POD)", pod, "$(NS)", "events")
		hosts = append(hosts, pod+"."+set.ServiceName+".events.svc")
		lines = append(lines, "ENTRYPOINT "+variables.Replace(strings.Join(set.Template.Spec.Containers[0].Args, " ")))
	}
	runDeployment(t, hosts, lines)
}

func TestGeneratedConfigStartsABroker(t *testing.T) {
	file := filepath.Join(t.TempDir(), "millrace.yaml")
	if err := os.WriteFile(file, []byte(must(t, "", "generate", "config")), 0o600); err != nil {
		t.Fatal(err)
	}
	runDeployment(t, []string{"broker"}, []string{"ENTRYPOINT server --config " + file})
}
