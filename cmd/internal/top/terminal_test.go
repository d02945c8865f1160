//go:build external && unix

package top

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/testing/localcluster"
	"github.com/millrace/millrace/internal/testing/testbinary"
)

// tmux is a terminal of 80x24 with a shell in it, on a tmux server of its own.
type tmux struct {
	t      *testing.T
	socket string
}

func startTmux(t *testing.T, environ ...string) *tmux {
	t.Helper()
	if _, err := exec.LookPath("tmux"); err != nil {
		t.Fatal("this test needs tmux: apt-get install tmux, or brew install tmux")
	}
	dir, err := os.MkdirTemp("", "tmux") // the path of a socket must be short
	check(t, err)
	x := &tmux{t, filepath.Join(dir, "socket")}
	t.Cleanup(func() {
		x.do("kill-server")
		os.RemoveAll(dir)
	})
	shell := append([]string{"env", "-u", "NO_COLOR", "PS1=prompt>", "XDG_CONFIG_HOME=" + dir}, environ...)
	x.do(append(append([]string{"new-session", "-d", "-x", "80", "-y", "24"}, shell...), "sh")...)
	x.await("prompt>")
	return x
}

func (x *tmux) do(args ...string) string {
	x.t.Helper()
	out, err := exec.Command("tmux", append([]string{"-u", "-f", os.DevNull, "-S", x.socket}, args...)...).CombinedOutput()
	if err != nil {
		x.t.Fatalf("tmux %v: %v\n%s", args, err, out)
	}
	return string(out)
}

func (x *tmux) keys(keys ...string) { x.do(append([]string{"send-keys"}, keys...)...) }

// await waits until the screen matches each pattern, and none that begins with "!".
func (x *tmux) await(patterns ...string) {
	x.t.Helper()
	eventually(x.t, func() error {
		screen := x.do("capture-pane", "-p")
		for _, pattern := range patterns {
			if p, not := strings.CutPrefix(pattern, "!"); regexp.MustCompile(p).MatchString(screen) == not {
				return fmt.Errorf("want %q on:\n%s", pattern, screen)
			}
		}
		return nil
	})
}

// run types a command, after which the shell tells its exit code and whether the terminal's
// settings are as before.
func (x *tmux) run(command string) {
	x.keys(`clear; s=$(stty -g); `+command+`; echo "exit $?"; [ "$s" = "$(stty -g)" ] && echo same" "settings`, "Enter")
}

func (x *tmux) awaitRestored(code int) {
	x.t.Helper()
	x.await(fmt.Sprintf("exit %d\nsame settings", code), "!Brokers")
	if modes := x.do("display-message", "-p", "#{alternate_on} #{cursor_flag}"); modes != "0 1\n" {
		x.t.Errorf("alternate screen and cursor: %s", modes)
	}
}

func TestExternalTerminal(t *testing.T) {
	binary := testbinary.Build(t)
	ports, err := localcluster.FreePorts(3)
	check(t, err)
	cluster, err := localcluster.New(localcluster.Config{Binary: binary, Dir: t.TempDir(), Ports: ports})
	check(t, err)
	t.Cleanup(func() { cluster.Close(t.Context()) })
	check(t, cluster.Start(t.Context()))
	c, err := client.Open(t.Context(), cluster.Addrs())
	check(t, err)
	defer c.Close()
	environ := []string{"PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH"), "MILLRACE_BROKERS=" + cluster.Addrs()[0]}

	t.Run("data and keys", func(t *testing.T) { testDataAndKeys(t, startTmux(t, environ...), c) })
	t.Run("ends", func(t *testing.T) { testEnds(t, startTmux(t, environ...)) })
	t.Run("failures", func(t *testing.T) { testFailures(t, startTmux(t, environ...), startTmux(t, environ...), cluster) })
}

