package datadir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/millrace/millrace/replication/internal/network/history"
	"github.com/millrace/millrace/replication/metadata"
	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/segment/vfs"
)

// DATA/node.json is one JSON object, replaced atomically (vfs.WriteFile):
//
//	{
//	  "format": 12,                       segment.FormatNode2; absent in FormatNode1;
//	                                      FormatLevel4 with "switches" or "journal";
//	                                      FormatLevel9 with "address" or "history"
//	  "node": 1,                          node id
//	  "incarnation": "9f3c01d2a4b5c6d7",  of the disk, 16 hexadecimal digits
//	  "cluster": "kOq2Fv9sTbW3...",       empty: in no cluster yet
//	  "member": true,                     DATA/metadata is of this incarnation and cluster
//	  "boot": "f0a1...",                  boot and mounts at the last start, see bootID
//	  "clean": false,                     the last stop was graceful
//	  "metadata_index": 12,               M, see Node.MetadataIndex
//	  "unmade": [7],                      indexes of the topics at or below M that could not be
//	                                      created; absent if none
//	  "starts": 3,                        start counter
//	  "start_unused": true,               never offered to the cluster; absent if it may have been
//	  "clock": 1700000000000,             the cluster's time as last seen, in ms since 1970; absent if none
//	  "clock_pause": 1800000,             ms that were left then of the pause after a jump; absent if
//	                                      none, and below cluster level 10
//	  "peers": [{"node": 2, "incarnation": "...", "address": "host:port", "starts": 7,
//	             "session": "..."}],
//	  "switches": {"version": 2, "authorizer": "enforce", "rpc_tls_required": true},
//	                                      see SavedSwitches; absent if they were never set
//	  "journal": true,                    DATA/journal may hold records; absent if it does not
//	  "address": "host:port",             this node's own, as registered; absent without peers
//	  "history": "AAAAAQ...",             a history.History, in base64; absent if it is empty
//	  "restored": true,                   see Node.AcceptRestore; absent otherwise
//	  "checksum": "1c291ca3"              CRC32C of this object in compact form with "checksum": ""
//	}
//
// Every later format keeps "format" and "checksum" as they are, so that this program can tell a
// newer file from a corrupt one.
//
// peers lists the other brokers as this node last knew them. They tell where to find the group
// before the metadata is available, and let this node detect that a peer's disk is an old copy
// before any Raft instance runs on it.

// NodeFile is the content of node.json; the comment above describes the fields. Only offline repair
// needs more of it than Node's methods offer.
type NodeFile struct {
	Node          metadata.NodeID
	Incarnation   metadata.Incarnation
	Cluster       string
	Member        bool
	Boot          string
	Clean         bool
	MetadataIndex uint64
	Unmade        []uint64 // ascending
	Starts        uint64
	StartUnused   bool
	Clock         int64
	ClockPause    int64
	Peers         []Peer
	Switches      SavedSwitches
	Journal       bool
	Address       string
	History       history.History
	Restored      bool
}

// SavedSwitches are the cluster's security switches as last known.
type SavedSwitches struct {
	metadata.Switches
	Version uint64 // their metadata.View.SwitchesVersion; 0 if they were never set
}

// Peer is another broker as last known.
type Peer struct {
	Node        metadata.NodeID
	Incarnation metadata.Incarnation
	Address     string
	Starts      uint64
	Session     uint64 // of the process that registered that start; 0 if unknown
}

const (
	// maxNodeFile bounds node.json in bytes.
	maxNodeFile = 1 << 20
	// MaxUnmade bounds the number of topics at or below M that could not be created.
	MaxUnmade = 1024
	// maxBootID bounds a boot id in bytes.
	maxBootID = 128
)

// HexNumber is a 64-bit id that is encoded as text, because JSON readers round large numbers.
type HexNumber uint64

// MarshalText returns 16 hexadecimal digits.
func (h HexNumber) MarshalText() ([]byte, error) { return fmt.Appendf(nil, "%016x", uint64(h)), nil }

// UnmarshalText reads what MarshalText wrote.
func (h *HexNumber) UnmarshalText(text []byte) error {
	v, err := strconv.ParseUint(string(text), 16, 64)
	if err != nil || len(text) != 16 {
		return fmt.Errorf("%q is not 16 hexadecimal digits", text)
	}
	*h = HexNumber(v)
	return nil
}

// nodeJSON and peerJSON have the file's fields in their order on disk.
type nodeJSON struct {
	Format        segment.Format `json:"format,omitempty"`
	Node          int32          `json:"node"`
	Incarnation   HexNumber      `json:"incarnation"`
	Cluster       string         `json:"cluster"`
	Member        bool           `json:"member"`
	Boot          string         `json:"boot"`
	Clean         bool           `json:"clean"`
	MetadataIndex uint64         `json:"metadata_index"`
	Unmade        []uint64       `json:"unmade,omitempty"` // files without it stay readable
	Starts        uint64         `json:"starts"`
	StartUnused   bool           `json:"start_unused,omitempty"`
	Clock         int64          `json:"clock,omitempty"` // files without it stay readable
	ClockPause    int64          `json:"clock_pause,omitempty"`
	Peers         []peerJSON     `json:"peers"`
	Switches      switchesJSON   `json:"switches,omitzero"`
	Journal       bool           `json:"journal,omitempty"`
	Address       string         `json:"address,omitempty"`
	History       []byte         `json:"history,omitempty"`
	Restored      bool           `json:"restored,omitempty"`
	Checksum      string         `json:"checksum"`
}

type switchesJSON struct {
	Version        uint64                  `json:"version"`
	Authorizer     metadata.AuthorizerMode `json:"authorizer"`
	RPCTLSRequired bool                    `json:"rpc_tls_required"`
}

