package server

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/configs"
	"github.com/millrace/millrace/internal/fstype"
	"github.com/millrace/millrace/internal/protocol/tags"
	"github.com/millrace/millrace/segment/vfs"
)

// setupFacts is what a broker tells "millrace doctor --production" of itself.
type setupFacts struct {
	fixed      tags.Setup
	lastScrape atomic.Pointer[time.Time]
}

// fixedSetup returns the part of a tags.Setup that is fixed at the start. The file system is looked up only
// then, because a status must not wait for a disk that hangs.
func (c *Config) fixedSetup(settings *configs.Broker, s *sockets) tags.Setup {
	setup := tags.Setup{CustomFiles: c.blocks().FS != vfs.OS(), AllowsIfNoACL: settings.AllowsIfNoACL()}
	if !setup.CustomFiles {
		setup.FileSystem = fstype.Of(c.DataDir)
	}
	if s.http != nil && beyondLoopback(s.http) {
		setup.HTTPRisk = c.httpRisk()
	}
	return setup
}

// noteScrape records that the metrics are being read.
func (f *setupFacts) noteScrape() { f.lastScrape.Store(new(time.Now())) }

// current returns the setup with the age of the last scrape.
func (f *setupFacts) current() tags.Setup {
	setup := f.fixed
	if last := f.lastScrape.Load(); last != nil {
		setup.SinceScrape = new(int64(time.Since(*last).Seconds()))
	}
	return setup
}
