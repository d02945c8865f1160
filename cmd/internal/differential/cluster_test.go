//go:build differential

package differential

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestMetadata(t *testing.T) {
	s := newScene(t)
	topic := s.createTopic("orders", 2)
	for _, v := range versions(kmsg.Metadata) {
		s.do(&kmsg.MetadataRequest{Version: v})
		s.do(&kmsg.MetadataRequest{Version: v, Topics: []kmsg.MetadataRequestTopic{}})
		s.do(&kmsg.MetadataRequest{Version: v, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}, {Topic: &topic}},
			IncludeClusterAuthorizedOperations: true, IncludeTopicAuthorizedOperations: true})
	}
}
