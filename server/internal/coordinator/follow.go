package coordinator

import (
	"github.com/millrace/millrace/replication"
	"github.com/millrace/millrace/segment"
)

// Leader is told which partitions this broker leads. It is a Runtime, or a type that wraps one.
type Leader interface {
	Lead(partition int32, term segment.Term)
	Resign(partition int32)
}

// Follow tells l which partitions of the topic this broker is the ready leader of, until stop is
// closed. The caller signals changed whenever leadership or the metadata may have changed.
func (s *TopicStore) Follow(l Leader, changed, stop <-chan struct{}) {
	led := map[int32]segment.Term{}
	for {
		s.reconcile(l, led)
		select {
		case <-changed:
		case <-stop:
			return
		}
	}
}

// reconcile tells l where the replicas' roles differ from led, and updates led.
func (s *TopicStore) reconcile(l Leader, led map[int32]segment.Term) {
	t, ok := s.cluster.View().TopicNamed(s.topic)
	if !ok {
		return
	}
	for partition := range int32(len(t.Partitions)) {
		var now replication.Leadership
		if r, ok := s.cluster.Replica(t.ID, partition); ok {
			now = r.Leadership()
		}
		term, leads := led[partition]
		switch {
		case now.Ready && (!leads || term != now.Term):
			led[partition] = now.Term
			l.Lead(partition, now.Term)
		case !now.Ready && leads:
			delete(led, partition)
			l.Resign(partition)
		}
	}
}
