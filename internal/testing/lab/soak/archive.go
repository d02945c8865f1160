package soak

import (
	"cmp"
	"context"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/protocol"
	"github.com/millrace/millrace/internal/testing/durability/archivecheck"
	"github.com/millrace/millrace/internal/testing/durability/queueload"
	"github.com/millrace/millrace/internal/testing/durability/txnload"
)

// tieredTopics leave the disks within seconds. The main topic is only backed up, since its segment
// files are compared at the end.
var tieredTopics = []string{txnload.InputTopic, txnload.OutputTopic, queueload.JobTopic}

func archiveArgs(dir string) []string {
	return []string{"--archive", filepath.Join(dir, "archive"), "-c", "millrace.archive.interval.ms=1000", "-c", "millrace.archive.keep.ms=60000",
		"-c", "log.retention.check.interval.ms=700", "-c", "log.local.retention.ms=2000"}
}

// startArchive tiers the topics, and starts a reader of their old records.
func (s *soak) startArchive(ctx context.Context, dir string) error {
	options := s.cluster.Admin().Options(kgo.SeedBrokers(s.cluster.Addrs()...))
	cl, err := kadm.NewOptClient(options...)
	if err != nil {
		return err
	}
	defer cl.Close()
	responses, err := cl.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: protocol.TieredKey, Value: new("true")}}, tieredTopics...)
	for _, r := range responses {
		err = cmp.Or(err, r.Err)
	}
	objects, fault := store.Open(filepath.Join(dir, "archive"), store.Options{})
	if err = cmp.Or(err, fault); err == nil {
		s.archive, err = archivecheck.Start(objects, s.faults, 50*time.Millisecond, options...)
	}
	return err
}
