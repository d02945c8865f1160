package segment

import "github.com/millrace/millrace/segment/vfs"

// Exam is the former name of [Verifier].
//
// Deprecated: Use [Verifier].
type Exam = Verifier

// Mend is the former name of [PeerRepair].
//
// Deprecated: Use [PeerRepair].
type Mend = PeerRepair

// NewMend calls [NewPeerRepair].
//
// Deprecated: Use [NewPeerRepair].
func NewMend(x *Verifier, d *Diagnosis) *PeerRepair { return NewPeerRepair(x, d) }

// FinishMend calls [FinishPeerRepair].
//
// Deprecated: Use [FinishPeerRepair].
func FinishMend(fsys vfs.FS, dir, temporary string) error {
	return FinishPeerRepair(fsys, dir, temporary)
}

// Refit is the former name of [LossyRepair].
//
// Deprecated: Use [LossyRepair].
type Refit = LossyRepair

// NewRefit calls [NewLossyRepair].
//
// Deprecated: Use [NewLossyRepair].
func NewRefit(fsys vfs.FS, dir string, header *FileHeader, least Place, terms []TermStart, first []byte) (*LossyRepair, error) {
	return NewLossyRepair(fsys, dir, header, least, terms, first)
}
