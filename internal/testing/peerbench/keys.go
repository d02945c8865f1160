package main

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/internal/ops/keyed"
)

// keysOfClient is how many keys each client writes in turn.
const keysOfClient = 100

// A store is one connection to a keyed topic, or to a bucket of JetStream. Revision 0 means absent.
type store struct {
	update func(key string, value []byte, revision uint64) (uint64, error)
	get    func(key string) error
	close  func()
}

func (t kafkaTarget) openStore(ctx context.Context) (store, error) {
	cl, err := kgo.NewClient(t.opts()...)
	topic := keyed.NewTopic(ops.KgoTransport(cl), t.Topic)
	reader := keyed.Reader{Topic: topic, Stale: t.Mode == stale}
	return store{func(key string, value []byte, revision uint64) (uint64, error) {
		version, err := topic.Append(ctx, int64(revision)-1, &kgo.Record{Key: []byte(key), Value: value})
		return uint64(version + 1), err
	}, func(key string) error {
		r, err := reader.Get(ctx, []byte(key))
		if r == nil && err == nil {
			err = fmt.Errorf("key %s is absent", key)
		}
		return err
	}, cl.Close}, err
}

func (t natsTarget) openStore(ctx context.Context) (store, error) {
	nc, js, err := t.connect()
	if err != nil {
		return store{}, err
	}
	bucket, err := js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: t.Topic, Replicas: brokers, History: jetstream.KeyValueMaxHistory})
	return store{func(key string, value []byte, revision uint64) (uint64, error) {
		return bucket.Update(ctx, key, value, revision)
	}, func(key string) error {
		_, err := bucket.Get(ctx, key)
		return err
	}, nc.Close}, err
}

// useKeys has each client write conditionally, or read, with one request in flight. It returns when
// they were all connected.
func useKeys(ctx context.Context, s step, lat *latencies) (start time.Time, err error) {
	open := kafkaTarget{s}.openStore
	if s.NATS {
		open = natsTarget{s}.openStore
	}
	stores := make([]store, s.Producers)
	for i := range stores {
		if stores[i], err = open(ctx); err != nil {
			return start, err
		}
		defer stores[i].close()
	}
	evs := events(corpusBytes/s.Size, s.Size, 1)
	start = time.Now()
	var clients errgroup.Group
	for n, store := range stores {
		clients.Go(func() (err error) {
			revisions := map[string]uint64{}
			for i := 0; i < int(s.Records)/s.Producers && err == nil; i++ {
				key, began := fmt.Sprintf("%d-%d", n, i%keysOfClient), time.Now()
				if s.Mode == update {
					revisions[key], err = store.update(key, evs[i%len(evs)], revisions[key])
				} else {
					err = store.get(key)
				}
				lat.add(time.Since(began))
			}
			return err
		})
	}
	return start, clients.Wait()
}
