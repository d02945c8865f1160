package connectorstatus

import (
	"slices"
	"time"
)

// Erased is how far a connector has come with the erasures of its topic. The zero value says nothing.
type Erased struct {
	// TopicID is that of the topic whose records the connector holds, as millrace topic describe shows it.
	TopicID string `json:"topic_id"`
	// Done is the id of the last order whose records its present state lacks. Clean is that of the last whose records
	// none of its files has. Either is 0 for none.
	Done  uint64 `json:"done,string,omitempty"`
	Clean uint64 `json:"clean,string,omitempty"`

	// HasOldFiles says that some files may still have erased records, also of an earlier topic.
	HasOldFiles bool `json:"has_old_files,omitempty"`
	// ExpiresAt is when the last older state with erased records expires. It is zero if none is kept.
	ExpiresAt time.Time `json:"expires_at,omitzero"`
	// Obstacle says why the work does not get on.
	Obstacle string `json:"obstacle,omitempty"`
}

// lastErased returns the Erased of the newest report that has one for a resource.
func lastErased(reports []Report, resource string) Erased {
	telling := filter(reports, func(r Report) bool { return r.Erased.TopicID != "" && r.Resource.Name == resource })
	if len(telling) == 0 {
		return Erased{}
	}
	return slices.MaxFunc(telling, inOrderOfWriting).Erased
}
