package server

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/configs"
)

// proseBatch is one that the codecs make the smaller the longer they search.
func proseBatch() []byte {
	var value []byte
	words := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.2, 2, 500)
	for len(value) < 60_000 {
		value = fmt.Appendf(value, "%x ", words.Uint64()*2654435761)
	}
	return segment.Build([]segment.Record{{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: value}}, segment.BuildOptions{})
}

func TestCompressionLevels(t *testing.T) {
	broker, err := configs.NewBroker(nil)
	succeeded(t, err)
	for codec, levels := range map[string][]string{"gzip": {"1", "-1", "9"}, "lz4": {"9", "17"}, "zstd": {"-131072", "22"}} {
		stored := func(sent []byte, level string) int {
			values := map[string]string{"compression.type": codec, "compression." + codec + ".level": level}
			got, failure := prepareBatch(bytes.Clone(sent), broker.Topic(values, false), time.Now())
			if failure != nil {
				t.Fatal(failure)
			}
			h, err := segment.Check(got.frame, segment.Limits{})
			succeeded(t, err)
			if plain, _ := segment.Inflate(got.frame, 1<<20); h.Attributes.Codec().String() != codec || !bytes.Equal(plain, sent) {
				t.Errorf("%s at %s: stored as %v, or with other records", codec, level, h.Attributes.Codec())
			}
			return len(got.frame)
		}
		stored(batchOf(1), levels[0]) // also what becomes larger
		before := len(proseBatch())
		for _, level := range levels {
			size := stored(proseBatch(), level)
			if size >= before {
				t.Errorf("%s at %s: %d bytes, %d with less effort", codec, level, size, before)
			}
			before = size
		}
	}
}
