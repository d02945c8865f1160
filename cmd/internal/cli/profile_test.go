package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// user is somebody with a directory for profiles.
type user struct {
	t   *testing.T
	dir string
}

// newUser has these profiles, or no file if they are empty.
func newUser(t *testing.T, profiles string) user {
	u := user{t, t.TempDir()}
	if profiles != "" {
		u.write("millrace/profiles.yaml", profiles)
	}
	return u
}

func (u user) write(name, text string) {
	file := filepath.Join(u.dir, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		u.t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		u.t.Fatal(err)
	}
}

// split takes a line apart into environment variables and arguments. DIR is the user's directory.
func (u user) split(line string) (environ, args []string) {
	environ, args = []string{"XDG_CONFIG_HOME=" + u.dir}, strings.Fields(strings.ReplaceAll(line, "DIR", u.dir))
	for strings.HasPrefix(args[0], app.EnvPrefix) {
		environ, args = append(environ, args[0]), args[1:]
	}
	return environ, args
}

func (u user) run(stdin any, line string) outcome {
	environ, args := u.split(line)
	o := runIn(u.t, u.t.Context(), environ, stdin, args...)
	o.out, o.err = strings.ReplaceAll(o.out, u.dir, "DIR"), strings.ReplaceAll(o.err, u.dir, "DIR")
	return o
}

// settled is what a line comes to, without running its command.
func (u user) settled(line string) string {
	environ, args := u.split(line)
	a := &app.App{Environment: app.Environment{Environ: environ}}
	root, timeoutGiven := newRootCmd(a), false
	for _, c := range app.AllCommands(root) {
		c.Args, c.RunE = nil, func(cmd *cobra.Command, _ []string) error {
			timeoutGiven = cmd.Flags().Changed("timeout")
			return nil
		}
	}
	root.SetArgs(args)
	if err := root.Execute(); err != nil {
		return strings.ReplaceAll(err.Error(), u.dir, "DIR")
	}
	return fmt.Sprintf("%s %s %t %s", app.Join(a.Brokers), a.Timeout, timeoutGiven, a.Profile)
}

func TestWhichClusterIsMeant(t *testing.T) {
	u := newUser(t, `current: a
profiles:
  a: {brokers: ["a:1"], timeout: 1m}
  b: {brokers: "b:1, b:2", timeout: 2m}
  secure: {brokers: "s:1", proxy: true}
`)
	u.write("brokers.yaml", "brokers: file:1\n")
	u.write("profile.yaml", "profile: b\n")
	u.write("timeout.yaml", "timeout: 5s\n")
	for line, want := range map[string]string{
		"topic list":                                              "a:1 1m0s false a",
		"topic list --timeout 3s":                                 "a:1 3s true a",
		"topic list --config DIR/timeout.yaml":                    "a:1 5s true a",
		"topic list -b flag:1":                                    "flag:1 10s false ",
		"topic list -P b":                                         "b:1,b:2 2m0s false b",
		"topic list -P b -b flag:1":                               "flag:1 2m0s false ",
		"topic list --config DIR/brokers.yaml":                    "file:1 10s false ",
		"topic list --config DIR/profile.yaml":                    "b:1,b:2 2m0s false b",
		"MILLRACE_BROKERS=env:1 topic list":                       "env:1 10s false ",
		"MILLRACE_BROKERS=env:1 topic list -P b":                  "b:1,b:2 2m0s false b",
		"MILLRACE_BROKERS=env:1 MILLRACE_PROFILE=b topic list":    "env:1 2m0s false ",
		"MILLRACE_PROFILE=b topic list --config DIR/brokers.yaml": "b:1,b:2 2m0s false b",
		"MILLRACE_PROFILE=b topic list -P a":                      "a:1 1m0s false a",
		"MILLRACE_PROFILE= topic list":                            "a:1 1m0s false a",
		"topic list --profile=":                                   "--profile is empty",
		"topic list -P c":                                         `there is no profile "c"`,
		"topic list -P secure":                                    `DIR/millrace/profiles.yaml:5: profile "secure": unknown key "proxy": a profile has brokers, timeout, description, tls, tls-ca, tls-cert, tls-key, user, password-file, sasl-mechanism, token-file`,
		"server":                                                  "127.0.0.1:9092 10s false ",
		"MILLRACE_PROFILE=c dev":                                  "127.0.0.1:9092 10s false ",
		"debug repair -P b":                                       "127.0.0.1:9092 10s false ",

		"topic list --bootstrap-server k:1,k:2":                         "k:1,k:2 10s false ",
		"topic list --bootstrap-server k:1,k:2 -b k:2,k:1":              "k:1,k:2 10s false ",
		"topic list --bootstrap-server k:1 -b k:2":                      "--brokers is k:2, but --bootstrap-server is k:1",
		"MILLRACE_BROKERS=env:1 topic list --bootstrap-server k:1":      "k:1 10s false ",
		"MILLRACE_BOOTSTRAP_SERVER=k:1 topic list":                      "k:1 10s false ",
		"MILLRACE_BOOTSTRAP_SERVER=k:1 topic list -b flag:1":            "flag:1 10s false ",
		"MILLRACE_BOOTSTRAP_SERVER=k:1 MILLRACE_BROKERS=e:1 topic list": "--brokers is e:1, but --bootstrap-server is k:1 (--bootstrap-server is set by MILLRACE_BOOTSTRAP_SERVER, --brokers is set by MILLRACE_BROKERS)",
	} {
		if got := u.settled(line); got != want {
			t.Errorf("%s:\n got %s\nwant %s", line, got, want)
		}
	}
	if got := newUser(t, "").settled("topic list"); got != "127.0.0.1:9092 10s false " {
		t.Errorf("without a file: %s", got)
	}
}

