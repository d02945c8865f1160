package ops

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/protocol"
)

// IsMillrace reports whether a response is that of one of our brokers.
func IsMillrace(versions *kmsg.ApiVersionsResponse) bool {
	isLevel := func(f kmsg.ApiVersionsResponseSupportedFeature) bool { return f.Name == protocol.LevelFeature }
	return slices.ContainsFunc(versions.SupportedFeatures, isLevel)
}
