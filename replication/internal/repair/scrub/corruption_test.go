package scrub_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testing/crashfs"
	"github.com/millrace/millrace/replication/internal/repair/scrub"
	"github.com/millrace/millrace/replication/internal/testing/hosttest"
	"github.com/millrace/millrace/replication/internal/testing/testutil"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// sampled says whether the next case of a class is run: each for make storage-torture, which
// counts them, and else one of so many.
func sampled(t *testing.T, class string, oneOf int) func() bool {
	seen, run := 0, 0
	t.Cleanup(func() { t.Attr("cases", fmt.Sprintf("%d %s", run, class)) })
	return func() bool {
		if seen++; os.Getenv("MILLRACE_TORTURE") == "" && seen%oneOf != 1 {
			return false
		}
		run++
		return true
	}
}

var (
	replicaFiles = []string{"sealed .log", "sealed .idx", "sealed .hdr", "last .log", "last .idx", "last .hdr", "manifest", "checkpoint"}
	whiles       = []string{"running", "stopped", "killed"}
)

// file is the path of one of replicaFiles.
func (w *corruptCluster) file(n *hosttest.Node, kind string) string {
	paths := w.files(n, "*"+kind[strings.Index(kind, " ")+1:])
	if strings.HasPrefix(kind, "sealed") {
		return paths[1]
	}
	return paths[len(paths)-1]
}

// corrupt damages a file. Copies of the disk from earlier times have older ones, the oldest first.
func (w *corruptCluster) corrupt(n *hosttest.Node, path, how string, earlier []*crashfs.FS) {
	data := w.read(n.FS, path)
	half := len(bytes.TrimRight(data, "\x00")) / 2
	switch how {
	case "flipped":
		testutil.Must(w, n.FS.FlipBit(path, int64(half)*8))
	case "zeroed":
		w.overwrite(n, path, make([]byte, len(data)))
	case "holed":
		clear(data[half/2 : half])
		w.overwrite(n, path, data)
	case "truncated":
		w.overwrite(n, path, data[:half])
	case "emptied":
		w.overwrite(n, path, nil)
	case "missing":
		testutil.Must(w, n.FS.Remove(path))
	case "swapped":
		if filepath.Ext(path) == "" { // with another replica's
			w.overwrite(n, path, w.read(w.Nodes[2].FS, path))
			return
		}
		other := w.files(n, "*"+filepath.Ext(path))[0]
		testutil.Must(w, vfs.WriteFile(n.FS, path, w.read(n.FS, other)), vfs.WriteFile(n.FS, other, data))
	case "older":
		for _, disk := range earlier {
			if old, err := vfs.ReadFile(disk, path, 1<<20); err == nil {
				testutil.Must(w, vfs.WriteFile(n.FS, path, old))
				return
			}
		}
		w.Fatal("there is no older one")
	}
}

// TestDamagedFiles (D7-D9, D12, D19-D22): whatever happens to one file of a leader or a follower,
// writes go on, no bad byte is read, and in the end three voters have everything.
func TestDamagedFiles(t *testing.T) {
	for _, while := range whiles {
		due := sampled(t, "damage: file, "+while, 29)
		for _, kind := range replicaFiles {
			for _, how := range []string{"flipped", "zeroed", "holed", "truncated", "emptied", "missing", "swapped", "older"} {
				for victim, role := range []string{"leader", "follower"} {
					if due() {
						withCorruptCluster(t, fmt.Sprint(while, " ", role, " ", kind, " ", how), 3, func(w *corruptCluster) { w.survives(w.Nodes[victim], while, kind, how) })
					}
				}
			}
		}
	}
}

func (w *corruptCluster) survives(n *hosttest.Node, while, kind, how string) {
	var earlier []*crashfs.FS
	for _, count := range []int{22, 16, 9} {
		w.write(count)
		earlier = append(earlier, n.FS.Clone(0))
	}
	w.restart(while, func() { w.corrupt(n, w.file(n, kind), how, earlier) }, n)
	if l := w.log(n); l != nil {
		w.unreadable(l)
	}
	w.write(2)
	w.awaitRepaired()
	if strings.HasSuffix(kind, ".idx") || kind == "sealed .log" || kind == "last .log" && how != "swapped" || while == "running" && kind != "manifest" {
		w.sameVoters()
	}
	if strings.HasSuffix(kind, ".log") && (n.Host.Repair.Stats().Found == 0 || how != "missing" && n.Quarantined() == 0) {
		w.Error("it was not reported, or not kept")
	}
	w.write(1)
	w.restart("killed", func() {}, n)
	w.awaitRepaired()
	if h := n.Host.Repair.Stats(); h.Found > 0 {
		w.Errorf("the next start finds more: %+v", h)
	}
}

