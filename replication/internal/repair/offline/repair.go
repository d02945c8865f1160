package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/log"
	"github.com/millrace/millrace/replication/internal/identity/datadir"
	"github.com/millrace/millrace/replication/internal/metagroup"
	"github.com/millrace/millrace/replication/internal/network/transport"
	"github.com/millrace/millrace/replication/internal/raftadapter/raftgroup"
	"github.com/millrace/millrace/replication/internal/state/votes"
	"github.com/millrace/millrace/replication/internal/storage/journal"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// An operator can repair the directory of a stopped broker. Each step first copies what it replaces
// into the quarantine, and takes effect by one rename, so after a crash a new plan has the
// remaining steps.
//
//   - A replica's small files and indexes are derived from its other files (log.Repair).
//   - Its frames are dropped only if no other replica could restore them: there is none, or the
//     operator says so. In the latter case its votes are forgotten first, so that its group counts
//     it as lost, and its log is used again only if a forced recovery chooses it over all others.
//   - A node that is the only broker has promised nothing to any other. Its node.json is derived
//     from the metadata, and its votes.log from the logs.

// ErrNotHere means that the data directory is not known to have a replica of a partition.
var ErrNotHere = errors.New("the metadata in this folder gives it no replica of the partition")

// RepairStep replaces some files of one directory.
type RepairStep struct {
	// Dir is the directory, and Files are the names in it.
	Dir   string
	Files []string
	// Partition is TOPIC/PARTITION, empty for the node's own files.
	Partition string
	// Lost is the data that the step drops.
	Lost []log.Loss
	// Transactions are those that were open where data is dropped.
	Transactions []log.AffectedTransaction
	// Leaves is set if the replica is no longer a member of its group afterwards.
	Leaves bool

	do func(keep func(name string) error) error
}

// Unrepaired is corruption that no step repairs.
type Unrepaired struct {
	// Path is a file or a directory.
	Path string `json:"path"`
	// Why is what is wrong, and what else can be done.
	Why string `json:"why"`
}

// FolderRepair is a plan to repair a data directory, which it keeps locked until Close. Its methods
// must not be called concurrently.
type FolderRepair struct {
	stoppedDir
	// Steps must be done in order; any may be skipped.
	Steps []RepairStep
	// Left is what none of them repairs.
	Left []Unrepaired
	// Quarantine is the directory that receives the originals.
	Quarantine string

	// the replicas that the metadata assigns to this node
	assigned []datadir.Assignment
	lastStop log.Options // how the last process left the logs
}

