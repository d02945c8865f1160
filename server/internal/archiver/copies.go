package archiver

import (
	"maps"
	"sync"

	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/replication/metadata"
)

// lastCopies has the last full copy that this broker has made of each partition. It is only in memory,
// and safe for concurrent use.
type lastCopies struct {
	mu  sync.Mutex
	all map[replication.GroupID]copyVersion
}

func (c *lastCopies) note(id replication.GroupID, copied copyVersion) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.all == nil {
		c.all = map[replication.GroupID]copyVersion{}
	}
	c.all[id] = copied
}

// is reports whether a partition's last full copy was of that version.
func (c *lastCopies) is(id replication.GroupID, version copyVersion) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	copied, known := c.all[id]
	return known && copied == version
}

// forgetDeleted drops the partitions of topics that no longer exist.
func (c *lastCopies) forgetDeleted(view *metadata.View) {
	c.mu.Lock()
	defer c.mu.Unlock()

	maps.DeleteFunc(c.all, func(id replication.GroupID, _ copyVersion) bool {
		_, exists := view.Topic(id.Topic)
		return !exists
	})
}