// story runs lines, and gives all that they say as one outcome.
func (u user) story(lines ...string) outcome {
	var all strings.Builder
	for _, line := range lines {
		o := u.run(terminal("n\n"), line)
		fmt.Fprintf(&all, "$ %s\n%s", line, o.out)
		for message := range strings.Lines(o.err) {
			all.WriteString("! " + message)
		}
		if o.code != 0 {
			fmt.Fprintf(&all, "exit %d\n", o.code)
		}
	}
	return outcome{out: all.String()}
}

func TestProfileStory(t *testing.T) {
	must(t, "", "topic", "create", "profiled")
	defer must(t, "", "topic", "delete", "profiled", "-y")
	golden(t, "profile-story.text", newUser(t, "").story(
		"profile list", "profile show", "profile use -", "profile use prod",
		"MILLRACE_BROKERS=env:1 profile create prod", "profile create ../prod -b a:1", "profile create prod -b a:1/x",
		"profile create prod -b "+brokerAddress+" --timeout 1m --description shop",
		"profile create prod -b a:1",
		"MILLRACE_TIMEOUT=3s profile create test --bootstrap-server a:1,a:2 --use --format json",
		"profile use prod", "topic delete profiled", "profile use -", "profile use - --format yaml",
		"profile show", "profile show -P test", "profile show prdo", "MILLRACE_BROKERS=env:1 profile list",
		"profile set test", "profile set test --timeout 1s --unset timeout", "profile set test -b b:1 --timeout 5s",
		"profile set prod --unset description,timeout", "profile list --format json",
		"profile delete test absent", "profile use test --none", "profile use --none", "profile use -",
		"profile delete prod test", "profile list"))
}

func TestBrokenProfiles(t *testing.T) {
	golden(t, "profile-mended.text", newUser(t, "current: gone\nprofiles:\n  a:\n    broker: a:1\n  b:\n    brokers: b:1\n").story(
		"topic list", "profile list", "profile show", "profile use a", "profile use b", "profile delete a", "profile list"))

	u := newUser(t, "profiles:\n  a:\n    brokers: a:1\n   timeout: 1s\n")
	for _, line := range []string{"topic list", "profile list", "profile create b -b b:1"} {
		if o := u.run("", line); o.code != app.ExitUsage || !strings.HasPrefix(o.err, "error: DIR/millrace/profiles.yaml:") {
			t.Errorf("%s: %+v", line, o)
		}
	}
	for _, line := range []string{"version", "help topic", "topic", "topic list --help", "profile", "completion bash", "topic list -b " + brokerAddress} {
		if o := u.run("", line); o.code != 0 || o.err != "" {
			t.Errorf("%s: exit %d: %s", line, o.code, o.err)
		}
	}
}

func TestUnreachableProfileIsNamed(t *testing.T) {
	o := newUser(t, "current: far\nprofiles:\n  far:\n    brokers: "+silentAddress(t)+"\n    timeout: 50ms\n").run("", "topic list")
	if o.code != app.ExitUnreachable || !strings.Contains(o.err, "(profile far)\n") {
		t.Errorf("%+v", o)
	}
}