// PlanFolderRepair locks a data directory, replays its journal as a start would, reads all of it
// and changes nothing else. It returns
// datadir.ErrInUse if the broker runs, and the error of a file that it cannot open. noGoodCopy lists partitions, as TOPIC/PARTITION, whose other
// replicas are corrupt too; progress is as for AuditFolder. The caller must Close the plan.
func PlanFolderRepair(ctx context.Context, fsys vfs.FS, dir string, noGoodCopy []string, progress func(left int)) (*FolderRepair, error) {
	stopped, err := openStoppedDir(fsys, filepath.Clean(dir))
	if err != nil {
		return nil, err
	}
	// First, or the next start would write the journal's records into repaired files.
	if err := journal.Replay(stopped.own, fsys, slog.Default()); err != nil {
		return nil, errors.Join(err, stopped.Close())
	}
	r := &FolderRepair{stoppedDir: stopped, Quarantine: stopped.unusedQuarantine("repair"), lastStop: datadir.LastStop(stopped.reads, dir)}
	r.assigned = datadir.ReplicasOf(r.view, metadata.NodeID(r.store.Node))

	err = r.plan(ctx, noGoodCopy, progress)
	err = cmp.Or(r.reads.Err(), err) // A blocked read is the cause of whatever else has failed.
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

func (r *FolderRepair) plan(ctx context.Context, noGoodCopy []string, progress func(left int)) error {
	for _, name := range noGoodCopy {
		if !slices.ContainsFunc(r.assigned, func(a datadir.Assignment) bool { return a.Name() == name }) {
			return fmt.Errorf("%w %s", ErrNotHere, name)
		}
	}
	found, err := AuditFolder(ctx, r.own.FS(), r.own.Dir(), progress)
	if err != nil {
		return err
	}
	problems := slices.DeleteFunc(found.Findings, func(f segment.Finding) bool { return f.Kind == segment.FindingUnfinished })
	if at := slices.IndexFunc(problems, func(f segment.Finding) bool { return f.Kind == segment.FindingNewer }); at >= 0 {
		return fmt.Errorf("%s: %w", problems[at].File, segment.ErrNewerFormat)
	}
	covered := map[string]bool{} // the paths that a step or an entry of Left deals with
	for _, a := range r.assigned {
		dir := a.Dir(r.own.Dir())
		if slices.ContainsFunc(problems, func(f segment.Finding) bool { return f.File == dir || filepath.Dir(f.File) == dir }) {
			covered[dir] = r.planReplica(ctx, a, slices.Contains(noGoodCopy, a.Name()))
		}
	}
	if r.alone() {
		r.planNodeFile(covered)
		r.planVotes(covered)
	}
	for _, f := range problems {
		if !covered[f.File] && !covered[filepath.Dir(f.File)] {
			r.Left = append(r.Left, Unrepaired{f.File, f.Detail + r.advice(f)})
		}
	}
	return ctx.Err()
}

// advice returns what else the operator can do about a finding.
func (r *FolderRepair) advice(f segment.Finding) string {
	switch {
	case f.Kind == segment.FindingUncertain:
		return "; the next start cuts it, and keeps a copy"
	case strings.HasPrefix(f.File, r.own.Path("topics")), r.view != nil && strings.HasPrefix(f.File, r.own.Path(datadir.MetadataName)):
		return ""
	}
	return "; nothing here can give it back: see millrace debug reset-node --help"
}

func (r *FolderRepair) logOptions(a datadir.Assignment) log.Options {
	o := r.lastStop
	o.Dir = a.Dir(r.own.Dir())
	o.Quarantine = r.own.Path(datadir.QuarantineName)
	o.Identity = log.Identity{Cluster: r.store.Cluster, Topic: a.Topic.Name, TopicID: a.Topic.ID, Partition: a.Partition, Incarnation: a.Replica.Incarnation}
	return o
}

// planReplica adds a step or an entry of Left for a replica. It returns false if the files need
// neither.
func (r *FolderRepair) planReplica(ctx context.Context, a datadir.Assignment, noGoodCopy bool) bool {
	o := r.logOptions(a)
	var alone []byte
	if id := raftgroup.ServerID(a.Replica.Node, a.Replica.Incarnation); a.IsOnlyReplica() || noGoodCopy {
		alone = raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)}}})
	}
	repair, err := log.PlanRepair(ctx, o, alone)
	if err == nil && len(repair.Lost) > 0 && !a.IsOnlyReplica() && !noGoodCopy {
		err = errors.New("frames are damaged")
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(repair.Files) == 0:
		return false
	case err != nil && !a.IsOnlyReplica() && !noGoodCopy:
		err = fmt.Errorf("%w; start the broker, and it heals from the other replicas; if they are damaged too: --no-good-copy %s", err, a.Name())
		fallthrough
	case err != nil:
		r.Left = append(r.Left, Unrepaired{o.Dir, err.Error()})
		return true
	}
	step := RepairStep{Dir: o.Dir, Files: repair.Files, Partition: a.Name(), Lost: repair.Lost,
		Transactions: repair.Transactions, Leaves: noGoodCopy && !a.IsOnlyReplica()}
	step.do = func(keep func(string) error) error {
		if step.Leaves {
			if err := r.forgetVotes(a); err != nil {
				return err
			}
		}
		return repair.Do(keep)
	}
	r.Steps = append(r.Steps, step)
	return true
}

func (r *FolderRepair) forgetVotes(a datadir.Assignment) error {
	file, err := votes.Open(r.own.FS(), r.own.Path(datadir.VotesName))
	if err != nil {
		return err
	}
	return errors.Join(file.Forget(a.Group()), file.Close())
}