type peerJSON struct {
	Node        int32     `json:"node"`
	Incarnation HexNumber `json:"incarnation"`
	Address     string    `json:"address"`
	Starts      uint64    `json:"starts"`
	Session     HexNumber `json:"session,omitempty"` // files without it stay readable
}

func (j nodeJSON) sum() (string, error) {
	j.Checksum = ""
	data, err := json.Marshal(j)
	if err != nil {
		return "", err
	}
	return nodeSum(data), nil
}

func nodeSum(compact []byte) string {
	return fmt.Sprintf("%08x", crc32.Checksum(compact, crc32.MakeTable(crc32.Castagnoli)))
}

// checkNodeFile verifies the checksum and then the format. The checksum is computed over the text,
// so it covers the unknown fields of a newer format too.
func checkNodeFile(data []byte) error {
	var header struct {
		Format   segment.Format
		Checksum string
	}
	var compact bytes.Buffer
	if err := cmp.Or(json.Unmarshal(data, &header), json.Compact(&compact, data)); err != nil {
		return err
	}
	const field = `"checksum":"`
	if sum := nodeSum(bytes.Replace(compact.Bytes(), []byte(field+header.Checksum), []byte(field), 1)); sum != header.Checksum {
		return fmt.Errorf("checksum %q, the content has %s", header.Checksum, sum)
	}
	return header.Format.Check()
}

// encode returns the text of node.json.
func (f NodeFile) encode() (data []byte, err error) {
	j := nodeJSON{Format: segment.FormatNode2, Node: int32(f.Node), Incarnation: HexNumber(f.Incarnation), Cluster: f.Cluster, Member: f.Member, Boot: f.Boot,
		Clean: f.Clean, MetadataIndex: f.MetadataIndex, Unmade: f.Unmade, Starts: f.Starts, StartUnused: f.StartUnused, Clock: f.Clock, Peers: []peerJSON{}}
	if s := f.Switches; s != (SavedSwitches{}) {
		j.Format, j.Switches = segment.FormatLevel4, switchesJSON{s.Version, s.Authorizer, s.RPCTLSRequired}
	}
	if f.Journal {
		j.Format, j.Journal = segment.FormatLevel4, true
	}
	if f.Address != "" {
		j.Format, j.Address = segment.FormatLevel9, f.Address
	}
	if len(f.History) > 0 {
		j.Format = segment.FormatLevel9
		j.History = f.History.Encode()
	}
	j.Restored = f.Restored
	j.ClockPause = f.ClockPause
	for _, p := range f.Peers {
		j.Peers = append(j.Peers, peerJSON{int32(p.Node), HexNumber(p.Incarnation), p.Address, p.Starts, HexNumber(p.Session)})
	}
	if j.Checksum, err = j.sum(); err != nil {
		return nil, err
	}
	if data, err = json.MarshalIndent(j, "", "  "); err != nil {
		return nil, err
	}
	if len(data) >= maxNodeFile {
		return nil, fmt.Errorf("%d bytes, at most %d", len(data), maxNodeFile)
	}
	return append(data, '\n'), nil
}

// ReadNodeFile reads the node.json of a data directory, without locking it.
func ReadNodeFile(fsys vfs.FS, dir string) (NodeFile, error) {
	data, err := vfs.ReadFile(fsys, filepath.Join(dir, NodeFileName), maxNodeFile)
	if err != nil {
		return NodeFile{}, err
	}
	return decodeNodeFile(data)
}

// decodeNodeFile parses what encode wrote, and rejects everything else: one flipped digit of the
// incarnation would make this another broker.
func decodeNodeFile(data []byte) (NodeFile, error) {
	var j nodeJSON
	if err := cmp.Or(checkNodeFile(data), json.Unmarshal(data, &j)); err != nil {
		return NodeFile{}, err
	}
	switch {
	case j.Node < 0 || j.Incarnation == 0:
		return NodeFile{}, errors.New("no node id or incarnation")
	case len(j.Cluster) > metadata.MaxClusterID || len(j.Boot) > maxBootID:
		return NodeFile{}, errors.New("an id is too long")
	case len(j.Unmade) > MaxUnmade || !slices.IsSorted(j.Unmade):
		return NodeFile{}, errors.New("too many topics that could not be made, or out of order")
	case j.Member && j.Cluster == "":
		return NodeFile{}, errors.New("a member of no cluster")
	}
	f := NodeFile{Node: metadata.NodeID(j.Node), Incarnation: metadata.Incarnation(j.Incarnation), Cluster: j.Cluster, Member: j.Member,
		Boot: j.Boot, Clean: j.Clean, MetadataIndex: j.MetadataIndex, Unmade: j.Unmade, Starts: j.Starts, StartUnused: j.StartUnused, Clock: j.Clock,
		ClockPause: j.ClockPause, Journal: j.Journal, Address: j.Address, Restored: j.Restored}
	if len(j.History) > 0 {
		var err error
		f.History, err = history.Decode(j.History)
		if err != nil {
			return NodeFile{}, fmt.Errorf("history: %w", err)
		}
	}
	f.Switches = SavedSwitches{metadata.Switches{Authorizer: j.Switches.Authorizer, RPCTLSRequired: j.Switches.RPCTLSRequired}, j.Switches.Version}
	if len(f.Unmade) == 0 {
		f.Unmade = nil
	}
	for _, p := range j.Peers {
		f.Peers = append(f.Peers, Peer{metadata.NodeID(p.Node), metadata.Incarnation(p.Incarnation), p.Address, p.Starts, uint64(p.Session)})
	}
	return f, nil
}
