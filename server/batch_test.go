package server

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Kafka accepts these batches. One of the bits marks the log's own entries, and must not get there.
func TestIgnoredHeaderFieldsAreCleared(t *testing.T) {
	n := newTestNode(t, 1, nil)
	n.topic(t, "t", 1, map[string]string{"millrace.compression": "none"})
	plain := batchOf(1)
	odd := bytes.Clone(plain)
	binary.BigEndian.PutUint16(odd[batchAttributesAt:], 0x8108)
	odd[batchProducerAt+7] = 0xf0 // id -16
	if got := n.produceOne(t, produceRequest("t", 0, odd)); got.ErrorCode != kerr.CorruptMessage.Code {
		t.Errorf("with a wrong CRC: code %d", got.ErrorCode)
	}
	binary.BigEndian.PutUint32(odd[batchCRCAt:], crc32.Checksum(odd[batchAttributesAt:], crc32.MakeTable(crc32.Castagnoli)))
	if got := n.produceOne(t, produceRequest("t", 0, odd)); got.ErrorCode != 0 {
		t.Fatalf("code %d: %s", got.ErrorCode, strOf(got.ErrorMessage))
	}
	if stored := n.cluster.partition("t", 0).log.stored()[0]; !bytes.Equal(stored[batchCRCAt:], plain[batchCRCAt:]) {
		t.Errorf("stored %x, want %x", stored, plain)
	}
}
