package copycheck

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Violation is a report that is not true. Other errors of a run are commands that did not succeed.
type Violation struct {
	// Rule says what should hold.
	Rule string

	report      output
	differences differences
}

func (v *Violation) Error() string {
	lines := []string{"broken rule: " + v.Rule}
	for _, d := range v.differences {
		lines = append(lines, "  "+d.String())
	}
	if v.report.command != "" {
		lines = append(lines, fmt.Sprintf("%s exits with %d:\n%s", v.report.command, v.report.exitCode, v.report.text()))
	}
	return strings.Join(lines, "\n")
}

// require returns a violation of a rule if there are differences.
func require(rule string, report output, found differences) error {
	if len(found) == 0 {
		return nil
	}
	return &Violation{Rule: rule, report: report, differences: found}
}

// Names in a tally, beside those of the checked reports.
const (
	comparedRecords = "records"
	comparedFacts   = "facts"
)

// compare returns the differences of a view, and counts what it has compared.
func (r *run) compare(seen view, want expectation) differences {
	r.checked[comparedFacts] += len(seen.facts)
	for name, t := range seen.topics {
		if want.topics[name] == nil {
			continue
		}

		r.checked[comparedFacts] += len(t.facts)
		for _, records := range t.records {
			r.checked[comparedRecords] += len(records)
		}
	}
	return r.model.compare(seen, want)
}

// checkRestoredCluster checks that a new cluster has all of a snapshot, and takes writes.
func (r *run) checkRestoredCluster(report output, target *cluster, want expectation) error {
	r.checked["restored clusters"]++
	seen, err := r.observeWithSchemas(target)
	if err != nil {
		return err
	}

	want.isRestore = true

	// The new cluster has its own number of brokers.
	found := r.compare(seen, want).without(replication)
	if err := require("a restored cluster has all that was acknowledged before its backup", report, found); err != nil {
		return err
	}
	return r.checkWritable(target, want)
}

// checkRestoredTopic checks a topic that was restored into the source, and that all else is as it was.
// It returns the topic as it has read it.
func (r *run) checkRestoredTopic(report output, name string, want expectation, mode restoreMode) (*topicView, error) {
	start := r.model.now()
	if err := r.awaitStable(); err != nil {
		return nil, err
	}
	seen, err := r.observeWithSchemas(r.source)
	if err != nil {
		return nil, err
	}

	want.isRestore = true
	isRestored := func(d difference) bool { return d.topic == name }
	found := r.compare(seen, want).where(isRestored)
	mayHaveOlderOffsets := want.offsetsFrom < want.period.from || want.recordsUntil != never
	if mode == undeleted && mayHaveOlderOffsets {
		found = found.where(func(d difference) bool { return !isProvisionalOffset(d, seen) })
	}

	switch mode {
	case undeleted:
		r.checked["undeleted topics"]++
	case restored:
		r.checked["restored topics"]++
		found = found.without(replication)
	case renamed:
		r.checked["topics restored with --as"]++
		found = append(found.without(replication, groupOffset), offsetsIn(name, seen.topics[name])...)
	}
	if err := require("a restored topic has all that was promised", report, found); err != nil {
		return nil, err
	}

	isOther := func(d difference) bool { return !isRestored(d) }
	found = r.compare(seen, expect(r.model.existing(), r.model.since(start))).where(isOther)
	return seen.topics[name], require("the restore of one topic changes nothing else", report, found)
}

// offsetsIn returns a difference for each group's offset in a topic that should have none.
func offsetsIn(name string, seen *topicView) differences {
	if seen == nil {
		return nil
	}
	return compareFacts(name, seen.facts, history{}, expectation{}).only(groupOffset)
}

// checkComparison checks that mirror status or mirror verify has named each lasting difference.
func (r *run) checkComparison(verb string, out output, report mirrorReport, before, after view, p period) error {
	r.checked[fmt.Sprintf("%s with exit %d", verb, out.exitCode)]++

	want := expect(r.model.existing(), p)
	found := r.ownedByMirror(lasting(r.model.compare(before, want), r.compare(after, want)))

	// The views have no schemas, which would take another command each.
	found = found.without(latestSchema)
	if verb == "status" {
		found = found.without(setting, partitionCount, erasedRecord)
	}

	// A verify that succeeds says that there is no difference, whatever else it prints. Other reports
	// are only checked for their topics and groups.
	claimsNone := verb == "verify" && out.exitCode == 0
	if !claimsNone {
		found = found.without(acl, quota)
	}

	isSilent := func(d difference) bool {
		if report.countsAsLag(d, found) || isInGaps(d, r.acceptedGaps) {
			return false
		}
		if claimsNone {
			return true
		}
		return !report.names(d) && !isInGaps(d, slices.Concat(r.acceptedGaps, report.Gaps))
	}
	return require("mirror "+verb+" names every difference", out, found.where(isSilent))
}

// ownedByMirror leaves out what a copy is meant to have otherwise than its source.
func (r *run) ownedByMirror(found differences) differences {
	// The copy of a deleted topic stays.
	found = found.without(extraTopic, replication)

	if r.copyKeepsRecords {
		return found.where(func(d difference) bool { return d.where != retentionFact.name })
	}

	// A copy that follows the trims owes nobody a trimmed record.
	return found.without(lostRange, lostTail)
}

