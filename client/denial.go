package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/protocol/principals"
	"github.com/millrace/millrace/internal/rules"
)

// access is what a call does, for the text of a denial: most responses have only a code.
type access struct {
	operation string // on the topic
	topic     string // if the error names none
	group     string
	txnID     string
	txnPrefix bool // txnID is the part that stays the same
}

// denial is an error in which the broker's response has got the words that a broker uses itself
// where the protocol has room for them.
type denial struct {
	text      string
	explained *KafkaError
	err       error
}

func (e *denial) Error() string   { return e.text }
func (e *denial) Unwrap() []error { return []error{e.explained, e.err} }

// explain makes a denial name who lacks which permission. It returns any other error as it is.
func (c *Client) explain(err error, a access) error {
	if err == nil {
		return nil
	}
	answered, ok := errors.AsType[*KafkaError](err)
	if !ok || kinds[answered.Code].hint != hintDenied || lacks.MatchString(answered.Message) {
		return err
	}
	var missing string
	switch topic, code := cmp.Or(answered.Topic, a.topic), answered.Code; {
	case code == kerr.GroupAuthorizationFailed.Code && a.group != "":
		missing = fmt.Sprintf("Read on group %q", a.group)
	case code == kerr.TransactionalIDAuthorizationFailed.Code && a.txnPrefix:
		missing = fmt.Sprintf("Write on transactional id prefix %q", a.txnID)
	case code == kerr.TransactionalIDAuthorizationFailed.Code && a.txnID != "":
		missing = fmt.Sprintf("Write on transactional id %q", a.txnID)
	case topic == "" || a.operation == "":
		return err
	case code == kerr.TopicAuthorizationFailed.Code,
		code == kerr.ClusterAuthorizationFailed.Code && a.operation == "Write": // of InitProducerId, which Write on any topic allows
		missing = fmt.Sprintf("%s on topic %q", a.operation, topic)
	default:
		return err
	}
	explained := *answered
	explained.Message = "this client lacks " + missing
	if user := c.config.login.user; user != "" {
		explained.Message = principals.Of(user) + " lacks " + missing
	}
	if err == error(answered) {
		return &explained
	}
	return &denial{strings.Replace(err.Error(), answered.Error(), explained.Error(), 1), &explained, err}
}

// explainRead is explain for a subscription. It also tells if the group is a queue, which the codes
// of a failed join do not.
func (s *Subscription) explainRead(err error) error {
	if errors.Is(err, kerr.InconsistentGroupProtocol) || errors.Is(err, kerr.GroupIDNotFound) {
		ctx, cancel := context.WithTimeout(s.life, brokerPatience)
		defer cancel()
		if s.client.Admin().isQueue(ctx, s.config.group) {
			return fmt.Errorf("%w: %q is a queue, not a consumer group", ErrGroupType, s.config.group)
		}
	}
	a := access{operation: "Read", group: s.config.group}
	if len(s.config.topics) == 1 {
		a.topic = s.config.topics[0]
	}
	return s.client.explain(err, a)
}

// explainSubscribe is explain for the lookups before a subscription starts. Package kadm reports a
// denial without its topic, so this asks which one it is.
func (c *Client) explainSubscribe(ctx context.Context, err error, cfg *subscribeConfig) error {
	a := access{operation: "Read", group: cfg.group}
	if errors.Is(err, kerr.TopicAuthorizationFailed) {
		if i := slices.IndexFunc(cfg.topics, func(topic string) bool { return !c.may(ctx, kmsg.ACLOperationRead, topic) }); i >= 0 {
			a.topic = cfg.topics[i]
		}
	}
	return c.explain(err, a)
}

// rights are what the cluster says of a topic and the client's operations on it.
type rights kmsg.MetadataResponseTopic

// rightsOn returns the zero value, which allows everything, if the cluster does not tell.
func (c *Client) rightsOn(ctx context.Context, topic string) rights {
	response, err := ops.MetadataQuery{Topics: []string{topic}, Operations: true}.Ask(ctx, c.prompt())
	if err != nil || len(response.Topics) != 1 {
		return rights{}
	}
	return rights(response.Topics[0])
}

