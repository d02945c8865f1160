package raftutil

import (
	"log/slog"
	"sync"
	"time"
)

// HungDisk is a folder of this node whose disk does not answer: a write or a sync in
// it has made no progress for 1.5 s and more.
type HungDisk struct {
	// Folder is the path of the folder.
	Folder string
	// Since is when the first of the calls that hang now was begun, or made its last
	// progress.
	Since time.Time
}

// DiskHealth is what the watches over one folder have found. Many groups hang with a
// disk; the log says so once, and once that it is over. The nil pointer keeps
// nothing.
type DiskHealth struct {
	folder string
	logger *slog.Logger

	mu    sync.Mutex
	calls int       // that hang
	since time.Time // of the first of them
}

// NewDiskHealth returns the state of the disk that holds dir.
func NewDiskHealth(dir string, logger *slog.Logger) *DiskHealth {
	return &DiskHealth{folder: dir, logger: logger}
}

// hangs counts a call that hangs.
func (d *DiskHealth) hangs(since time.Time) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls++
	if d.calls > 1 {
		return
	}
	d.since = since
	d.logger.Warn("the disk hangs: a write does not return, and other brokers are asked to lead what is stored there",
		"dir", d.folder, "since", since.UTC().Format(time.RFC3339Nano))
}

// recovers ends what hangs has begun.
func (d *DiskHealth) recovers() {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls--
	if d.calls == 0 {
		d.logger.Warn("the disk answers again", "dir", d.folder, "after", time.Since(d.since).Round(time.Millisecond))
	}
}

// Hung is what can be told now.
func (d *DiskHealth) Hung() (HungDisk, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return HungDisk{Folder: d.folder, Since: d.since}, d.calls > 0
}