// names reports whether the topic or the group of a difference is said to differ.
func (report mirrorReport) names(d difference) bool {
	for _, t := range report.Topics {
		if t.Name == d.topic && (t.Differs || t.State == "new" || t.State == "stopped") {
			return true
		}
	}

	for _, g := range report.Groups {
		if d.kind == groupOffset && g.Name == groupOf(d.topic) && g.State != "same" {
			return true
		}
	}
	return false
}

// countsAsLag reports whether the topic's lag explains one of the differences.
func (report mirrorReport) countsAsLag(d difference, all differences) bool {
	lag := 0
	for _, t := range report.Topics {
		if t.Name == d.topic {
			lag = t.Lag
		}
	}

	missing := 0
	for _, tail := range all.only(missingTail) {
		if tail.topic == d.topic {
			missing += len(tail.offsets)
		}
	}

	switch d.kind {
	case missingTail:
		return missing <= lag
	case groupOffset:
		// An offset cannot pass the end of the copy.
		return lag > 0 && isLower(d)
	}
	return false
}

// isLower reports whether a group's offset is below one that it may have.
func isLower(d difference) bool {
	found, err := strconv.Atoi(d.found)
	if err != nil {
		return false
	}

	return slices.ContainsFunc(d.allowed, func(value string) bool {
		allowed, _ := strconv.Atoi(value)
		return found < allowed
	})
}

// isInGaps reports whether a difference is trimmed records, all of which are in the gaps.
func isInGaps(d difference, gaps []gap) bool {
	if d.kind != lostRange && d.kind != lostTail {
		return false
	}

	for _, offset := range d.offsets {
		contains := func(g gap) bool {
			return g.Topic == d.topic && g.Partition == d.partition && g.Start <= offset && offset < g.End
		}
		if !slices.ContainsFunc(gaps, contains) {
			return false
		}
	}
	return true
}

// checkPromotion checks that the standby is equal to the source, and takes writes.
func (r *run) checkPromotion(out output, p period) error {
	r.checked["promotions"]++

	var report mirrorReport
	if err := out.decode(&report); err != nil {
		return err
	}
	seen, err := r.observeWithSchemas(r.standby)
	if err != nil {
		return err
	}

	want := expect(r.model.existing(), p)
	found := r.ownedByMirror(r.compare(seen, want))

	known := slices.Concat(r.acceptedGaps, report.Gaps)
	isSilent := func(d difference) bool { return !isInGaps(d, known) }
	if err := require("after mirror promote the target has all that the source has", out, found.where(isSilent)); err != nil {
		return err
	}
	return r.checkWritable(r.standby, want)
}

// checkLateProducer writes to the source after a promotion, and checks that mirror status tells.
func (r *run) checkLateProducer() error {
	name := slices.Min(slices.Collect(maps.Keys(r.model.existing())))
	r.note("# a forgotten producer writes to %s on the source", name)
	if err := r.writeOne(r.source, name); err != nil {
		return err
	}

	out, err := r.try(r.standby, r.mirrorArgs("status")...)
	if err != nil {
		return err
	}
	if out.exitCode == 0 || !strings.Contains(out.stdout, name+"-0") {
		return &Violation{Rule: "mirror status names what the source has got since the promotion", report: out}
	}
	r.checked["late producers"]++
	return nil
}

// checkFailover checks that each copy is a beginning of its source, with facts that the source once had.
func (r *run) checkFailover(out output) error {
	r.checked["failovers"]++
	seen, err := r.observe(r.standby)
	if err != nil {
		return err
	}

	// The copy of a name that was deleted may be that of any of its topics.
	topics := r.model.existing()
	maps.DeleteFunc(topics, func(name string, _ *topic) bool {
		_, wasDeleted := r.deletions[name]
		return wasDeleted || seen.topics[name] == nil
	})

	want := expect(topics, r.model.since(0))
	found := r.ownedByMirror(r.compare(seen, want)).without(lostRange, lostTail, latestSchema, erasedRecord)
	found = found.where(func(d difference) bool { return !isProvisionalOffset(d, seen) })
	if err := require("a failover loses only the latest records and offsets", out, found); err != nil {
		return err
	}
	return r.checkWritable(r.standby, want)
}

// isProvisionalOffset reports whether a difference is a group's offset that skips no record of the copy.
// A mirror and the archive write such a one while the source's offsets wait.
func isProvisionalOffset(d difference, seen view) bool {
	offset, err := strconv.ParseInt(d.found, 10, 64)
	if d.kind != groupOffset || err != nil {
		return false
	}

	for partition, records := range seen.topics[d.topic].records {
		isItsPartition := offsetOf(groupOf(d.topic), partition).name == d.where
		if isItsPartition && len(records) > 0 && records[0].offset < offset {
			return false
		}
	}
	return true
}

// checkWritable checks that a producer can write to each of the expected topics.
func (r *run) checkWritable(c *cluster, want expectation) error {
	for name := range want.topics {
		if err := r.writeOne(c, name); err != nil {
			return fmt.Errorf("%s takes no write: %w", name, err)
		}
	}
	return nil
}

// writeOne writes a record to the first partition of a topic, which is like no other record.
func (r *run) writeOne(c *cluster, name string) error {
	client, err := c.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(), kgo.RecordDeliveryTimeout(patience))
	if err != nil {
		return err
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(r.ctx, patience)
	defer cancel()
	return client.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte(r.unique("probe"))}).FirstErr()
}
