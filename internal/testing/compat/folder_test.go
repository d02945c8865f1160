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

var addFolder = flag.Bool("add-folder", false, "let the last release write its zip file in testdata/folders/releases")

// folderPassword is that of all users in the zip files.
const folderPassword = "only-for-this-test"

var adminLogin = kgo.SASL(scram.Auth{User: "admin", Pass: folderPassword}.AsSha512Mechanism())

// The ways in which the release has left a data directory. Each is a directory of the zip file.
const (
	killed  = "killed"
	stopped = "stopped" // after one more start
)

// hasArchive reports whether the zip file of a release has an archive, schemas, keyed topics and schedules.
func (b build) hasArchive() bool { return b.isAtLeast("0.3.0") }

// hasTools reports whether it has toolsDir.
func (b build) hasTools() bool { return b.isAtLeast("0.4.0") }

// hasCluster reports whether it has clusterDir, groups of users, a declared queue, and a table that
// follows a captured one.
func (b build) hasCluster() bool { return b.isAtLeast("0.5.0") }

// hasLimits reports whether it has what fillLimits and fillCompleteGroups store.
func (b build) hasLimits() bool { return b.isAtLeast("0.6.0") }

// TestGoldenFolder opens the data directories that the binary of a release has left. A zip file
// never changes. The package comment says how to add one.
func TestGoldenFolder(t *testing.T) {
	t.Parallel()
	// The folder of the first release has another layout. TestFoldersOfEarlierBuilds of package cli opens it.
	for _, released := range releases[1:] {
		if *onlyRelease != "" && *onlyRelease != released.name {
			continue
		}

		name := fmt.Sprintf("%s/testdata/folders/releases/%s-format-%d.zip", current.source, released.name, released.level.Format())
		if *addFolder && released.name == last.name {
			newFolderFor(t, last, last).write(name)
		}

		golden, err := zip.OpenReader(name)
		must(t, err)
		t.Cleanup(func() { golden.Close() })

		for _, end := range []string{killed, stopped} {
			t.Run(released.name+"/"+end, func(t *testing.T) {
				t.Parallel()
				openFolder(t, released, golden, end)
			})
		}
		if released.isBelowFloor() {
			t.Run(released.name+"/unfinalized", func(t *testing.T) {
				t.Parallel()
				openFolder(t, released, golden, killed, last)
			})
		}
		if released.hasArchive() {
			t.Run(released.name+"/restored", func(t *testing.T) {
				t.Parallel()
				restoreFolder(t, released, golden)
			})
		}
		if released.hasTools() {
			t.Run(released.name+"/"+toolsDir, func(t *testing.T) {
				t.Parallel()
				openTools(t, released, golden)
			})
		}
		if released.hasCluster() {
			t.Run(released.name+"/"+clusterDir, func(t *testing.T) {
				t.Parallel()
				openCluster(t, released, golden)
			})
			t.Run(released.name+"/dev", func(t *testing.T) {
				t.Parallel()
				openClusterAsDev(t, golden)
			})
		}
		if released.hasCluster() && released.isBelowFloor() {
			t.Run(released.name+"/rolled", func(t *testing.T) {
				t.Parallel()
				rollUnfinalizedCluster(t, released, golden)
			})
		}
	}
}

// openFolder starts the working tree on a data directory of the zip file, and checks its content. The
// builds in between have run on it before, without finalizing, and were killed.
func openFolder(t *testing.T, released build, golden fs.FS, end string, between ...build) {
	f := newFolderFor(t, current, released)
	unpack(t, golden, end, f.DataDir(1))
	if released.hasArchive() {
		unpack(t, golden, end+archiveSuffix, f.archive)
	}
	for _, b := range between {
		f.startWith(1, b)
		must(t, f.Kill(1))
		f.wantFormat(1, released)
	}
	f.startWith(1, current)

	f.check()
	if released.hasCluster() {
		f.checkUserGroups()
		f.checkDeclaredQueue()
	}
	if released.hasLimits() {
		f.checkCompleteGroups()
		f.checkLimits()
	}
	if released.hasArchive() {
		f.checkOnlyInArchive()
		f.checkArchived(golden)
		f.continueArchive(released)
	}

	f.wantFloor(1)
	f.stopAndVerify(readersOf(released)...)

	// The data must also outlast the rise to the newest level.
	f.startWith(1, current)
	f.do("cluster upgrade finalize -y", "")
	f.wantFormat(1, current)
	f.want("consume ledger -n 2", "committed\nlater\n")
	f.stopAndVerify(current)
}

// unpack copies a directory of the zip file.
func unpack(t *testing.T, golden fs.FS, dir, to string) {
	t.Helper()
	files, err := fs.Sub(golden, dir)
	must(t, err)
	must(t, os.CopyFS(to, files))
}

