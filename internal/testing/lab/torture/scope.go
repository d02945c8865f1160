package torture

import (
	"io/fs"
	"path"
	"slices"
	"strings"
)

// The tables in this file name directories, packages and functions in strings. The tests in
// scope_test.go fail when the source no longer matches them.

// module prefixes the file names in the stacks of programs built with -trimpath.
const module = "github.com/millrace/millrace/"

// roots are the directories whose syncs are mutated, with everything below them.
var roots = []string{"log", "replication", "segment"}

// exempt are the packages whose syncs are not mutated, with the reason.
var exempt = map[string]string{
	"internal/testing/crashfs":         "is the crashing file system",
	"internal/testing/metamodel":       "stands in for raft-boltdb in tests",
	"internal/testing/simulation":      "syncs only to inject faults",
	"internal/testing/stories/virtual": "copies a folder, as an operator would",
	"cmd/internal/doctor":              "measures the disk with a scratch file",
	"internal/testing/peerbench":       "syncs only to empty the page cache",
	"cmd/internal/profile":             "writes the CLI's settings, not a broker's data",
	"cmd/internal/cli/app/erasurefile": "writes a list for its user, not a broker's data",
	"server":                           "writes an empty mark of its settings, which each start writes again",
	"server/security":                  "writes certificates and settings, not a broker's data",
	"internal/archive/store":           "writes backups, not a broker's data",
}

// countingOnly are the packages with syncs whose tests would take too long in full. As in packages
// without syncs, only the test files that count cases are used.
var countingOnly = []string{"replication/internal/host", "replication/internal/metagroup"}

// mountTests is the package of the tests on real file systems.
const mountTests = "internal/testing/volumes"

// randomTests prefixes the tests that draw new steps on each run, and so cannot judge a site.
const randomTests = "TestModel"

// syncNames are the methods and system calls that sync.
var syncNames = []string{"Sync", "SyncDir", "Fsync", "Fdatasync", "Syncfs"}

// systemCalls are the syncs of the real file system, which the crashing one replaces. See
// vfs.TestSyncsReachTheKernel and make proof.
var systemCalls = []string{"vfs.syncData Fdatasync", "vfs.syncData Sync", "vfs.syncDir Sync", "vfs.osVolume.Sync Syncfs"}

// helpers sync on behalf of their callers. A site is a sync together with the calls that lead to it
// through helpers, starting at the first function that is not one. So the manifests written by a
// roll and by a trim are two sites for the file's sync, and two for its directory's.
var helpers = []string{
	"vfs.writeNew", "vfs.replaceFile", "vfs.syncName", "vfs.PlaceFile", "vfs.WriteFile", "vfs.CopyFile", "vfs.Rewrite",
	"segment.writeHeader", "segment.Writer.limitRounds",
	"segment.frameSyncer.syncLocked", "segment.frameSyncer.syncNow", "segment.frameSyncer.syncPending",
	"segment.IndexFile.Sync", "segment.IndexFile.shorten", "segment.Reader.Sync", "segment.Reader.SyncFrames",
	"log.writeManifest", "log.placeManifest", "log.Log.writeManifestLocked", "log.Log.writeSegmentList", "log.Log.syncSegment",
}

// isMutated reports whether the syncs of the package in dir are mutated.
func isMutated(dir string) bool {
	top, _, _ := strings.Cut(dir, "/")
	return slices.Contains(roots, top) && exempt[dir] == "" && !isTestSupport(dir)
}

// isTestSupport reports whether dir is named like a package that only tests import: transporttest.
func isTestSupport(dir string) bool { return strings.HasSuffix(dir, "test") }

// goFiles returns the text of every Go file under root by its path. It skips testdata and hidden
// directories, as the go command does.
func goFiles(root fs.FS) (map[string]string, error) {
	files := map[string]string{}
	return files, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || name == ".":
			return err
		case entry.IsDir() && (entry.Name() == "testdata" || entry.Name()[0] == '.'):
			return fs.SkipDir
		case entry.IsDir() || path.Ext(name) != ".go":
			return nil
		}
		text, err := fs.ReadFile(root, name)
		files[name] = string(text)
		return err
	})
}

func isTestFile(name string) bool { return strings.HasSuffix(name, "_test.go") }
