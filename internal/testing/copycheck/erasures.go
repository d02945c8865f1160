package copycheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// An erasure has removed a record from a topic.
type erasure struct {
	from *topic
	sent tick
}

// A place is where an acknowledged record is.
type place struct {
	content   string
	partition int32
	offset    int64
}

// erase notes an erasure of some records before it is sent.
func (m *model) erase(t *topic, records []place) {
	m.mu.Lock()
	defer m.mu.Unlock()

	sent := m.next()
	for _, r := range records {
		m.erasures[r.content] = append(m.erasures[r.content], erasure{t, sent})
	}
}

// isInPlaceOf reports whether the erasure was in a topic with the name of an original, or of its restored copy.
func (e erasure) isInPlaceOf(original *topic, copyName string) bool {
	return e.from.name == original.name || e.from.name == copyName
}

// mayLack reports whether an erasure excuses a copy for lacking a record. The caller holds mu.
func (m *model) mayLack(content, copyName string, original *topic, want expectation) bool {
	return slices.ContainsFunc(m.erasures[content], func(e erasure) bool {
		return e.from == original || want.isRestore && e.isInPlaceOf(original, copyName)
	})
}

// mustLack reports whether a record was erased from the original, or for a restore from a copy in its place after
// the snapshot. The caller holds mu.
func (m *model) mustLack(content, copyName string, original *topic, want expectation) bool {
	return slices.ContainsFunc(m.erasures[content], func(e erasure) bool {
		return e.from == original || want.isRestore && e.isInPlaceOf(original, copyName) && e.sent > want.period.to
	})
}

// acknowledged returns a topic's acknowledged records that are not erased, by offset and partition.
func (m *model) acknowledged(t *topic) (all []place) {
	m.mu.Lock()
	defer m.mu.Unlock()

	for content, r := range t.records {
		if r.outcome == acknowledged && !m.mayLack(content, t.name, t, expectation{}) {
			all = append(all, place{content, r.partition, r.offset})
		}
	}
	slices.SortFunc(all, func(a, b place) int {
		return cmp.Or(cmp.Compare(a.offset, b.offset), cmp.Compare(a.partition, b.partition))
	})
	return all
}

// erase erases a topic's first, middle and last record. From n=8 on it erases the key of the middle one.
func (r *run) erase(s step) error {
	t := r.topic(s.topic)
	byKey := s.n >= 8
	if byKey {
		// The key is a producer's name, and that producer must not write it again.
		r.stopProducer(t.name)
	}

	all := r.model.acknowledged(t)
	left := slices.DeleteFunc(slices.Clone(all), func(p place) bool { return p.offset < t.start(p.partition, never) })
	if len(left) == 0 {
		return r.startClients(s)
	}

	chosen := slices.Compact([]place{left[0], left[len(left)/2], left[len(left)-1]})
	args := []string{"erase", t.name, "-y"}
	if byKey {
		key, _, _ := strings.Cut(left[len(left)/2].content, "=")
		chosen = slices.DeleteFunc(all, func(p place) bool { return !strings.HasPrefix(p.content, key+"=") })
		args = append(args, "--key", key)
	} else {
		for _, p := range chosen {
			args = append(args, "--record", fmt.Sprintf("%s/%d/%d", t.name, p.partition, p.offset))
		}
	}

	r.model.erase(t, chosen)
	r.checked["erased records"] += len(chosen)
	if err := r.eraseAndWait(args); err != nil || !byKey {
		return err
	}
	return r.startClients(s)
}

// eraseAndWait runs an erasure, and waits for the source's replicas and its archive. A mirror may be stopped.
func (r *run) eraseAndWait(args []string) error {
	out, err := r.succeed(r.source, args...)
	if err != nil {
		return err
	}

	var begun struct {
		Erasure int `json:"erasure"`
	}
	if err := out.decode(&begun); err != nil {
		return err
	}

	if err := r.awaitArchive(); err != nil {
		return err
	}
	return r.eventually("the source has erased the records", func() error { return r.checkErased(begun.Erasure) })
}

// checkErased fails while an erasure's status has something pending, other than a mirror's copy.
func (r *run) checkErased(number int) error {
	out, err := r.try(r.source, "erase", "status", fmt.Sprint(number))
	if err != nil {
		return err
	}

	var status struct {
		Replicas []struct{ Pending string }
		Unknown  []any `json:"unknown_brokers"`
		Holders  []struct{ Name, Progress string }
	}
	if err := out.decode(&status); err != nil {
		return err
	}

	isPending := len(status.Unknown) > 0
	for _, replica := range status.Replicas {
		isPending = isPending || replica.Pending != ""
	}
	for _, holder := range status.Holders {
		isPending = isPending || holder.Progress == "pending" && !strings.HasPrefix(holder.Name, "copy of ")
	}
	if isPending {
		return out.failure()
	}
	return nil
}

// withErasures returns the arguments for a restore into another cluster. A backup needs the source's list of
// erasures, while the archive has that itself.
func (r *run) withErasures(args []string) ([]string, error) {
	if slices.Contains(args, r.archiveURL()) {
		return args, nil
	}

	const file = "erasures.json"
	return slices.Concat(args, []string{"--erasures", file}), r.do("erase", "export", file)
}