// folder is one broker that wants a login, and on which nothing expires.
type folder struct{ *cluster }

func newFolder(t *testing.T, b build) folder {
	return folder{newCluster(t, []build{b}, folderArgs(t)...)}
}

// twoCenturies is a retention in milliseconds.
const twoCenturies = "6307200000000"

// newFolderFor prepares a broker of build b for the data of a release, which may need an archive.
func newFolderFor(t *testing.T, b, released build) folder {
	if !released.hasArchive() {
		return newFolder(t, b)
	}

	args := append(folderArgs(t), "-c", "millrace.archive.keep.ms="+twoCenturies)
	return folder{newArchivingCluster(t, []build{b}, args...)}
}

func folderArgs(t *testing.T) []string {
	admin := filepath.Join(t.TempDir(), "admin")
	must(t, os.WriteFile(admin, []byte("user=admin\npassword="+folderPassword+"\n"), 0o600))
	return []string{"--bootstrap-user-file", admin, "-c", "transaction.state.log.num.partitions=1", "-c", "log.retention.ms=-1"}
}

// command prepares a command of the broker's build for a user.
func (f folder) command(user, line string) *exec.Cmd {
	program := []string{f.builds[1].binary, "-b", f.Addrs()[0], "--timeout", "1m", "--user", user}
	cmd := command(f.workDir, append(program, strings.Fields(line)...)...)
	cmd.Env = append(cmd.Env, "MILLRACE_PASSWORD="+folderPassword)
	return cmd
}

// as runs a command of the broker's build as a user, and returns its standard output, or its error.
func (f folder) as(user, line, input string) (string, error) {
	cmd := f.command(user, line)
	cmd.Stdin = strings.NewReader(input)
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

// want expects a command to succeed with exactly this output.
func (f folder) want(line, output string) {
	f.t.Helper()
	got := f.do(line, "")
	if got != output {
		f.t.Errorf("%s prints %q, want %q", line, got, output)
	}
}

// wantExit expects a command to fail with an exit code, and with a text in its error.
func (f folder) wantExit(line, input string, code int, text string) {
	f.t.Helper()
	said, err := f.as("admin", line, input)
	exit, failed := errors.AsType[*exec.ExitError](err)
	if !failed || exit.ExitCode() != code || !strings.Contains(said, text) {
		f.t.Errorf("%s says %q (%v), want exit code %d with %q", line, said, err, code, text)
	}
}

// fill stores users, ACLs, a quota, a group and a queue.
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
	worker := f.client(adminLogin, kgo.ShareGroup("mailer"), kgo.ConsumeTopics("jobs"))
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
}

// fillTransactions leaves an aborted, a committed and an open transaction.
func (f folder) fillTransactions() {
	for _, id := range []string{"aborted", "committed", "open"} {
		client := f.beginTransaction(id, &kgo.Record{Topic: "ledger", Value: []byte(id)}, adminLogin)
		if id != "open" {
			must(f.t, client.EndTransaction(f.context(), id == "committed"))
		}
	}
}

// write lets the release fill its data directory, and packs that into a new zip file.
func (f folder) write(name string) {
	dir := f.t.TempDir()
	writeTools(f.t, f.released, filepath.Join(dir, toolsDir))
	writeCluster(f.t, f.released, filepath.Join(dir, clusterDir))

	f.startWith(1, f.released)
	f.fill()
	f.fillUserGroups()
	f.fillDeclaredQueue()
	f.fillCompleteGroups()
	f.fillLimits()
	f.fillArchived(dir)
	f.fillTransactions() // last, since the archive would wait for the open one

	must(f.t, f.Kill(1))
	f.copyTo(filepath.Join(dir, killed))

	f.startWith(1, f.released)
	f.stopAndVerify(f.released)
	f.copyTo(filepath.Join(dir, stopped))

	awaitFirstDue(f.t, os.DirFS(dir))

	file, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	must(f.t, err)
	packed := zip.NewWriter(file)
	must(f.t, packed.AddFS(os.DirFS(dir)))
	must(f.t, packed.Close())
	must(f.t, file.Close())
}

// copyTo copies the data directory of the broker, which is down, and beside it the archive.
func (f folder) copyTo(dir string) {
	must(f.t, os.CopyFS(dir, os.DirFS(f.DataDir(1))))
	if f.archive != "" {
		must(f.t, os.CopyFS(dir+archiveSuffix, os.DirFS(f.archive)))
	}
}

// check expects what fill and fillTransactions have left. Only the coordinator's stored state can end
// the open transaction, by its time-out or by the fence, and so let a consumer get to the later record.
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
