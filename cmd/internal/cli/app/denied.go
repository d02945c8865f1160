package app

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/protocol/principals"
)

// brokersAdvice removes the end of a broker's denial. The hint says the same, with the whole command.
var brokersAdvice = strings.NewReplacer("; an administrator can allow it with millrace acl", "", "; millrace acl check names it", "")

// randomName matches, at the end of a hint, a name that a command makes up anew for each run.
var randomName = regexp.MustCompile(`(--topic|--transactional-id) (millrace-bench-|` + protocol.TemporaryIDPrefix + `)[a-z0-9]{16}\S*$`)

// nameDenied returns a denial with the permission that is missing, or any other error as it is.
func (a *App) nameDenied(err error) error {
	answered, ok := errors.AsType[*client.KafkaError](err)
	if !ok || answered.Code == 0 || answered.Message != kerr.TypedErrorForCode(answered.Code).Description {
		return err
	}
	n, only := a.traits.Needs, ""
	if len(a.args) == 1 {
		only = a.args[0]
	}
	topic := answered.Topic
	if n.Group == "" {
		topic = cmp.Or(topic, only)
	}
	var denied *client.KafkaError
	switch code := kerr.TypedErrorForCode(answered.Code); {
	case code == kerr.TopicAuthorizationFailed && n.Topic != "" && topic != "":
		denied = a.Lacks(code, fmt.Sprintf("%s on topic %q", n.Topic, topic))
	case code == kerr.GroupAuthorizationFailed && n.Group != "" && only != "":
		denied = a.Lacks(code, fmt.Sprintf("%s on group %q", n.Group, only))
	case code == kerr.TransactionalIDAuthorizationFailed && n.TxnID != "" && only != "":
		denied = a.Lacks(code, fmt.Sprintf("%s on transactional id %q", n.TxnID, only))
	case code == kerr.ClusterAuthorizationFailed && n.Cluster != "":
		denied = a.Lacks(code, n.Cluster+" on the cluster")
	default:
		return err
	}
	return adminError{errors.New(strings.Replace(err.Error(), answered.Error(), denied.Error(), 1)), denied}
}

// Lacks is a denial in a broker's words, from which client.Hint makes the command that cures it.
func (a *App) Lacks(code *kerr.Error, permission string) *client.KafkaError {
	who := "this client"
	if a.Login.User != "" {
		who = principals.Of(a.Login.User)
	}
	return &client.KafkaError{Code: code.Code, Name: code.Message, Message: who + " lacks " + permission, Partition: -1}
}

// DescribeOnCluster is the permission without which a broker tells nothing of its disks and moves.
const DescribeOnCluster = "Describe on the cluster"

// NoteDenied says what a command has left out, and how to get it.
func (a *App) NoteDenied(leftOut, permission string) {
	denied := a.Lacks(kerr.ClusterAuthorizationFailed, permission)
	a.Notef("%s: %s; %s", leftOut, denied.Message, client.Hint(denied))
}