func testDataAndKeys(t *testing.T, x *tmux, c *client.Client) {
	x.run("millrace top --interval 200ms")
	x.await("● healthy", "up, controller", "No topics yet", "No consumer groups yet")
	fill(t, c, "audit", 3, 1)
	fill(t, c, "orders", 3, 10, "billing", "\x1b]2;taken\a\x1b[2J", "注文")
	x.await(`audit +ok +1`, `billing +Empty +0 +9 +1h`, `\\x1b]2;taken\\x07\\x1b\[2J`, `注文 +Empty.*│\n`)
	if title := x.do("display-message", "-p", "#{pane_title}"); title == "taken\n" {
		t.Error("the name of a group has set the terminal's title")
	}
	eventually(t, func() error {
		produce(t, c, "orders", 100)
		if screen := x.do("capture-pane", "-p"); !regexp.MustCompile(`(?s)›orders +ok +1 +\S+ kB +[1-9].*billing[^\n]*↑ rising`).MatchString(screen) {
			return errors.New("no traffic on:\n" + screen)
		}
		return nil
	})
	for _, step := range [][]string{
		{"s", "TOPIC↑", "›audit"}, {"Down", "›orders"}, {"Enter", "Topic orders · 1 partition", "ISR"}, {"Escape", "Brokers"},
		{"/ a u d Enter", "Topics /aud", "!orders"}, {"Escape", "orders"}, {"Tab G", "›注文"}, {"Enter", "Group 注文", "COMMITTED"},
		{"?", "Help"}, {"Escape", "COMMITTED"}, {"Escape", "Brokers"}, {"p", "paused"}, {"p", "!paused"},
	} {
		x.keys(strings.Fields(step[0])...)
		x.await(step[1:]...)
	}
	for _, size := range [][]string{
		{"120", "40", "Records/s", "FREE", "╰─{118}╯\n q quit"}, {"40", "10", "╰─{38}╯\n q quit", "!Brokers"},
		{"20", "4", "healthy", "needs 30x7"}, {"80", "24", "Brokers", "╰─{78}╯\n q quit", "!FREE"},
	} {
		x.do("resize-window", "-x", size[0], "-y", size[1])
		x.await(size[2:]...)
	}
	if !strings.Contains(x.do("capture-pane", "-p", "-e"), "38;5;") {
		t.Error("no colors")
	}
	x.keys("q")
	x.awaitRestored(0)
}

func testEnds(t *testing.T, x *tmux) {
	x.run("NO_COLOR=1 millrace top")
	x.await("healthy")
	if screen := x.do("capture-pane", "-p", "-e"); regexp.MustCompile(`[\[;][349][0-8][;m]`).MatchString(screen) {
		t.Errorf("colors under NO_COLOR:\n%q", screen)
	}
	x.keys("C-c")
	x.awaitRestored(130)

	pidFile := filepath.Join(t.TempDir(), "pid")
	x.run(`sh -c 'echo $$ >` + pidFile + `; exec millrace top'`)
	x.await("healthy")
	text, err := os.ReadFile(pidFile)
	check(t, err)
	var pid int
	_, err = fmt.Sscan(string(text), &pid)
	check(t, err)
	check(t, syscall.Kill(pid, syscall.SIGTERM))
	x.awaitRestored(0)

	x.run("millrace top | cat")
	x.await("RECORDS/S", "exit 0")
}

// testFailures has top in one terminal and a watch in the other. Both were given only broker 1.
func testFailures(t *testing.T, x, watch *tmux, cluster *localcluster.Cluster) {
	x.run("millrace top --interval 200ms")
	watch.keys("millrace cluster health --watch --interval 200ms --timeout 3s", "Enter")
	x.await("● healthy")
	watch.await(`\A\S+  every 200ms: millrace cluster health\n\nhealthy\n`)

	check(t, cluster.Kill(1))
	x.await("not healthy · 1 broker down", `1 +\S+ +down`, `orders +under-replicated`)
	watch.await(`\A\S+  every 200ms: .*\n\nnot healthy\nbrokers down: +1 \(id 1\)`, "!(?s)leaderless.*leaderless")

	check(t, errors.Join(cluster.Kill(2), cluster.Kill(3)))
	x.await(`no answer · data is \S+ old · .*connection refused`, "orders")
	watch.await("error: ", "the last answer came at", "!brokers down")
	x.keys("?")
	x.await("Help")
	x.keys("Escape")

	check(t, cluster.Start(t.Context()))
	x.await("● healthy", "!old", "billing +Empty")
	watch.await("\n\nhealthy\n", "!error")

	check(t, syscall.Kill(cluster.Pid(2), syscall.SIGSTOP))
	x.await("1 broker down", `2 +\S+ +down`)
	x.keys("q")
	x.awaitRestored(0)
	watch.keys("C-c")
	watch.await("healthy", "prompt>")
}
