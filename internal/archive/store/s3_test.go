//go:build s3

package store_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/client"
	"github.com/millrace/millrace/client/millracetest"
	"github.com/millrace/millrace/internal/archive"
	"github.com/millrace/millrace/internal/archive/store"
	"github.com/millrace/millrace/internal/inprocess"
	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/testing/tests3"
	"github.com/millrace/millrace/internal/tools/backup"
	"github.com/millrace/millrace/internal/tools/transfer"
	"github.com/millrace/millrace/server"
)

// startS3 starts an S3 server, and returns a function that opens stores on it.
func startS3(t *testing.T) func(path, secret string) store.Store {
	s3 := tests3.Start(t)

	return func(path, secret string) store.Store {
		keys := map[string]string{"AWS_ACCESS_KEY_ID": tests3.KeyID, "AWS_SECRET_ACCESS_KEY": secret}
		options := store.Options{Transport: s3.Transport(), Getenv: func(name string) string { return keys[name] }}
		return got(store.Open("s3://"+path+"?endpoint=http://"+s3.Address, options))
	}
}

func TestS3(t *testing.T) {
	open, ctx := startS3(t), t.Context()
	contract(t, open("bucket/a prefix/", tests3.Secret), 1100)
	for want, s := range map[string]store.Store{"check the keys": open("bucket", "wrong"), "create the bucket": open("buckte", tests3.Secret)} {
		if _, err := s.List(ctx, ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	from, to := millracetest.Start(t), millracetest.Start(t, millracetest.Nodes(3))
	values, value, random := make([]string, 400), make([]byte, 100_000), rand.NewChaCha8([32]byte{})
	for i := range values {
		random.Read(value)
		values[i] = string(value)
	}
	from.CreateTopic("orders", 1)
	from.Send("orders", values...)
	on := func(c *client.Client) backup.Options {
		return backup.Options{Cluster: c, Timeout: time.Minute, Note: func(text string) { t.Error(text) }}
	}
	saved := got(backup.Take(ctx, on(from.Client()), open("bucket/backup", tests3.Secret), new(transfer.Work)))
	if err := got(backup.PlanRestore(ctx, on(to.Client()), saved, backup.RestoreOptions{})).Run(ctx, new(transfer.Work)); err != nil {
		t.Fatal(err)
	}
	to.Expect("orders", values...)

	continuous := open("bucket/continuous", tests3.Secret)
	brokers := got(inprocess.Listen(inprocess.Config{Dir: t.TempDir(), Nodes: 3, OnConfig: func(c *server.Config) { c.Archive = continuous.String() }}))
	defer brokers.KillAll()
	got(0, brokers.StartAll(store.Substitute(ctx, continuous)))
	c := got(client.Open(ctx, brokers.KafkaAddrs()))
	defer c.Close()
	got(0, got(backup.PlanRestore(ctx, on(c), saved, backup.RestoreOptions{})).Run(ctx, new(transfer.Work)))
	got(ops.SyncArchive(ctx, c.Kgo(), nil))
	newest := got(archive.Open(ctx, continuous, "", time.Time{}))
	got(0, got(backup.PlanRestore(ctx, on(to.Client()), newest, backup.RestoreOptions{As: "again"})).Run(ctx, new(transfer.Work)))
	to.Expect("again", values...)
}
