package fetch

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/segment"
	"github.com/millrace/millrace/server/internal/api/apitest"
)

const watchedPartitions = 3

// watchedSession is a session with all partitions of the topic t.
type watchedSession struct {
	*testNode
	t         *testing.T
	id, epoch int32
}

// inWatchedSession runs a test after a session's first incremental fetch.
func inWatchedSession(t *testing.T, test func(*testing.T, *watchedSession)) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipedNode(t, 1024, nil)
		n.Topic(t, "t", watchedPartitions, nil)
		s := openWatchedSession(t, n)
		s.wantWatched(0, 1, 2)
		test(t, s)
	})
}

func openWatchedSession(t *testing.T, n *testNode) *watchedSession {
	first := apitest.FetchAll("t", watchedPartitions)
	first.SessionEpoch = fetchInitial
	s := &watchedSession{testNode: n, t: t, id: n.Call(t, first).(*kmsg.FetchResponse).SessionID}
	s.Call(t, s.next(0))
	return s
}

// next returns the session's next request.
func (s *watchedSession) next(wait time.Duration) *kmsg.FetchRequest {
	s.epoch++
	request := apitest.FetchRequest(12, nil)
	request.SessionID = s.id
	request.SessionEpoch = s.epoch
	request.MaxWaitMillis = int32(wait.Milliseconds())
	return request
}

// wantWatched checks which partitions' logs have a subscriber.
func (s *watchedSession) wantWatched(want ...int32) {
	s.t.Helper()
	synctest.Wait()
	var got []int32
	for number := range int32(watchedPartitions) {
		if s.Cluster.Replica("t", number).Records.Watched() {
			got = append(got, number)
		}
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("the partitions %v are subscribed to, want %v", got, want)
	}
}

// wantWoken appends to a partition, and checks that each connection gets the record at once.
func (s *watchedSession) wantWoken(number int32, waiting ...*apitest.Client) {
	s.t.Helper()
	synctest.Wait()
	began := time.Now()
	s.Cluster.Replica("t", number).Fill(apitest.Batch(1))
	for _, c := range waiting {
		_, body := c.Receive(s.t)
		topics := apitest.DecodeResponse(s.t, apitest.FetchRequest(12, nil), body).(*kmsg.FetchResponse).Topics
		if len(topics) != 1 || len(topics[0].Partitions[0].RecordBatches) == 0 || time.Since(began) > 0 {
			s.t.Errorf("after %v: %+v, want the record at once", time.Since(began), topics)
		}
	}
}

func TestSessionSubscribesOnce(t *testing.T) {
	inWatchedSession(t, func(t *testing.T, s *watchedSession) {
		s.Cluster.Replica("t", 1).Records.OnSubscribe = func() { t.Error("a second subscription") }
		c := s.Dial()
		c.Send(t, s.next(time.Minute))
		apitest.Elapse(2 * watcherIdle) // a fetch that waits keeps its watcher
		s.wantWoken(1, c)
	})
}

func TestAbandonedSessionUnsubscribes(t *testing.T) {
	inWatchedSession(t, func(t *testing.T, s *watchedSession) {
		for range 2 {
			apitest.Elapse(watcherIdle)
			s.wantWatched()
			s.Call(t, s.next(0))
			s.wantWatched(0, 1, 2)
		}
	})
}

func TestEndedSessionUnsubscribes(t *testing.T) {
	for _, whileWaiting := range []bool{false, true} {
		inWatchedSession(t, func(t *testing.T, s *watchedSession) {
			c := s.Dial()
			if whileWaiting {
				c.Send(t, s.next(time.Second))
				synctest.Wait()
			}

			last := s.next(0)
			last.SessionEpoch = fetchFinal
			s.Call(t, last)
			if whileWaiting {
				c.Receive(t)
			}
			s.wantWatched()
		})
	}
}

// forget removes partitions from the session.
func (s *watchedSession) forget(numbers ...int32) {
	request := s.next(0)
	request.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "t", Partitions: numbers}}
	s.Call(s.t, request)
}

func TestForgottenPartitionIsUnsubscribed(t *testing.T) {
	inWatchedSession(t, func(t *testing.T, s *watchedSession) {
		s.forget(0)
		s.wantWatched(1, 2)
	})
}

func TestPartitionInAnothersSlotIsSubscribed(t *testing.T) {
	inWatchedSession(t, func(t *testing.T, s *watchedSession) {
		s.forget(0, 1) // partition 2 moves to the slot of 0, which has the same offsets
		s.wantWatched(2)

		c, request := s.Dial(), s.next(time.Minute)
		request.Topics = append(request.Topics, *apitest.FetchTopic("t", segment.TopicID{}, 0))
		c.Send(t, request)
		s.wantWatched(0, 2)
		s.wantWoken(2, c)
	})
}

func TestConcurrentFetchesOfASessionAreAllWoken(t *testing.T) {
	inWatchedSession(t, func(t *testing.T, s *watchedSession) {
		first, second := s.Dial(), s.Dial()
		first.Send(t, s.next(time.Minute))
		synctest.Wait()
		second.Send(t, s.next(time.Minute))
		s.wantWoken(1, first, second)

		apitest.Elapse(watcherIdle)
		s.wantWatched()
	})
}

func TestKeptWatchersMakeRoomForFetches(t *testing.T) {
	inWatchedSession(t, func(t *testing.T, s *watchedSession) {
		cache := s.handler.sessions
		cache.mu.Lock()
		cache.lent = cache.maxPartitions - watchedPartitions
		cache.mu.Unlock()

		openWatchedSession(t, s.testNode)
		synctest.Wait()
		cache.mu.Lock()
		defer cache.mu.Unlock()
		if cache.watched != watchedPartitions {
			t.Errorf("sessions watch %d partitions, want only the %d that fit", cache.watched, watchedPartitions)
		}
	})
}
