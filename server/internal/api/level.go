package api

import (
	"context"
	"reflect"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/server/internal/apierror"
	"github.com/millrace/millrace/server/internal/network"
	"github.com/millrace/millrace/server/internal/wire"
)

// kafkaFeatures are Kafka's features that follow the cluster level. Clients choose their protocol
// by them: Java and franz-go use KIP-890 part 2 from transaction.version 2 on.
var kafkaFeatures = []struct {
	name    string
	version int16
	level   metadata.Level
}{
	{"group.version", 1, metadata.ConsumerGroupsLevel},
	{"share.version", 1, metadata.ShareGroupsLevel},
	{"transaction.version", 2, metadata.TransactionsLevel},
}

// addFeatures reports the supported levels and the one in force. The metadata index is the epoch,
// by which a client tells which of two brokers has the more recent value.
func addFeatures(resp *kmsg.ApiVersionsResponse, view *metadata.View) {
	level := int16(view.Level())
	resp.SupportedFeatures = []kmsg.ApiVersionsResponseSupportedFeature{
		{Name: protocol.LevelFeature, MinVersion: int16(metadata.BaseLevel), MaxVersion: int16(metadata.NewestLevel)}}
	resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{
		{Name: protocol.LevelFeature, MinVersionLevel: level, MaxVersionLevel: level}}
	for _, f := range kafkaFeatures {
		if view.Level() < f.level {
			continue
		}
		resp.SupportedFeatures = append(resp.SupportedFeatures,
			kmsg.ApiVersionsResponseSupportedFeature{Name: f.name, MinVersion: f.version, MaxVersion: f.version})
		resp.FinalizedFeatures = append(resp.FinalizedFeatures,
			kmsg.ApiVersionsResponseFinalizedFeature{Name: f.name, MinVersionLevel: f.version, MaxVersionLevel: f.version})
	}
	resp.FinalizedFeaturesEpoch = int64(view.Index())
}

// requireLevels wraps the handler of each row that has a level, so that the other rows pay nothing.
// A client may have seen such an API advertised by another broker, so this one catches up before it
// rejects the request, and the error is retriable while the level waits for confirmations.
func (t table) requireLevels(meta *metadataClient) {
	for i, row := range t {
		if row.level <= metadata.BaseLevel {
			continue
		}
		t[i].handle = func(ctx context.Context, r *request) (*network.Response, error) {
			if meta.View().Level() < row.level {
				if err := meta.recentView(ctx).Require(row.level, row.name); err != nil {
					return rejectWhole(r, apierror.FromLevel(err, kerr.UnsupportedVersion))
				}
			}
			return row.handle(ctx, r)
		}
	}
}

// rejectWhole responds with a top-level error. If the response has no field for one, it closes the
// connection as Kafka does for a disabled API, and the broker logs the message.
func rejectWhole(r *request, failure *apierror.Error) (*network.Response, error) {
	resp := r.Body.ResponseKind()
	fields := reflect.ValueOf(resp).Elem()
	code := fields.FieldByName("ErrorCode")
	if !code.IsValid() {
		return nil, failure
	}
	code.SetInt(int64(failure.Code))
	if message := fields.FieldByName("ErrorMessage"); message.IsValid() {
		message.Set(reflect.ValueOf(failure.Text()))
	}
	if got := apierror.FirstCode(reparsed(resp)); got != failure.Code { // not in this version
		return nil, failure
	}
	return encode(r, resp), nil
}

// reparsed returns a response as a client of its version reads it.
func reparsed(resp kmsg.Response) kmsg.Response {
	read := kmsg.ResponseForKey(resp.Key())
	read.SetVersion(resp.GetVersion())
	_ = read.ReadFrom(wire.AppendResponseBody(nil, resp)) // kmsg reads what it wrote
	return read
}
