package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/tools/copier"
)

type partition = copier.Partition

func sortedPartitions[V any](m map[partition]V) []partition {
	return slices.SortedFunc(maps.Keys(m), func(a, b partition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
	})
}

// cluster sends requests to one side.
type cluster struct {
	side Side
	*client.Client
	timeout time.Duration
}

func (c *cluster) kadm() *kadm.Client { return c.Admin().Kadm() }

// do repeats a request until it succeeds, fails for good, or the timeout is over.
func (c *cluster) do(ctx context.Context, what string, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	for wait := 10 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		err := rejection(request(ctx), "")
		if err == nil {
			return nil
		}
		if !client.Retryable(err) && !kerr.IsRetriable(err) || pause(ctx, wait) != nil {
			return c.side.failed(what, err)
		}
	}
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}

// listing is a cluster's ID and its selected topics.
type listing struct {
	id     string
	topics map[string]*listed
}

// listed is a topic on one side.
type listed struct {
	id         [16]byte // zero if Kafka's inter.broker.protocol.version is below 2.8
	partitions int32
	replicas   int               // of the first partition
	allowed    int32             // a bit for each operation
	values     map[string]string // the effective settings
	own        map[string]bool   // the keys that are set on the topic
	fault      *Error            // why the settings are not known
}

// origin returns the IDs of what the topic is a copy of, which are empty if it is none.
func (l *listed) origin() (cluster, topic string) {
	cluster, topic, _ = protocol.SplitImportSource(l.values[protocol.ImportSourceKey])
	return cluster, topic
}

// is reports whether a boolean key is true. l may be nil.
func (l *listed) is(key string) bool { return l != nil && protocol.IsTrue(l.values, key) }

func (l *listed) hasPolicy(policy string) bool {
	return strings.Contains(l.values[protocol.CleanupPolicyKey], policy)
}

// lacks returns a denial if the cluster has said that the mirror lacks one of the operations.
func (l *listed) lacks(side Side, name string, operations ...kmsg.ACLOperation) *Error {
	var missing []string
	for _, o := range operations {
		if l.allowed > 0 && l.allowed&(1<<o|1<<kmsg.ACLOperationAll) == 0 {
			missing = append(missing, o.String())
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return side.failed("topic "+name, rejection(kerr.TopicAuthorizationFailed, "the user lacks "+some(missing)))
}

// list returns the selected topics without their settings.
func (c *cluster) list(ctx context.Context, selects func(string) bool) (l listing, err error) {
	err = c.do(ctx, "list the topics", func(ctx context.Context) error {
		response, err := (&kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true}).RequestWith(ctx, c.Kgo())
		if err != nil {
			return err
		}
		l = listing{*cmp.Or(response.ClusterID, new("")), map[string]*listed{}}
		for _, t := range response.Topics {
			if t.Topic == nil || t.IsInternal || !selects(*t.Topic) {
				continue
			}
			if len(t.Partitions) == 0 { // it is being created
				return fmt.Errorf("topic %s: %w", *t.Topic, kerr.LeaderNotAvailable)
			}
			l.topics[*t.Topic] = &listed{id: t.TopicID, partitions: int32(len(t.Partitions)), replicas: len(t.Partitions[0].Replicas), allowed: t.AuthorizedOperations}
		}
		return nil
	})
	return l, err
}

// describe is list with the named settings, or with all.
func (c *cluster) describe(ctx context.Context, selects func(string) bool, keys ...string) (listing, error) {
	l, err := c.list(ctx, selects)
	for names := range slices.Chunk(sortedKeys(l.topics), 200) {
		if err == nil {
			err = c.do(ctx, "read the topics' settings", func(ctx context.Context) error { return c.addSettings(ctx, l, names, keys) })
		}
	}
	return l, err
}

func (c *cluster) addSettings(ctx context.Context, l listing, names, keys []string) error {
	var request kmsg.DescribeConfigsRequest
	for _, name := range names {
		request.Resources = append(request.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name, ConfigNames: keys})
	}
	response, err := request.RequestWith(ctx, c.Kgo())
	if err != nil {
		return err
	}
	for _, r := range response.Resources {
		t, err := l.topics[r.ResourceName], rejection(kerr.ErrorForCode(r.ErrorCode), "")
		switch {
		case t == nil, errors.Is(err, kerr.UnknownTopicOrPartition):
			delete(l.topics, r.ResourceName)
			continue
		case errors.Is(err, client.ErrDenied):
			t.fault = c.side.failed("read the settings of topic "+r.ResourceName, err)
		case err != nil:
			return err
		}
		t.values, t.own = map[string]string{}, map[string]bool{}
		for _, s := range r.Configs {
			if s.Value != nil {
				t.values[s.Name], t.own[s.Name] = *s.Value, s.Source == kmsg.ConfigSourceDynamicTopicConfig
			}
		}
	}
	return nil
}

