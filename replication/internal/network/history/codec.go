package history

import (
	"slices"

	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
)

// The encodings are big-endian:
//
//	disk     i32 node | u64 incarnation
//	History  u32 n, n x (disk | u64 session | u64 first | u64 last)
//	Roster   u32 n, n x (disk | u64 session)
//	Report   disk | u64 session | u64 first | History | Roster
const (
	diskSize         = 4 + 8
	runSize          = diskSize + 3*8
	registrationSize = diskSize + 8

	// maxRoster is more brokers than a node.json has room for.
	maxRoster = 8192

	// MaxReportSize bounds an encoded Report in bytes.
	MaxReportSize = diskSize + 2*8 + 4 + MaxRuns*runSize + 4 + maxRoster*registrationSize
)

// Encode returns the report's bytes.
func (r Report) Encode() []byte {
	var e segment.Encoder
	putDisk(&e, r.Disk)
	e.Uint64(r.Session)
	e.Uint64(r.First)
	e.Raw(r.Seen.Encode())
	putRoster(&e, r.Roster)
	return e.Body()
}

// DecodeReport reads what Report.Encode wrote.
func DecodeReport(data []byte) (Report, error) {
	d := segment.NewDecoder(data)
	r := Report{Disk: takeDisk(d), Session: d.Uint64(), First: d.Uint64(), Seen: takeHistory(d), Roster: takeRoster(d)}
	return r, d.Finish()
}

// Encode returns the history's bytes.
func (h History) Encode() []byte {
	var e segment.Encoder
	e.Uint32(uint32(len(h)))
	for _, run := range h {
		putDisk(&e, run.Disk)
		e.Uint64(run.Session)
		e.Uint64(run.First)
		e.Uint64(run.Last)
	}
	return e.Body()
}

// Decode reads what History.Encode wrote.
func Decode(data []byte) (History, error) {
	d := segment.NewDecoder(data)
	h := takeHistory(d)
	return h, d.Finish()
}

func takeHistory(d *segment.Decoder) History {
	count := d.Count(runSize)
	if count > MaxRuns {
		d.Fail("%d runs, at most %d", count, MaxRuns)
		return nil
	}

	var h History
	for range count {
		h = append(h, Run{Disk: takeDisk(d), Session: d.Uint64(), First: d.Uint64(), Last: d.Uint64()})
	}

	if !slices.IsSortedFunc(h, compareRuns) {
		d.Fail("the runs are out of order")
	}
	return h
}

func putRoster(e *segment.Encoder, roster Roster) {
	e.Uint32(uint32(len(roster)))
	for _, registered := range roster {
		putDisk(e, registered.Disk)
		e.Uint64(registered.Session)
	}
}

func takeRoster(d *segment.Decoder) Roster {
	var roster Roster
	for range d.Count(registrationSize) {
		roster = append(roster, Registration{Disk: takeDisk(d), Session: d.Uint64()})
	}
	return roster
}

func putDisk(e *segment.Encoder, disk Disk) {
	e.Uint32(uint32(disk.Node))
	e.Uint64(uint64(disk.Incarnation))
}

func takeDisk(d *segment.Decoder) Disk {
	return Disk{Node: metadata.NodeID(d.Uint32()), Incarnation: metadata.Incarnation(d.Uint64())}
}
