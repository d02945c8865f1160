package archive

import "github.com/millrace/millrace/internal/protocol"

// IsLocalRetention reports whether a key limits what the disks keep of a tiered topic. A point has
// these keys also where they are inherited, and a restore sets them on the topic.
func IsLocalRetention(key string) bool {
	return key == "local."+protocol.RetentionMsKey || key == "local."+protocol.RetentionBytesKey
}
