//go:build unix

package cli

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/cmd/internal/cli/app"
)

// TestConsumerLeavesItsGroup: a group can be deleted only when it has no members.
func TestConsumerLeavesItsGroup(t *testing.T) {
	newTopic(t, "leaving", "-p", "1")
	must(t, "first\n", "produce", "leaving")
	// A child inherits an ignored SIGHUP, as under nohup, but not a handled one.
	handled := make(chan os.Signal, 1)
	signal.Notify(handled, syscall.SIGHUP)
	defer signal.Stop(handled)
	for _, want := range []int{app.ExitBrokenPipe, app.ExitHangup} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		command := exec.CommandContext(ctx, filepath.Join(binaryDir(t), "millrace"), "consume", "leaving", "-g", "leaving", "-b", brokerAddress)
		command.Env = append(os.Environ(), "MILLRACE_TEST_MAIN=1")
		var said strings.Builder
		command.Stderr = &said
		out, err := command.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := command.Start(); err != nil {
			t.Fatal(err)
		}
		if line, err := bufio.NewReader(out).ReadString('\n'); line != "first\n" {
			t.Errorf("printed %q, %v", line, err)
		}
		if want == app.ExitHangup {
			command.Process.Signal(syscall.SIGHUP)
		} else {
			out.Close()
		}
		command.Wait()
		outcome{code: command.ProcessState.ExitCode(), err: said.String()}.expect(t, want)
		if described := must(t, "", "group", "describe", "leaving", "--format", "json"); !strings.Contains(described, `"committed": 1,`) {
			t.Errorf("exit code %d:\n%s", want, described)
		}
		must(t, "", "group", "delete", "leaving", "-y")
	}
}
