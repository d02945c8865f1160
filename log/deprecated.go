package log

import (
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// Help is the former name of [HealOptions].
//
// Deprecated: Use [HealOptions].
type Help = HealOptions

// Give calls [Log.ReadForRepair].
//
// Deprecated: Use [Log.ReadForRepair].
func (l *Log) Give(w segment.Want) []byte { return l.ReadForRepair(w) }

// GiveUnopened calls [ReadUnopenedForRepair].
//
// Deprecated: Use [ReadUnopenedForRepair].
func GiveUnopened(fsys vfs.FS, dir string, w segment.Want) []byte {
	return ReadUnopenedForRepair(fsys, dir, w)
}

// CutFrom calls [Log.TruncateSuffix].
//
// Deprecated: Use [Log.TruncateSuffix].
func (l *Log) CutFrom(first segment.Index) error { return l.TruncateSuffix(first) }

// Rest calls [FileCache.CloseIdle].
//
// Deprecated: Use [FileCache.CloseIdle].
func (c *FileCache) Rest() { c.CloseIdle() }

// Judge calls [Append.CheckSequence].
//
// Deprecated: Use [Append.CheckSequence].
func (a *Append) Judge(h segment.Header) Verdict { return a.CheckSequence(h) }
