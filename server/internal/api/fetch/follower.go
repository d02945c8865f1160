package fetch

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/nearest"
	"github.com/millrace/millrace/server/internal/routing"
)

// reader describes the client of a request with a rack.
func (f *request) reader(topic *metadata.Topic, want *fetchPartition) nearest.Reader {
	return nearest.Reader{PartitionID: routing.PartitionID{Topic: topic.ID, Partition: want.number},
		Offset: want.offset, Epoch: want.epoch, Rack: f.body.Rack, Session: f.client.Session}
}

// readAsFollower reads a partition that another broker leads. Whatever goes wrong, it leaves the
// verdict to the leader, so that a follower never resets a consumer.
func (f *request) readAsFollower(result *fetchResult, topic *metadata.Topic, committed bool, left int64) *apierror.Error {
	selector, reader := f.handler.nearest, f.reader(topic, result.want)
	if p, serves := selector.Follow(reader); serves && reader.Offset >= routing.LocalStart(p.Log()) && result.open(p.Log()) {
		if f.readRecords(result, topic, committed, left) == nil {
			return nil
		}
		selector.Decline(reader)
	}
	result.watermark, result.stable, result.start = -1, -1, -1
	hint := f.handler.router.Hint(topic.ID, reader.Partition) // also keeps a stopping broker up
	// After an error alone, franz-go and older Java clients would stay with this follower.
	leader, connected := selector.Leader(reader)
	result.preferred, result.redirected = leader, leader != replication.NoLeader
	if connected {
		return nil
	}
	result.hint = hint
	return apierror.New(kerr.NotLeaderForPartition, "")
}
