package main

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sync/errgroup"

	"github.com/millrace/millrace/client"
)

// keysOfClient is how many keys each client writes in turn.
const keysOfClient = 100

// keyOf returns the key of client n's request i.
func keyOf(n, i int) string { return fmt.Sprintf("%d-%d", n, i%keysOfClient) }

// A store is one connection to a keyed topic, or to a bucket of JetStream. Revision 0 means absent.
type store struct {
	update func(key string, value []byte, revision uint64) (uint64, error)
	get    func(key string) error
	close  func()
}

// openStore uses the SDK, as JetStream's side uses its own.
func (t kafkaTarget) openStore(ctx context.Context) (store, error) {
	c, err := client.Open(ctx, t.Addrs)
	if err != nil {
		return store{}, err
	}

	topic := client.NewTopic(c, t.Topic, client.Bytes(), nil)
	read := topic.Get
	if t.Mode == stale {
		read = topic.GetStale
	}

	return store{
		update: func(key string, value []byte, revision uint64) (uint64, error) {
			version, err := topic.Append(ctx, key, int64(revision)-1, value)
			return uint64(version + 1), err
		},
		get: func(key string) error {
			_, version, err := read(ctx, key)
			if err == nil && version == client.NoVersion {
				return fmt.Errorf("key %s is absent", key)
			}
			return err
		},
		close: func() { c.Close() },
	}, nil
}

func (t natsTarget) openStore(ctx context.Context) (store, error) {
	nc, js, err := t.connect()
	if err != nil {
		return store{}, err
	}

	var bucket jetstream.KeyValue
	err = retrySetup(ctx, func(ctx context.Context) (err error) {
		bucket, err = js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: t.Topic, Replicas: brokers, History: jetstream.KeyValueMaxHistory})
		return err
	})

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

	var evs [][]byte
	if s.Mode == update {
		// Making these takes as much processor time as thousands of reads.
		evs = events(corpusBytes/s.Size, s.Size, 1)
	} else {
		// The SDK connects to the leader at its first read, while JetStream's client is connected by now.
		for n, store := range stores {
			if err := store.get(keyOf(n, 0)); err != nil {
				return start, err
			}
		}
	}

	start = time.Now()
	var clients errgroup.Group
	for n, store := range stores {
		clients.Go(func() (err error) {
			revisions := map[string]uint64{}
			for i := 0; i < int(s.Records)/s.Producers && err == nil; i++ {
				key := keyOf(n, i)
				began := time.Now()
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
