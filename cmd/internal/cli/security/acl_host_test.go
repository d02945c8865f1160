package security

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/server/admin"
)

// clusterWithFeature responds to ApiVersions with that one feature.
type clusterWithFeature string

func (c clusterWithFeature) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	return &kmsg.ApiVersionsResponse{SupportedFeatures: []kmsg.ApiVersionsResponseSupportedFeature{{Name: string(c)}}}, nil
}

func TestOnlyKafkaGetsHostsInJavasSpelling(t *testing.T) {
	const kafka, millrace = clusterWithFeature("metadata.version"), clusterWithFeature(protocol.LevelFeature)

	for _, c := range []struct {
		cluster     clusterWithFeature
		typed, want string
	}{
		{kafka, "2001:DB8::1", "2001:db8:0:0:0:0:0:1"},
		{kafka, "::ffff:10.0.0.1", "10.0.0.1"},
		{kafka, "*", "*"},
		{millrace, "2001:db8::1", "2001:db8::1"},
	} {
		acls := []admin.ACL{{Host: c.typed}}
		err := spellHostsFor(t.Context(), c.cluster, acls)
		if err != nil || acls[0].Host != c.want {
			t.Errorf("%s with the feature %s: got %s and %v, want %s", c.typed, c.cluster, acls[0].Host, err, c.want)
		}
	}
}
