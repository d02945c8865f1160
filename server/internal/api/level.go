package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/replication/metadata"
)

// kafkaFeatures are Kafka's features that a broker reports. Clients choose their protocol by them:
// Java and franz-go use KIP-890 part 2 from transaction.version 2 on.
var kafkaFeatures = []struct {
	name    string
	version int16
}{
	{"group.version", 1},
	{"share.version", 1},
	{"transaction.version", 2},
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
		resp.SupportedFeatures = append(resp.SupportedFeatures,
			kmsg.ApiVersionsResponseSupportedFeature{Name: f.name, MinVersion: f.version, MaxVersion: f.version})
		resp.FinalizedFeatures = append(resp.FinalizedFeatures,
			kmsg.ApiVersionsResponseFinalizedFeature{Name: f.name, MinVersionLevel: f.version, MaxVersionLevel: f.version})
	}
	resp.FinalizedFeaturesEpoch = int64(view.Index())
}
