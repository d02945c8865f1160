// Package connectorstatus has the reports that running connectors write, and the rule that turns them
// into a state. The command line, the console and the doctor all go by it:
//
//	log, err := connectorstatus.Read(ctx, transport)
//	connectors := log.Connectors(time.Now())
//
// Each process that runs a connector is a copy of it, and has its own key in the connector's compacted
// [ReportsTopic]. So the rights on that topic say who may know of the connector, and who may speak for it.
package connectorstatus

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/rules"
)

const (
	// Topic is the one that connectors without a topic of their own share. Its reports count for a connector until
	// one in the connector's own topic supersedes them.
	Topic = protocol.ConnectorsTopic
	// Interval is the longest time between two reports of a copy.
	Interval = 5 * time.Second
	// Expiry is the age from which a report no longer shows that its copy is alive.
	Expiry = 30 * time.Second

	reportsSuffix = ".reports"
	// tombstoneRetention is how long compaction keeps the record that removes a report.
	tombstoneRetention = 10 * time.Minute
)

// TopicConfigs returns the configuration of a new [ReportsTopic].
func TopicConfigs() map[string]string {
	return map[string]string{
		protocol.CleanupPolicyKey: "compact",
		// The broker dates each report, so the clocks of the copies do not matter.
		protocol.TimestampTypeKey: "LogAppendTime",
		// Readers read all of the topic, and compaction leaves out the newest segment.
		"segment.ms":                "600000",
		protocol.DeleteRetentionKey: strconv.FormatInt(tombstoneRetention.Milliseconds(), 10),
	}
}

// Group returns the consumer group that the copies of a connector share.
func Group(connector string) string { return rules.ConnectorGroupPrefix + connector }

// PositionTopic returns the topic in which a connector that captures a database stores its position.
func PositionTopic(connector string) string { return Topic + "." + connector }

// ReportsTopic returns the topic that has a connector's reports, in its first partition.
func ReportsTopic(connector string) string { return PositionTopic(connector) + reportsSuffix }

// ReporterOf returns the connector whose [ReportsTopic] a topic is.
func ReporterOf(topic string) (connector string, found bool) {
	rest, hasPrefix := strings.CutPrefix(topic, PositionTopic(""))
	connector, hasSuffix := strings.CutSuffix(rest, reportsSuffix)
	if !hasPrefix || !hasSuffix || connector == "" || strings.Contains(connector, ".") {
		return "", false
	}
	return connector, true
}

// HasReports reports whether a topic is [Topic] or a [ReportsTopic].
func HasReports(topic string) bool {
	_, isOfOne := ReporterOf(topic)
	return isOfOne || topic == Topic
}

// IsStateTopic reports whether a topic is [Topic], a [ReportsTopic] or a [PositionTopic].
func IsStateTopic(topic string) bool {
	return topic == Topic || strings.HasPrefix(topic, PositionTopic(""))
}

// State is what a copy or a connector does.
type State string

// The states.
const (
	// Failed has given up an attempt, and waits for the next.
	Failed State = "failed"
	// Retrying waits for the other side, and loses nothing meanwhile.
	Retrying State = "retrying"
	// Snapshotting works, and has not yet copied all that its source held before.
	Snapshotting State = "snapshotting"
	Running      State = "running"
	// Starting makes its first checks.
	Starting State = "starting"
	// Stopped was told to stop, and has said so in its last report.
	Stopped State = "stopped"
	// Lost has ceased to report without a last word. No copy reports this state.
	Lost State = "lost"
)

// Topics are the user's topics that a connector works on. A stored report may have none.
type Topics struct {
	Reads       string   `json:"reads,omitempty"`
	Writes      []string `json:"writes,omitempty"`
	DeadLetters string   `json:"dead_letters,omitempty"`
}

// Views are queries that give a connector's result, if it has one.
type Views struct {
	// View is for DuckDB.
	View string `json:"view,omitempty"`
	// StandardView is in standard SQL. A stored report may have none.
	StandardView string `json:"standard_view,omitempty"`
}

// Report is what one copy says about one connector. Its texts hold no secret and no URL.
type Report struct {
	Connector string `json:"connector"`
	Type      string `json:"type"`
	// Copy names the process. No other has had that name.
	Copy string `json:"copy"`
	// Version is that of the copy's program.
	Version string `json:"version"`

	// Definition is a short hash of the connector's source and target.
	Definition string `json:"definition"`
	// Active says that the copy works by its Definition, or is about to.
	Active bool `json:"active"`
	// PositionIn names the source in which this copy or an earlier one has stored a position, if any has.
	PositionIn string `json:"position_in"`
	// Supersedes says that the copy carries on what the shared [Topic] knew of the connector, and that no
	// live copy reported there.
	Supersedes bool `json:"supersedes,omitempty"`

	State State `json:"state"`
	// StateAgeSeconds is how long the copy has been in that state.
	StateAgeSeconds float64 `json:"state_age_seconds"`
	// Activity is what the copy does now, such as "stands by", if its type tells that.
	Activity string `json:"activity,omitempty"`
	// LagSeconds is the age of the oldest work that waits, or nil if that is not known.
	LagSeconds *float64 `json:"lag_seconds"`
	// LastError stays after a recovery. It is as old as LastErrorAgeSeconds says.
	LastError           string  `json:"last_error"`
	LastErrorAgeSeconds float64 `json:"last_error_age_seconds"`
	// Warnings say that something is lost or wrong. Notes are news that needs nobody.
	Warnings []string `json:"warnings"`
	Notes    []string `json:"notes,omitempty"`
	// Counters count from the start of the copy.
	Counters map[string]int64 `json:"counters"`
	// Gauges has those whose value the copy knows.
	Gauges map[string]int64 `json:"gauges,omitempty"`

	Figures  []Figure `json:"figures,omitempty"`
	Resource Resource `json:"resource,omitzero"`
	Topics   Topics   `json:"topics,omitzero"`
	Erased   Erased   `json:"erased,omitzero"`
	Views

	// Time and Offset are those of the record, and are set when it is read.
	Time   time.Time `json:"-"`
	Offset int64     `json:"-"`
	// Shared says that the record is in [Topic].
	Shared bool `json:"-"`
}

// Record returns the record that replaces the copy's previous report.
func (r Report) Record() *kgo.Record {
	record := r.Tombstone()
	record.Value, _ = json.Marshal(r) // texts and finite numbers cannot fail
	return record
}

// Tombstone returns the record that removes the copy's report.
func (r Report) Tombstone() *kgo.Record {
	return &kgo.Record{Topic: r.topic(), Key: []byte(r.Connector + "/" + r.Copy)}
}

func (r Report) topic() string {
	if r.Shared {
		return Topic
	}
	return ReportsTopic(r.Connector)
}

// decode returns the report in a record, if that is one.
func decode(record *kgo.Record) (report Report, ok bool) {
	if json.Unmarshal(record.Value, &report) != nil {
		return Report{}, false
	}

	connector, copyName, _ := strings.Cut(string(record.Key), "/")
	if connector == "" || connector != report.Connector || copyName != report.Copy || report.State == "" {
		return Report{}, false
	}

	report.Shared = record.Topic == Topic
	if record.Topic != report.topic() {
		// A right on one connector's topic must not let anybody speak for another.
		return Report{}, false
	}

	report.upgrade()
	report.Time = record.Timestamp
	report.Offset = record.Offset
	return report, true
}
