package redrive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/client"
)

// batchOverhead is more than a batch and a record add to the bytes of key, value and headers.
const batchOverhead = 1 << 10

// UnroutableError is a dead letter that has nowhere to go.
type UnroutableError struct {
	Place  string // of the dead letter
	Header string // that it lacks, or
	Topic  string // that cannot take it,
	Reason error  // and why
}

// Error names the record and what it lacks.
func (e *UnroutableError) Error() string {
	if e.Header != "" {
		return fmt.Sprintf("%s has no header %s", e.Place, e.Header)
	}
	return fmt.Sprintf("%s cannot go to topic %q: %v", e.Place, e.Topic, e.Reason)
}

// The reasons of an UnroutableError.
var (
	ErrNoTopic   = errors.New("there is no such topic")
	ErrNotCopied = errors.New("the dead letter has no copy of its record's key and value")
	errSameTopic = errors.New("that is the dead-letter topic itself")
	errInternal  = errors.New("it is the cluster's own")
	errNoKey     = errors.New("it is compacted, and the record has no key")
)

func place(r *client.Record) string {
	return fmt.Sprintf("the record at partition %d offset %d", r.Partition, r.Offset)
}

func header(r *client.Record, name string) string {
	value, _ := client.HeaderValue(r, name)
	return string(value)
}

// target is a topic that dead letters go to.
type target struct {
	unfit      error // why it takes none
	partitions int
	maxBytes   int // 0 if not known
	compacted  bool
}

// target looks a topic up, once.
func (j *Job) target(ctx context.Context, name string) (target, error) {
	if t, ok := j.targets[name]; ok {
		return t, nil
	}
	ctx, cancel := context.WithTimeout(ctx, j.Timeout)
	defer cancel()
	var t target
	switch topic, err := j.client.Admin().Describe(ctx, name); {
	case errors.Is(err, client.ErrUnknownTopic), errors.Is(err, client.ErrInvalidTopic):
		t.unfit = ErrNoTopic
	case err != nil:
		return t, err
	case topic.Internal:
		t.unfit = errInternal
	case name == j.Topic:
		t.unfit = errSameTopic
	default:
		configs, _ := j.client.Admin().Configs(ctx, name) // the broker enforces them either way
		t.partitions, t.compacted = len(topic.Partitions), strings.Contains(configs["cleanup.policy"], "compact")
		t.maxBytes, _ = strconv.Atoi(configs["max.message.bytes"])
	}
	j.targets[name] = t
	return t, nil
}

// destination is the name of the topic that a dead letter goes to.
func (j *Job) destination(r *client.Record) (string, error) {
	topic, group := header(r, client.HeaderErrorTopic), header(r, client.HeaderErrorGroup)
	switch {
	case j.To != "":
		return j.To, nil
	case topic == "":
		return "", &UnroutableError{Place: place(r), Header: client.HeaderErrorTopic}
	case !j.ToRetryTopic:
		return topic, nil
	case group == "":
		return "", &UnroutableError{Place: place(r), Header: client.HeaderErrorGroup}
	}
	return client.RetryTopic(topic, group, 1), nil
}

// route returns the record to write for a dead letter, and whether its topic may find it too large.
// The record gets the time at which it is written, since retention might delete an old one at once.
func (j *Job) route(ctx context.Context, r *client.Record) (_ *client.Record, large bool, _ error) {
	topic, err := j.destination(r)
	if err != nil {
		return nil, false, err
	}
	t, err := j.target(ctx, topic)
	if err != nil {
		return nil, false, err
	}
	if t.compacted && r.Key == nil {
		t.unfit = errNoKey
	}
	if header(r, client.HeaderErrorCopied) == "false" { // it would arrive as a tombstone
		t.unfit = ErrNotCopied
	}
	if t.unfit != nil {
		return nil, false, &UnroutableError{Place: place(r), Topic: topic, Reason: t.unfit}
	}
	out := &client.Record{Topic: topic, Partition: -1, Key: r.Key, Value: r.Value}
	out.Headers = without(r.Headers, client.HeaderErrorGroup, client.HeaderErrorDeliveryCount, client.HeaderErrorMessage)
	if !j.ToRetryTopic { // from there Run gives its handler the record's first place
		out.Headers = without(out.Headers, client.HeaderErrorTopic, client.HeaderErrorPartition, client.HeaderErrorOffset)
	}
	partition, err := strconv.ParseUint(header(r, client.HeaderErrorPartition), 10, 31)
	if err == nil && j.To == "" && !j.ToRetryTopic && int(partition) < t.partitions {
		out.Partition = int32(partition)
	}
	return out, t.maxBytes > 0 && size(out)+batchOverhead > t.maxBytes, nil
}

// without leaves out the last header of each name. One before it is the record's own, from a time
// when it was a dead letter of another consumer.
func without(headers []client.Header, names ...string) []client.Header {
	headers = slices.Clone(headers)
	for _, name := range names {
		for i, h := range slices.Backward(headers) {
			if h.Key == name {
				headers = slices.Delete(headers, i, i+1)
				break
			}
		}
	}
	return headers
}

func size(r *client.Record) int {
	const lengths = 10
	n := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += len(h.Key) + len(h.Value) + lengths
	}
	return n
}
