package consumergroup

import (
	"bytes"
	"encoding/hex"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/segment"
)

// kafkaRecords reads the records that Kafka 4.3 has serialized (testdata/Records.java).
func kafkaRecords(t testing.TB) map[string]segment.Record {
	text, err := os.ReadFile("testdata/records.hex")
	if err != nil {
		t.Fatal(err)
	}
	records := map[string]segment.Record{}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		key, _ := hex.DecodeString(words[1])
		value, _ := hex.DecodeString(words[2])
		records[words[0]] = segment.Record{Key: key, Value: value}
	}
	return records
}

// reencode returns the value of a record of a type in the only group of an image.
func reencode(img Image, kind int16) []byte {
	for _, g := range img {
		switch kind {
		case epochType:
			return encodeEpoch(g.epoch.epoch, g.epoch.tagged)
		case targetEpochType:
			return encodeEpoch(g.targetEpoch.epoch, g.targetEpoch.tagged)
		}
		for _, m := range g.members {
			switch kind {
			case profileType:
				return encodeProfile(m.profile)
			case targetType:
				return encodeTarget(m.target)
			}
			return encodeProgress(&m.progress)
		}
	}
	return nil
}

func TestRecordsAreKafkas(t *testing.T) {
	at := func(topic byte, number, epoch int32) entry {
		return entry{partition{segment.TopicID{15: topic}, number}, epoch}
	}
	ours := map[string]struct {
		kind  int16
		value []byte
	}{
		"epoch":              {epochType, encodeEpoch(7, -2)},
		"epoch-without-hash": {epochType, encodeEpoch(7, 0)},
		"target-epoch":       {targetEpochType, encodeEpoch(6, 1000)},
		"member": {profileType, encodeProfile(&profile{
			instance: "i", rack: "r", client: Client{"c", "/h"}, rebalance: 300 * time.Millisecond, assignor: "range",
			subscription: newSubscription([]string{"t", "u"}, pattern{text: "v.*"}),
		})},
		"classic-member": {profileType, encodeProfile(&profile{
			rebalance: 300 * time.Millisecond, subscription: newSubscription([]string{"t"}, pattern{}),
			classic: &classicProfile{200 * time.Millisecond, []Protocol{{"sticky", []byte{1, 2}}}},
		})},
		"target": {targetType, encodeTarget(partitionSet{at(1, 0, 0), at(1, 3, 0), at(2, 1, 0)})},
		"assignment": {progressType, encodeProgress(&progress{
			epoch: 5, previous: 4, state: revoking, assigned: partitionSet{at(1, 0, 2), at(1, 3, 5)}, revoked: partitionSet{at(2, 2, 3)},
		})},
	}
	kafka := kafkaRecords(t)
	for name, our := range ours {
		want := kafka[name]
		if key := encodeKey(our.kind, "g", "m"); !bytes.Equal(key, want.Key) || !bytes.Equal(our.value, want.Value) {
			t.Errorf("%s is\n%x %x, and from Kafka\n%x %x", name, key, our.value, want.Key, want.Value)
		}
		img := Image{}
		if known, corrupt := img.Apply(want); !known || corrupt || !bytes.Equal(reencode(img, our.kind), want.Value) {
			t.Errorf("%s is not decoded: known %t, corrupt %t", name, known, corrupt)
		}
		for n := range len(want.Value) {
			if _, corrupt := img.Apply(segment.Record{Key: want.Key, Value: want.Value[:n]}); !corrupt {
				t.Errorf("the first %d bytes of %s are accepted", n, name)
			}
		}
		if img.Apply(segment.Record{Key: want.Key}); len(img) > 0 {
			t.Errorf("a tombstone leaves %s in the image", name)
		}
	}
}

// FuzzImage checks that any record is either rejected, or encoded again as something that decodes to
// the same.
func FuzzImage(f *testing.F) {
	for _, r := range kafkaRecords(f) {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		first, second := Image{}, Image{}
		if known, corrupt := first.Apply(segment.Record{Key: key, Value: value}); !known || corrupt || value == nil {
			return
		}
		encoded := reencode(first, int16(key[1]))
		if _, corrupt := second.Apply(segment.Record{Key: key, Value: encoded}); corrupt || !bytes.Equal(reencode(second, int16(key[1])), encoded) {
			t.Errorf("%x was encoded as %x, which decodes to something else", value, encoded)
		}
	})
}
