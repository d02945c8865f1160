package copier

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/ops"
	"github.com/millrace/millrace/segment"
)

type abort struct{ producer, first, marker int64 }

// fakeLog is a partition of a fakeSource.
type fakeLog struct {
	frames               [][]byte
	aborted              []abort
	start, end, unstable int64 // unstable counts the offsets after end
	node, epoch          int32
	code                 int16
	remoteMillis         int32 // a fetch that waits less gets no batch
	remoteLost           bool  // all offsets are out of range
}

func logOf(frames ...[]byte) *fakeLog { return new(fakeLog).add(frames...) }

func (l *fakeLog) add(frames ...[]byte) *fakeLog {
	for _, frame := range frames {
		l.frames, l.end = append(l.frames, frame), int64(must(segment.DecodeHeader(frame)).NextOffset())
	}
	return l
}

// page cuts the batches at a size as Kafka does, except for the first of a response.
func (l *fakeLog) page(offset int64, size int, first bool) Page {
	page := Page{Start: l.start, Stable: l.end, End: l.end + l.unstable}
	for _, frame := range l.frames {
		if int64(must(segment.DecodeHeader(frame)).NextOffset()) > offset {
			if first {
				size, first = max(size, len(frame)), false
			}
			page.Batches = append(page.Batches, frame[:max(0, min(len(frame), size-len(page.Batches)))]...)
		}
	}
	for _, a := range l.aborted {
		if a.marker >= offset {
			page.Aborted = append(page.Aborted, kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: a.producer, FirstOffset: a.first})
		}
	}
	return page
}

func (l *fakeLog) check(epoch int32) int16 {
	if epoch >= 0 && epoch != l.epoch {
		return kerr.FencedLeaderEpoch.Code
	}
	return l.code
}

// fakeSource serves one topic in the versions of Kafka 2.8. Its broker 1 never responds to a fetch.
type fakeSource struct {
	sync.Mutex
	topic    string
	id       [16]byte // zero once the topic is deleted
	logs     []*fakeLog
	brokers  []kmsg.MetadataResponseBroker
	away     bool
	noIDs    bool
	quota    bool // every second fetch gets a response without topics
	fetches  int
	served   int // bytes of batches
	largest  int // the most bytes in one fetch
	together int // the most partitions in one fetch
}

func (s *fakeSource) change(f func()) {
	s.Lock()
	defer s.Unlock()
	f()
}

func (s *fakeSource) listen(t *testing.T, node int32) string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	s.change(func() {
		s.brokers = append(s.brokers, kmsg.MetadataResponseBroker{NodeID: node, Host: "127.0.0.1", Port: int32(listener.Addr().(*net.TCPAddr).Port)})
	})
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go s.serve(conn, node)
		}
	}()
	return listener.Addr().String()
}

func (s *fakeSource) serve(conn net.Conn, node int32) {
	defer conn.Close()
	for size := int32(0); binary.Read(conn, binary.BigEndian, &size) == nil; {
		in := kbin.Reader{Src: make([]byte, size)}
		if _, err := io.ReadFull(conn, in.Src); err != nil {
			return
		}
		request := kmsg.RequestForKey(in.Int16())
		request.SetVersion(in.Int16())
		out := slices.Clone(in.Span(4))
		if in.NullableString(); request.IsFlexible() {
			if kmsg.SkipTags(&in); request.Key() != kmsg.ApiVersions.Int16() {
				out = append(out, 0)
			}
		}
		if f, ok := must(request, request.ReadFrom(in.Src)).(*kmsg.FetchRequest); ok {
			if node == 1 {
				continue
			}
			<-time.After(time.Duration(min(f.MaxWaitMillis, 2)) * time.Millisecond) // a long poll
		}
		response := s.respond(request)
		if response == nil {
			return
		}
		conn.Write(kbin.AppendBytes(nil, response.AppendTo(out)))
	}
}

func (s *fakeSource) respond(request kmsg.Request) kmsg.Response {
	s.Lock()
	defer s.Unlock()
	if s.away {
		return nil
	}
	response := request.ResponseKind()
	switch r := response.(type) {
	case *kmsg.ApiVersionsResponse:
		for key, version := range []int16{9, 12, 6, 11} {
			r.ApiKeys = append(r.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: int16(key), MaxVersion: version})
		}
	case *kmsg.MetadataResponse:
		t := kmsg.MetadataResponseTopic{Topic: &s.topic, TopicID: s.id}
		if s.id == [16]byte{} {
			t.ErrorCode = kerr.UnknownTopicOrPartition.Code
		} else if s.noIDs {
			t.TopicID = [16]byte{}
		}
		for i, l := range s.logs {
			t.Partitions = append(t.Partitions, kmsg.MetadataResponseTopicPartition{Partition: int32(i), Leader: l.node, LeaderEpoch: l.epoch})
		}
		r.Brokers, r.Topics = s.brokers, append(r.Topics, t)
	case *kmsg.ListOffsetsResponse:
		p := request.(*kmsg.ListOffsetsRequest).Topics[0].Partitions[0]
		l := s.logs[p.Partition]
		offset := map[int64]int64{ops.Earliest: l.start, ops.Latest: l.end + l.unstable}[p.Timestamp]
		listed := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: l.check(p.CurrentLeaderEpoch), Offset: offset}
		r.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: s.topic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{listed}}}
	case *kmsg.FetchResponse:
		if s.fetches++; s.quota && s.fetches%2 == 0 {
			break
		}
		f, t, used := request.(*kmsg.FetchRequest), kmsg.FetchResponseTopic{Topic: s.topic}, 0
		for _, p := range f.Topics[0].Partitions {
			l, out := s.logs[p.Partition], kmsg.NewFetchResponseTopicPartition()
			out.Partition, out.ErrorCode = p.Partition, l.check(p.CurrentLeaderEpoch)
			if out.ErrorCode == 0 && (p.FetchOffset < l.start || p.FetchOffset > l.end || l.remoteLost) {
				out.ErrorCode = kerr.OffsetOutOfRange.Code
			} else if out.ErrorCode == 0 {
				page := l.page(p.FetchOffset, int(f.MaxBytes)-used, used == 0)
				if f.MaxWaitMillis < l.remoteMillis {
					page.Batches = nil
				}
				out.RecordBatches, out.AbortedTransactions = page.Batches, page.Aborted
				out.LogStartOffset, out.LastStableOffset, out.HighWatermark = page.Start, page.Stable, page.End
			}
			t.Partitions, used = append(t.Partitions, out), used+len(out.RecordBatches)
		}
		s.largest = max(s.largest, used)
		r.Topics, s.served, s.together = append(r.Topics, t), s.served+used, max(s.together, len(t.Partitions))
	}
	return response
}
