package server

import (
	"time"

	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/internal/readwatch"
	"github.com/millrace/millrace/segment/vfs"
	"github.com/millrace/millrace/server/internal/network"
)

// faults returns what keeps this broker from serving clients although it replicates. They are facts for
// the cluster's verdict. It may be called before the broker is assembled.
func (b *Broker) faults(now time.Time) (all []tags.Impairment) {
	readsRealFiles := b.config.blocks().FS == vfs.OS()
	if readsRealFiles && readwatch.Process.Hangs() {
		all = append(all, tags.HungDisk)
	}
	if readsRealFiles && readwatch.Process.Fails() {
		all = append(all, tags.FailingDisk)
	}

	if b.certificates.hasExpired(now) {
		all = append(all, tags.ExpiredCertificate)
	}
	if len(descriptorWarnings(b.listeners.group.Connections(), network.FileLimit())) > 0 {
		all = append(all, tags.NoDescriptors)
	}
	return all
}
