package topics

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/txnrpc"
)

// offsetsTopic holds the state of the groups.
const offsetsTopic = txnrpc.OffsetsTopic

// reservedNames are Kafka's internal topics. A client may not create one: the broker decides how
// such a topic is partitioned, and the last two are kept free for features to come.
var reservedNames = []string{offsetsTopic, txnrpc.StateTopic, "__share_group_state", MetadataTopic}

// internalName reports whether a new topic of that name is one for the broker's own state.
func internalName(name string) bool { return name == offsetsTopic || name == txnrpc.StateTopic }

// IsInternal reports whether the broker keeps its own state in a topic. A __transaction_state
// that a client created under version 0.1.0 is empty, and is not meant.
func IsInternal(t *metadata.Topic) bool {
	return t.Name == offsetsTopic || HoldsTransactions(t) || t.HoldsAudit()
}

// CheckReserved rejects a reserved name, and one that would collide with it.
func CheckReserved(name string) *apierror.Error {
	for _, reserved := range reservedNames {
		switch {
		case name == offsetsTopic:
			return apierror.New(kerr.InvalidRequest, "Creation of internal topic "+name+" is prohibited: the broker creates it for the first "+
				"consumer group, with offsets.topic.num.partitions and offsets.topic.replication.factor")
		case name == txnrpc.StateTopic:
			return apierror.New(kerr.InvalidRequest, "Creation of internal topic "+name+" is prohibited: the broker creates it for the first "+
				"transactional producer")
		case name == reserved:
			return apierror.New(kerr.InvalidRequest, "Creation of internal topic "+name+" is prohibited: choose another name")
		case strings.ReplaceAll(name, ".", "_") == reserved:
			return apierror.New(kerr.InvalidTopicException, fmt.Sprintf("Topic '%s' collides with the internal topic %s: choose another name", name, reserved))
		}
	}
	return nil
}

// CheckName rejects a name that no topic can have.
func CheckName(name string) *apierror.Error {
	if err := metadata.CheckTopicName(name); err != nil {
		return apierror.New(kerr.InvalidTopicException, "Topic name is invalid: "+err.Error())
	}
	return nil
}

// CheckNewName rejects a name that is invalid or taken.
func CheckNewName(view *metadata.View, name string) *apierror.Error {
	if failure := CheckName(name); failure != nil {
		return failure
	}
	if _, ok := view.TopicNamed(name); ok {
		return topicExists(name)
	}
	// The state machine knows which names collide. It checks the name before the partitions.
	probe := &metadata.CreateTopic{Name: name, ID: [16]byte{15: 1}}
	if f := apierror.FromChange(view.Try(probe)); f.Code == kerr.InvalidTopicException.Code {
		return apierror.New(kerr.InvalidTopicException, fmt.Sprintf("Topic '%s' collides with existing topic: %s", name, f.Message))
	}
	return nil
}

// topicExists returns the error with Kafka's text, which scripts look for.
func topicExists(name string) *apierror.Error {
	return apierror.New(kerr.TopicAlreadyExists, fmt.Sprintf("Topic '%s' already exists.", name))
}

// UnknownText has both phrases by which scripts recognize a missing topic in Kafka's tools.
const UnknownText = "This server does not host this topic: it does not exist"

// CheckAuditName rejects, while the audit is on, the name of its topic and those that collide with it.
func (c *Creator) CheckAuditName(name string) *apierror.Error {
	if enabled, _ := c.deps.Configs.Static().Audit(); !enabled || strings.ReplaceAll(name, ".", "_") != metadata.AuditTopic {
		return nil
	}
	return apierror.New(kerr.InvalidRequest, "Creation of topic "+name+" is prohibited: the broker creates "+metadata.AuditTopic+
		" for "+configs.AuditKey+"; choose another name")
}

// MetadataTopic is the name of the metadata group as a topic. It has one partition.
const MetadataTopic = "__cluster_metadata"
