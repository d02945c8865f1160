package replica

import "github.com/millrace/millrace/replication/policies"

// fitToVolume lowers a segment size for a log whose equal share of the volume is small. A share of 0
// is not known. A log that has outgrown its share goes by its own size, or the one busy partition
// among thousands would roll all the time.
func fitToVolume(segmentBytes, logBytes, share int64) int64 {
	if share == 0 {
		return segmentBytes
	}
	return min(segmentBytes, policies.SegmentFor(max(share, logBytes)))
}

// ResizeSegments adapts the segment size to the log's size and to its share of the volume.
func (p *Replica) ResizeSegments() { p.configure(p.Log()) }

// rolled is called when the applied entries have reached a new segment.
func (p *Replica) rolled() {
	p.ResizeSegments()
	if p.config.OnRoll != nil {
		p.config.OnRoll(p)
	}
}