// alter sets the keys of a topic, and deletes those without a value.
func (c *cluster) alter(ctx context.Context, topic string, changes map[string]*string) error {
	var edits []kadm.AlterConfig
	for key, value := range changes {
		edit := kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: value}
		if value == nil {
			edit.Op = kadm.DeleteConfig
		}
		edits = append(edits, edit)
	}
	return c.do(ctx, "alter topic "+topic, func(ctx context.Context) error {
		responses, err := c.kadm().AlterTopicConfigs(ctx, edits, topic)
		for _, r := range responses {
			err = cmp.Or(err, rejection(r.Err, r.ErrMessage))
		}
		return err
	})
}

// mark is an offset that ListOffsets can tell.
type mark struct {
	timestamp int64
	isolation int8
}

var logStart, stableEnd, highWatermark = mark{-2, 0}, mark{-1, 1}, mark{-1, 0}

// offsets returns a mark of all the partitions, or an error.
func (c *cluster) offsets(ctx context.Context, at mark, partitions ...partition) (map[partition]int64, error) {
	found, request := map[partition]int64{}, kmsg.NewPtrListOffsetsRequest()
	if len(partitions) == 0 {
		return found, nil
	}
	request.IsolationLevel = at.isolation
	for i, p := range partitions {
		if i == 0 || p.Topic != partitions[i-1].Topic {
			request.Topics = append(request.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic})
		}
		t := &request.Topics[len(request.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p.Index, CurrentLeaderEpoch: -1, Timestamp: at.timestamp})
	}
	return found, c.do(ctx, "list offsets", func(ctx context.Context) error {
		response, err := request.RequestWith(ctx, c.Kgo())
		if err != nil {
			return err
		}
		for _, t := range response.Topics {
			for _, r := range t.Partitions {
				p := partition{Topic: t.Topic, Index: r.Partition}
				if found[p] = r.Offset; r.ErrorCode != 0 {
					return fmt.Errorf("%s: %w", p, rejection(kerr.ErrorForCode(r.ErrorCode), ""))
				}
			}
		}
		if len(found) < len(partitions) {
			return kerr.LeaderNotAvailable
		}
		return nil
	})
}

// span is the offsets from start on, and below end.
type span struct{ start, end int64 }

func (s span) String() string {
	if s.end == s.start+1 {
		return fmt.Sprint("offset ", s.start)
	}
	return fmt.Sprintf("offsets %d to %d", s.start, s.end-1)
}

// spans returns what a consumer of committed records can read.
func (c *cluster) spans(ctx context.Context, partitions ...partition) (map[partition]span, error) {
	starts, err := c.offsets(ctx, logStart, partitions...)
	if err != nil {
		return nil, err
	}
	ends, err := c.offsets(ctx, stableEnd, partitions...)
	spans := map[partition]span{}
	for p, end := range ends {
		spans[p] = span{starts[p], end}
	}
	return spans, err
}

func (c *cluster) versions(ctx context.Context) (*kmsg.ApiVersionsResponse, error) {
	var response *kmsg.ApiVersionsResponse
	err := c.do(ctx, "read the cluster level", func(ctx context.Context) (err error) {
		response, err = (&kmsg.ApiVersionsRequest{ClientSoftwareName: protocol.SDKSoftware, ClientSoftwareVersion: "1"}).RequestWith(ctx, c.Kgo())
		return err
	})
	return response, err
}
