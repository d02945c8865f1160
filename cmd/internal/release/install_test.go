//go:build install

package main

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

// testVersion never changes, so the build cache serves the packages that did not change either.
const testVersion = "v0.99.0"

func TestInstallFromArchive(t *testing.T) {
	t.Parallel()
	dist := hostRelease(t, "-deb=false", "-image=false")
	name := fmt.Sprintf("millrace_0.99.0_%s_%s", runtime.GOOS, runtime.GOARCH)
	archive := filepath.Join(dist, name+".tar.gz")
	want := fmt.Sprintf("%x  %s.tar.gz\n", sha256.Sum256([]byte(read(t, archive))), name)
	if sums := read(t, filepath.Join(dist, checksumFile)); sums != want {
		t.Errorf("%s holds %q, want %q", checksumFile, sums, want)
	}

	home := t.TempDir()
	run(t, home, nil, "tar", "-xzf", archive)
	for file, phrases := range map[string][]string{
		"LICENSE":              {"Apache License"},
		"docs/installation.md": {"# Installation"},
		noticesFile: {"Go: LICENSE", "github.com/hashicorp/raft@v", "Mozilla Public License",
			"s2/LICENSE", "@octokit/webhooks-examples"},
	} {
		text := read(t, filepath.Join(home, name, file))
		for _, phrase := range phrases {
			if !strings.Contains(text, phrase) {
				t.Errorf("%s in the archive lacks %q", file, phrase)
			}
		}
	}
	checkInstalled(t, filepath.Join(home, name, "millrace"))
}

func TestMakeInstallFromClone(t *testing.T) {
	t.Parallel()
	clone, bin := t.TempDir(), t.TempDir()
	run(t, clone, isolatedGit, "git", "clone", "--quiet", publish(t), ".")
	// Variables of the make that runs this test, such as VERSION, must not reach the inner one.
	run(t, clone, []string{"GOBIN=" + bin, "MAKEFLAGS="}, "env", "-u", "VERSION", "make", "install")
	must(t, os.RemoveAll(clone))
	checkInstalled(t, filepath.Join(bin, "millrace"))
}

// isolatedGit keeps git from the user's configuration and from the network.
var isolatedGit = []string{
	"GIT_CONFIG_GLOBAL=" + os.DevNull, "GIT_CONFIG_NOSYSTEM=1", "GIT_ALLOW_PROTOCOL=file",
}

// publish commits the working tree to a new repository, tags it and returns its URL.
func publish(t *testing.T) string {
	t.Helper()
	repository := t.TempDir()
	git := func(args ...string) {
		t.Helper()
		run(t, checkout, isolatedGit, slices.Concat([]string{"git", "--git-dir", repository,
			"--work-tree", ".", "-c", "user.name=test", "-c", "user.email=test@example.com"}, args)...)
	}
	run(t, repository, isolatedGit, "git", "init", "--quiet", "--bare")
	git("add", "--all")
	git("commit", "--quiet", "--message", "Publish the working tree")
	git("tag", testVersion)
	return fileURL(repository)
}

func fileURL(path string) string { return (&url.URL{Scheme: "file", Path: path}).String() }

// hostRelease writes a release for this machine and returns its directory.
func hostRelease(t *testing.T, args ...string) string {
	t.Helper()
	dist := t.TempDir()
	r, err := parseArgs(t.Context(), checkout, append(args,
		"-version", testVersion, "-out", dist, "-platforms", runtime.GOOS+"/"+runtime.GOARCH))
	must(t, err)
	must(t, r.write(t.Context(), io.Discard))
	return dist
}

// checkInstalled checks the binary's version and uses it as a broker and as a client.
func checkInstalled(t *testing.T, binary string) {
	t.Helper()
	var told struct{ Version string }
	must(t, json.Unmarshal([]byte(run(t, t.TempDir(), nil, binary, "version", "--format", "json")), &told))
	if told.Version != testVersion {
		t.Errorf("the version is %q, want %q", told.Version, testVersion)
	}
	broker := startBroker(t, localcluster.Config{Binary: binary})
	produceAndConsume(t, binary, broker)
	must(t, broker.Stop(t.Context(), 1))
}

// startBroker starts a single broker in a temporary directory, which is also its working directory.
// The wrapper is a command that runs the broker's command line.
func startBroker(t *testing.T, config localcluster.Config, wrapper ...string) *localcluster.Cluster {
	t.Helper()
	var err error
	config.Dir = t.TempDir()
	config.Ports, err = localcluster.FreePorts(1)
	must(t, err)
	config.Wrap = func(_ int, command []string) []string {
		return slices.Concat([]string{"sh", "-c", `cd "$0" && exec "$@"`, config.Dir}, wrapper, command)
	}
	broker, err := localcluster.New(config)
	must(t, err)
	t.Cleanup(func() { must(t, broker.Kill(1)) })
	must(t, broker.Start(t.Context()))
	return broker
}

func produceAndConsume(t *testing.T, binary string, broker *localcluster.Cluster) {
	t.Helper()
	testbinary.HideProfiles()
	client := func(stdin string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), binary,
			append(args, "--brokers", broker.Addrs()[0], "--timeout", "1m")...)
		var stderr strings.Builder
		cmd.Dir, cmd.Stdin, cmd.Stderr = t.TempDir(), strings.NewReader(stdin), &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
		}
		return string(out)
	}
	const records = "first\nsecond\nthird\n"
	client("", "topic", "create", "orders")
	client(records, "produce", "orders")
	if got := client("", "consume", "orders", "-e"); got != records {
		t.Errorf("consumed %q, want %q", got, records)
	}
	client("", "bench", "produce", "-n", "10", "-p", "1", "--corpus", "events") // reads the embedded events
}

func run(t *testing.T, dir string, environ []string, line ...string) string {
	t.Helper()
	out, err := output(t.Context(), dir, environ, line...)
	must(t, err)
	return out
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	must(t, err)
	return string(data)
}