// TestEveryByteOfSmallFiles (D9).
func TestEveryByteOfSmallFiles(t *testing.T) {
	var all []fileByte
	withCorruptCluster(t, "sizes", 3, func(w *corruptCluster) {
		w.write(40)
		for _, kind := range replicaFiles {
			if n := w.Nodes[1]; !strings.HasSuffix(kind, ".log") {
				for at := range w.read(n.FS, w.file(n, kind)) {
					all = append(all, fileByte{kind, at})
				}
			}
		}
	})
	for while, oneOf := range map[string]int{"running": 31, "stopped": 199} {
		due := sampled(t, "damage: bit, "+while, oneOf)
		// Not all in one cluster, whose logs grow with each replica that is replaced.
		for some := range slices.Chunk(slices.DeleteFunc(slices.Clone(all), func(fileByte) bool { return !due() }), 16) {
			withCorruptCluster(t, fmt.Sprint(while, " from ", some[0]), 3, func(w *corruptCluster) {
				w.write(40)
				for _, b := range some {
					w.survivesFlip(w.Nodes[1], while, b)
				}
				w.write(1)
				w.awaitRepaired()
			})
		}
	}
}

// fileByte is a byte of one of replicaFiles.
type fileByte struct {
	kind string
	at   int
}

func (w *corruptCluster) survivesFlip(n *hosttest.Node, while string, b fileByte) {
	found := n.Host.Repair.Stats().Found
	w.restart(while, func() {
		path := w.file(n, b.kind) // of another size, if the replica is another by now
		testutil.Must(w, n.FS.FlipBit(path, int64(b.at%len(w.read(n.FS, path))*8+b.at%8)))
	}, n)
	w.awaitRepaired()
	if while == "running" && n.Host.Repair.Stats().Found != found+1 {
		w.Fatalf("%v was not reported once", b)
	}
}

// TestHelicalDamage (D10): each replica has lost another third. Once killed, none whose headers
// are corrupt behind its checkpoint can even be opened.
func TestHelicalDamage(t *testing.T) {
	due := sampled(t, "damage: helical", 5)
	for _, while := range whiles {
		for _, count := range []int{15, 45} {
			for _, header := range []bool{true, false} {
				if !due() && (while != "killed" || !header) {
					continue
				}
				withCorruptCluster(t, fmt.Sprint(while, " ", count, " ", header), 3, func(w *corruptCluster) {
					w.write(count)
					w.restart(while, func() {
						for offset := range count {
							w.flipRecordBit(w.Nodes[3*offset/count], segment.Offset(offset), header)
						}
					}, w.Nodes...)
					w.awaitRepaired()
					w.write(1)
					if while != "killed" {
						w.sameVoters()
					}
				})
			}
		}
	}
}

// TestOlderFolderDoesNotVote: what nodes 1 and 2 have acknowledged is not overwritten by 3 and a 2
// that has forgotten it, by a file or by its whole directory.
func TestOlderFolderDoesNotVote(t *testing.T) {
	due := sampled(t, "damage: older, and a vote", 2)
	for _, while := range whiles[1:] {
		for _, pattern := range []string{"*", "*.log"} {
			if !due() {
				continue
			}
			withCorruptCluster(t, while+" "+pattern, 3, func(w *corruptCluster) {
				w.write(5)
				n := w.Nodes[1]
				earlier := []*crashfs.FS{n.FS.Clone(0)}
				w.Nodes[2].Stop()
				w.write(1)
				if while == "killed" {
					time.Sleep(scrub.EndsInterval)
					n.FS.Crash(crashfs.CrashOptions{Keep: crashfs.KeepNothing})
				}
				w.Nodes[0].Stop()
				w.restart(while, func() {
					for _, path := range w.files(n, pattern) {
						w.corrupt(n, path, "older", earlier)
					}
				}, n)
				w.Nodes[2].Start()
				time.Sleep(40 * time.Second)
				if _, led := n.Host.Leaders.Leader(w.topic.ID, 0); led {
					w.Fatal("they have elected a leader")
				}
				w.Nodes[0].Start()
				w.write(1)
				w.awaitRepaired()
			})
		}
	}
}