// alone reports whether the metadata belongs to this directory, and knows no other broker.
func (r *FolderRepair) alone() bool {
	if r.view == nil || len(slices.Collect(r.view.Brokers())) != 1 || slices.ContainsFunc(r.assigned, func(a datadir.Assignment) bool { return !a.IsOnlyReplica() }) {
		return false
	}
	for _, dir := range datadir.ReplicaDirs(r.own.FS(), r.own.Dir(), new(segment.Audit)) {
		if of, err := log.ReadIdentity(r.own.FS(), dir); err == nil && of.Cluster != r.store.Cluster {
			return false
		}
	}
	return r.own.ClusterID() != r.store.Cluster || len(r.own.KnownPeers()) == 0
}

// planNodeFile plans to rebuild a node.json that is missing, another node's or an old copy.
func (r *FolderRepair) planNodeFile(covered map[string]bool) {
	broker, registered := r.view.BrokerOf(metadata.Incarnation(r.store.Incarnation))
	next := r.own.State()
	if next.CountStart(); !registered || next.Member && next.Incarnation == broker.Incarnation && next.Starts > broker.Start {
		return
	}
	covered[r.own.Path(datadir.NodeFileName)] = true
	next = datadir.NodeFile{Node: broker.Node, Incarnation: broker.Incarnation, Cluster: r.store.Cluster, Member: true, Starts: broker.Start}
	for _, a := range r.assigned { // none may be recreated empty
		next.MetadataIndex = max(next.MetadataIndex, a.Since())
	}
	r.replaceOwn(datadir.NodeFileName, func() (err error) {
		if next.Switches, err = r.keptSwitches(r.store.Cluster, r.view); err != nil {
			return err
		}
		return r.own.Replace(next)
	})
}

// planVotes plans to rebuild a votes.log that is missing, or lacks a replica that was created.
func (r *FolderRepair) planVotes(covered map[string]bool) {
	_, registered := votes.Audit(r.own.FS(), r.own.Path(datadir.VotesName))
	lacks := registered == nil
	for _, a := range r.assigned {
		if of, _ := log.ReadIdentity(r.own.FS(), a.Dir(r.own.Dir())); of.Incarnation == a.Replica.Incarnation &&
			registered[a.Group()] != of.Incarnation && !r.own.MayMake(a.Since()) {
			lacks, covered[a.Dir(r.own.Dir())] = true, true
		}
	}
	if lacks {
		covered[r.own.Path(datadir.VotesName)] = true
		r.replaceOwn(datadir.VotesName, r.rebuildVotes)
	}
}

// rebuildVotes gives each log a term above any that clients have seen. It skips a log that cannot
// be opened, until that has been repaired.
func (r *FolderRepair) rebuildVotes() error {
	voters := map[transport.GroupID]votes.Voter{}
	for _, a := range r.assigned {
		l, err := log.Open(r.logOptions(a))
		if errors.Is(err, fs.ErrNotExist) || errors.As(err, new(*log.CorruptionError)) {
			continue
		}
		if err != nil {
			return err
		}
		voters[a.Group()] = votes.Voter{Incarnation: a.Replica.Incarnation, Term: max(uint64(l.LastTerm()), a.FirstTerm()) + metagroup.RecoveryTerms}
		if err := l.Close(); err != nil {
			return err
		}
	}
	return votes.Rebuild(r.own.FS(), r.own.Path(datadir.VotesName), voters)
}

// replaceOwn adds a step that keeps a copy of one of the node's own files and then rewrites it.
func (r *FolderRepair) replaceOwn(name string, write func() error) {
	r.Steps = append(r.Steps, RepairStep{Dir: r.own.Dir(), Files: []string{name}, do: func(keep func(string) error) error {
		if err := keep(name); err != nil {
			return err
		}
		return write()
	}})
}

// Do performs a step, durably. After an error the repair can only be closed.
func (r *FolderRepair) Do(step RepairStep) error {
	within, err := filepath.Rel(r.own.Dir(), step.Dir)
	if err == nil {
		err = r.own.RaiseFormat()
	}
	if err == nil {
		err = step.do(func(name string) error {
			return keepCopy(r.own.FS(), filepath.Join(step.Dir, name), filepath.Join(r.Quarantine, within, filepath.Dir(name)))
		})
	}
	if err != nil {
		return fmt.Errorf("repair %s: %w", step.Dir, err)
	}
	return nil
}
