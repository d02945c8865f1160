package fetchlimit

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const limitBytes, mostFetch = 1 << 20, 256 << 10

// attached returns a limit whose client cannot connect. The tests call its hooks as franz-go would.
func attached(t *testing.T) *Limit { return attachedWith(t, limitBytes, mostFetch) }

func attachedWith(t *testing.T, bytes int64, mostFetch int32) *Limit {
	l := New(bytes)
	offline := kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed })
	client, err := kgo.NewClient(append(l.Options(), offline, kgo.FetchMaxBytes(mostFetch))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)

	l.Attach(client)
	return l
}

// step is one event in the life of a consumer.
type step func(*Limit)

// fetch is a request to a broker, and the arrival of its response.
func fetch(broker int32) step {
	return func(l *Limit) {
		l.OnBrokerWrite(kgo.BrokerMetadata{NodeID: broker}, kmsg.Fetch.Int16(), 0, 0, 0, nil)
		l.OnBrokerRead(kgo.BrokerMetadata{NodeID: broker}, kmsg.Fetch.Int16(), 0, 0, 0, nil)
	}
}

// decode is a batch that takes so many bytes in the response, and in memory.
func decode(broker int32, stored, memory int) step {
	batch := kgo.FetchBatchMetrics{NumRecords: 1, CompressedBytes: stored - batchHeaderBytes, UncompressedBytes: memory - int(recordOverhead)}
	return func(l *Limit) { l.OnFetchBatchRead(kgo.BrokerMetadata{NodeID: broker}, "t", 0, batch) }
}

func decompress(l *Limit) error {
	var batch bytes.Buffer
	w := gzip.NewWriter(&batch)
	w.Write([]byte("records"))
	w.Close()

	_, err := l.Decompress(batch.Bytes(), kgo.CodecGzip)
	return err
}

func TestBatchesWithoutRoomArePutOff(t *testing.T) {
	full := decode(1, 1000, limitBytes)
	try := func(l *Limit) { _ = decompress(l) }

	for _, c := range []struct {
		name  string
		steps []step
		want  error
	}{
		{"below the limit", []step{fetch(1), decode(1, 1000, limitBytes-1)}, nil},
		{"at the limit", []step{fetch(1), full}, ErrPutOff},
		{"brokers share the limit", []step{fetch(1), fetch(2), decode(1, 1000, limitBytes/2), decode(2, 1000, limitBytes/2)}, ErrPutOff},
		{"another broker's first batch", []step{fetch(1), full, fetch(2)}, nil},
		{"another broker's second batch", []step{fetch(1), full, fetch(2), try}, ErrPutOff},
		{"the next fetch frees the room", []step{fetch(1), full, fetch(1), decode(1, 1000, 1000)}, nil},
		{"a poll of everything frees the room", []step{fetch(1), full, try, (*Limit).Polled}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := attached(t)
			for _, step := range c.steps {
				step(l)
			}

			if err := decompress(l); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func TestFetchesFollowTheMemoryOfResponses(t *testing.T) {
	// This batch fills the limit, and has grown 64-fold.
	const stored = limitBytes / 64
	dense := decode(1, stored, limitBytes)

	for _, c := range []struct {
		name  string
		steps []step
		want  float64
	}{
		{"never above the client's option", []step{fetch(1), decode(1, 1000, 1000)}, mostFetch},
		{"a response should take half of the limit", []step{fetch(1), dense}, stored / 2},
		{"the densest broker decides", []step{fetch(1), fetch(2), dense, decode(2, 1024, 1024)}, stored / 4},
		{"a small response doubles the size", []step{fetch(1), dense, fetch(1), decode(1, 128, 128*64)}, stored},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := attached(t)
			for _, step := range c.steps {
				step(l)
			}

			if l.fetchSize != c.want {
				t.Errorf("a fetch asks for %v bytes, want %v", l.fetchSize, c.want)
			}
		})
	}
}

func TestFetchesBeginSmallAndGrowWithWhatWasRead(t *testing.T) {
	const bytes = 64 << 20
	l := attachedWith(t, bytes, bytes)

	for _, want := range []int{256 << 10, 512 << 10, 1 << 20, 2 << 20, 4 << 20, 8 << 20, 16 << 20, bytes / 2, bytes / 2} {
		if l.fetchSize != float64(want) {
			t.Fatalf("a fetch asks for %v bytes, want %v", l.fetchSize, want)
		}

		fetch(1)(l)
		decode(1, want, want)(l)
	}
}

func TestNoPauseFollowsABatchThatWasPutOff(t *testing.T) {
	l := attached(t)
	usual := func(failures int) time.Duration { return time.Duration(failures) * time.Second }
	client, err := kgo.NewClient(l.RetryBackoff(usual))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	backoff := client.OptValue(kgo.RetryBackoffFn).(func(int) time.Duration)

	fetch(1)(l)
	decode(1, 1000, limitBytes)(l)
	if pause := backoff(1); pause != time.Second {
		t.Errorf("a failure before any batch was put off pauses for %v", pause)
	}

	_ = decompress(l)
	if pause := backoff(1); pause != 0 {
		t.Errorf("a response that was cut pauses for %v", pause)
	}
	if pause := backoff(2); pause != 2*time.Second {
		t.Errorf("the next failure pauses for %v", pause)
	}
}
