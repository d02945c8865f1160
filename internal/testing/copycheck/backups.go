package copycheck

import (
	"fmt"
	"slices"
)

// A snapshot is a backup or a point that a command has reported as complete.
type snapshot struct {
	args []string // those of the command that restores it
	want expectation
}

func (r *run) archiveURL() string { return r.store.url("archive") }

// backup makes a backup of the whole source.
func (r *run) backup(s step) error {
	return r.despite(s, func() error {
		url := r.store.url(r.unique("backup"))

		start := r.model.now()
		if err := r.do("backup", url); err != nil {
			return err
		}

		r.snapshot = snapshot{args: []string{"restore", url}, want: expect(r.model.existing(), r.model.since(start))}
		return nil
	})
}

// sync has the archive make a point.
func (r *run) sync(s step) error {
	return r.despite(s, func() error {
		point, err := r.syncArchive()
		if err != nil {
			return err
		}

		r.snapshot = point
		return nil
	})
}

// syncArchive runs millrace archive sync, and returns the point that it reports.
func (r *run) syncArchive() (snapshot, error) {
	start := r.model.now()
	out, err := r.succeed(r.source, "archive", "sync")
	if err != nil {
		return snapshot{}, err
	}

	var point struct {
		Time string `json:"time"`
	}
	if err := out.decode(&point); err != nil {
		return snapshot{}, err
	}

	r.lastSync = start
	args := []string{"restore", r.archiveURL(), "--at", point.Time}
	return snapshot{args: args, want: expect(r.model.existing(), r.model.since(start))}, nil
}

// awaitArchive waits until the archive has got over a fault.
func (r *run) awaitArchive() error {
	return r.eventually("the archive syncs", func() error {
		_, err := r.syncArchive()
		return err
	})
}

// restoreCluster restores the last snapshot into a new cluster.
func (r *run) restoreCluster(s step) error {
	target, err := r.startCluster(r.unique("new"), 1)
	if err != nil {
		return err
	}
	defer target.close()

	args, err := r.withErasures(r.snapshot.args)
	if err != nil {
		return err
	}
	out, err := r.restore(s, target, args)
	if err != nil {
		return err
	}
	return r.checkRestoredCluster(out, target, r.snapshot.want)
}

// A restoreMode is how one topic comes back into the source.
type restoreMode int

const (
	undeleted restoreMode = iota // with its groups' offsets and its replicas
	restored                     // with its groups' offsets
	renamed                      // under another name, without offsets
)

// restoreTopic restores a deleted topic from the last snapshot.
func (r *run) restoreTopic(s step) error {
	return r.restoreIntoSource(s, r.snapshot.of(s.topic), restored)
}

// restoreAs restores a topic of the last snapshot under another name.
func (r *run) restoreAs(s step) error {
	return r.restoreIntoSource(s, r.snapshot.of(s.topic), renamed)
}

// of returns the part of a snapshot that is one topic.
func (from snapshot) of(name string) snapshot {
	from.args = slices.Concat(from.args, []string{"--topics", name})
	return from
}

// restoreIntoSource restores the step's topic, checks it, and starts its clients.
func (r *run) restoreIntoSource(s step, from snapshot, mode restoreMode) error {
	name, args := s.topic, from.args
	if mode == renamed {
		name = s.as
		args = slices.Concat(args, []string{"--as", name})
	}

	out, err := r.restore(s, r.source, args)
	if err != nil {
		return err
	}

	want := from.want
	want.topics = map[string]*topic{name: want.topics[s.topic]}
	seen, err := r.checkRestoredTopic(out, name, want, mode)
	if err != nil {
		return err
	}

	r.model.adopt(name, seen)
	return r.startClients(step{topic: name})
}

// restore runs a restore until it reports success, and returns that report.
func (r *run) restore(s step, target *cluster, args []string) (output, error) {
	args = slices.Concat(args, []string{"-y"})
	if s.store == proxied {
		// A user who is told that the backup is corrupt adds this, and must lose nothing by it.
		args = append(args, "--accept-data-loss")
	}

	var out output
	err := r.despite(s, func() (err error) {
		out, err = r.succeed(target, args...)
		return err
	})
	if err != nil {
		return out, err
	}

	var report struct {
		Gaps []any `json:"gaps"`
	}
	if err := out.decode(&report); err != nil {
		return out, err
	}
	if len(report.Gaps) > 0 {
		rule := fmt.Sprintf("a restore has no gaps while the store has all objects, and this one has %d", len(report.Gaps))
		return out, &Violation{Rule: rule, report: out}
	}
	return out, nil
}