func (t rights) allow(operation kmsg.ACLOperation) bool {
	if t.ErrorCode != 0 || t.AuthorizedOperations <= 0 { // it has not told them
		return t.ErrorCode != kerr.TopicAuthorizationFailed.Code
	}
	return t.AuthorizedOperations&(1<<operation|1<<kmsg.ACLOperationAll) != 0
}

// may reports false if the cluster says that the client is denied an operation on a topic.
func (c *Client) may(ctx context.Context, operation kmsg.ACLOperation, topic string) bool {
	return c.rightsOn(ctx, topic).allow(operation)
}

// checkWritable fails if the client may not write to a topic, before it has a record for it.
func (c *Client) checkWritable(ctx context.Context, topic string) error {
	return c.explain(c.writeDenial(ctx, topic, c.rightsOn(ctx, topic)), access{operation: "Write"})
}

// writeDenial returns nil unless the rights lack Write. It then sends a Produce request without
// records, so that the broker records the denial, and says whether an ACL is its cause.
func (c *Client) writeDenial(ctx context.Context, topic string, r rights) error {
	if r.allow(kmsg.ACLOperationWrite) {
		return nil
	}
	denied := convert(kerr.TopicAuthorizationFailed, topic, -1)
	if r.ErrorCode != 0 { // the client may not even describe the topic, which the broker has recorded
		return denied
	}
	request := kmsg.ProduceRequest{Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, TopicID: r.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: -1}}},
	}}
	// If this context ended, franz-go would close the connection that carries the records of others.
	response, err := abandoning(ctx, func() (*kmsg.ProduceResponse, error) { return request.RequestWith(context.WithoutCancel(ctx), c.kgo) })
	if err != nil || len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return denied
	}
	if p := response.Topics[0].Partitions[0]; p.ErrorMessage != nil && p.ErrorCode == kerr.TopicAuthorizationFailed.Code {
		return withMessage(denied, *p.ErrorMessage, topic)
	}
	return denied
}

// lacks matches the message of a denial that names the permission.
var lacks = regexp.MustCompile(`^(?:User:(.+?)(?: \(a client that has not logged in\))?|this client) (?:lacks|is denied) (\w+) on ` +
	`(?:the cluster|(topic|group|transactional id)( prefix)? ("(?:[^"\\]|\\.)*"))( by an ACL( for Group:)?)?`)

// brokersAdvice ends a broker's denial if no deny has decided.
const brokersAdvice = "; an administrator can allow it with millrace acl"

var wordStart = regexp.MustCompile(`\B[A-Z]`)

// denialHint names the command that would cure a denial, as far as its message tells.
func denialHint(message string) string {
	m := lacks.FindStringSubmatch(message)
	switch {
	case m != nil:
	case strings.Contains(message, "superuser"):
		return "log in as a superuser"
	default:
		return hintDenied
	}
	principal, resource := "USER", "--cluster"
	if strings.HasPrefix(m[1], "-") || principals.Parse(m[1]) != principals.Of(m[1]) {
		// The bare name would be read as a flag, or as another principal.
		m[1] = principals.Of(m[1])
	}
	if m[1] != "" {
		principal = rules.ShellWord(m[1])
	}
	if m[3] != "" {
		name, err := strconv.Unquote(m[5])
		if err != nil {
			return hintDenied
		}
		resource = "--" + strings.ReplaceAll(m[3]+m[4], " ", "-") + " " + rules.ShellWord(name)
	}
	operation := strings.ToLower(wordStart.ReplaceAllString(m[2], "-$0"))
	arguments := fmt.Sprintf("%s --operation %s %s", principal, operation, resource)
	switch {
	case m[7] != "":
		// The group may be one of a token, which a list for the user would leave out.
		return "a deny wins over every allow; an administrator finds it with: millrace acl list " + resource
	case m[6] != "":
		return "a deny wins over every allow; an administrator finds it with: millrace acl list " + principal + " " + resource
	case strings.HasSuffix(message, brokersAdvice):
		return "an administrator can allow it with: millrace acl add " + arguments
	}
	return "unless an ACL denies it, an administrator can allow it with: millrace acl add " + arguments
}
