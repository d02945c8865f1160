package configs

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/replication/metadata"
)

func TestCapsAreInForce(t *testing.T) {
	s, err := NewBroker(map[string]string{"message.max.bytes": maxInt, "socket.request.max.bytes": maxInt,
		"log.cleaner.io.max.bytes.per.second": "1.7976931348623157E308", "log.cleaner.dedupe.buffer.size": maxLong, creationRateKey: "0",
		"log.retention.hours": "-3", "default.replication.factor": "65537", "offsets.retention.minutes": maxInt, "log.roll.jitter.hours": "1"})
	if err != nil {
		t.Fatal(err)
	}
	policy := s.Policy(&metadata.Topic{})
	got := fmt.Sprint(s.Topic(nil, false).Limits.MaxBatchBytes, s.RequestMaxBytes, s.Cleaner().Rate, s.Cleaner().MapBytes, s.CreationRate,
		policy.Retention.Age, policy.SegmentJitter, s.ReplicationFactor, time.Duration(s.Number("offsets.retention.minutes"))*time.Minute)
	if want := "62914560 1073741824 " + maxLong + " 2147483647 1 -1ns 1h0m0s 32767 876000h0m0s"; got != want {
		t.Errorf("in force are\n%s, want\n%s", got, want)
	}
}
