//go:build compat

package compat

import (
	"archive/zip"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

var addFolder = flag.String("add-folder", "", "let this release write its archive in testdata/folders/releases")

// folderPassword is that of all users in the archives.
const folderPassword = "only-for-this-test"

// TestGoldenFolder opens the data directories that the binary of a release has left: "killed", and
// "stopped" after one more start. An archive never changes. That of 0.1.0 is tested in package cli.
func TestGoldenFolder(t *testing.T) {
	t.Parallel()
	for _, released := range releases[1:] {
		name := fmt.Sprintf("%s/testdata/folders/releases/%s-format-%d.zip", current.source, released.name, released.level.Format())
		if *addFolder == released.name {
			newFolder(t, released).write(name)
		}
		archive, err := zip.OpenReader(name)
		must(t, err)
		t.Cleanup(func() { archive.Close() })
		for _, end := range []string{"killed", "stopped"} {
			t.Run(released.name+"/"+end, func(t *testing.T) {
				t.Parallel()
				f := newFolder(t, current)
				files, err := fs.Sub(archive, end)
				must(t, err)
				must(t, os.CopyFS(f.DataDir(1), files))
				f.startWith(1, current)
				f.check()
				f.wantFormat(1, released)
				f.stopAndVerify(released, current)
			})
		}
	}
}

// folder is one broker that wants a login, and on which nothing expires.
type folder struct{ *cluster }

func newFolder(t *testing.T, b build) folder {
	admin := filepath.Join(t.TempDir(), "admin")
	must(t, os.WriteFile(admin, []byte("user=admin\npassword="+folderPassword+"\n"), 0o600))
	return folder{newCluster(t, []build{b}, "--bootstrap-user-file", admin,
		"-c", "transaction.state.log.num.partitions=1", "-c", "log.retention.ms=-1")}
}

// as runs a command of the broker's build as a user, and returns its standard output, or its error.
func (f folder) as(user, line, input string) (string, error) {
	cmd := command("", append([]string{f.builds[1].binary, "-b", f.Addrs()[0], "--timeout", "1m", "--user", user}, strings.Fields(line)...)...)
	cmd.Env, cmd.Stdin = append(cmd.Env, "MILLRACE_PASSWORD="+folderPassword), strings.NewReader(input)
	defer time.AfterFunc(patience, func() { _ = cmd.Process.Kill() }).Stop() // consume waits for a lost record
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		out = exit.Stderr
	}
	return string(out), err
}

func (f folder) do(line, input string) string {
	f.t.Helper()
	out, err := f.as("admin", line, input)
	if err != nil {
		f.t.Fatalf("%s of %s: %v\n%s", line, f.builds[1].name, err, out)
	}
	return out
}

func (f folder) fill() {
	f.do("user create alice --new-password-file -", folderPassword)
	for _, line := range []string{
		"security authorizer enforce -y", "topic create ledger jobs",
		"acl add alice --operation read --topic *", "acl add alice --deny --operation read --topic-prefix jo",
		"cluster quotas set --for user=alice request_percentage=77",
		"group config set mailer share.auto.offset.reset=earliest", "group config queue mailer --delivery-limit 7 --dead-letter dlq.jobs",
	} {
		f.do(line, "")
	}
	f.do("produce jobs", "accepted\nreleased\nrejected\naccepted\n")
	f.do("consume jobs -n 3 -g modern --group-protocol consumer", "")
	login := kgo.SASL(scram.Auth{User: "admin", Pass: folderPassword}.AsSha512Mechanism())
	worker := f.client(login, kgo.ShareGroup("mailer"), kgo.ConsumeTopics("jobs"))
	outcomes := map[string]kgo.AckStatus{"accepted": kgo.AckAccept, "released": kgo.AckRelease, "rejected": kgo.AckReject}
	for done := false; !done; {
		fetches := worker.PollFetches(f.context())
		must(f.t, fetches.Err())
		for _, r := range fetches.Records() {
			r.Ack(outcomes[string(r.Value)])
			done = done || r.Offset == 3
		}
	}
	worker.Close()
	f.do("consume dlq.jobs -n 1", "")
	f.do("produce jobs", "waiting\n")
	for _, id := range []string{"aborted", "committed", "open"} {
		if client := f.beginTransaction(id, &kgo.Record{Topic: "ledger", Value: []byte(id)}, login); id != "open" {
			must(f.t, client.EndTransaction(f.context(), id == "committed"))
		}
	}
}

func (f folder) write(name string) {
	dir := f.t.TempDir()
	f.startWith(1, f.released)
	f.fill()
	must(f.t, f.Kill(1))
	must(f.t, os.CopyFS(filepath.Join(dir, "killed"), os.DirFS(f.DataDir(1))))
	f.startWith(1, f.released)
	f.stopAndVerify(f.released)
	must(f.t, os.CopyFS(filepath.Join(dir, "stopped"), os.DirFS(f.DataDir(1))))
	file, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	must(f.t, err)
	packed := zip.NewWriter(file)
	must(f.t, errors.Join(packed.AddFS(os.DirFS(dir)), packed.Close(), file.Close()))
}

// check expects what fill has left. Only the coordinator's stored state can end the open
// transaction, by its time-out or by the fence, and so let a consumer get to the later record.
func (f folder) check() {
	f.do("produce ledger --transactional-id open", "later\n")
	for _, c := range []struct{ user, line, want string }{
		{"alice", "consume ledger -n 2", `^committed\nlater\n$`},
		{"alice", "consume ledger -e --read-uncommitted", `^aborted\ncommitted\nopen\nlater\n$`},
		{"alice", "consume jobs -e", `(?i)not authorized|lacks|denied`},
		{"admin", "cluster quotas list", `alice.*77`},
		{"admin", "group config list mailer", `share.delivery.count.limit +7`},
		{"admin", "consume jobs -e -g modern --group-protocol consumer", `^accepted\nwaiting\n$`},
		{"admin", "consume dlq.jobs -e", `^rejected\n$`},
		{"admin", "consume jobs -n 2 -g mailer --share", `^released\nwaiting\n$`},
	} {
		if out, err := f.as(c.user, c.line, ""); !regexp.MustCompile(c.want).MatchString(out) {
			f.t.Errorf("%s as %s: %q (%v), want %s", c.line, c.user, out, err, c.want)
		}
	}
}
