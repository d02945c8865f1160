package differential

import (
	"math"
	"reflect"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// IDs pairs the ids that Kafka invented with those that Millrace invented for the same things.
// The zero value knows none.
type IDs struct {
	toMillrace, toKafka map[id]any
	// epochs holds, by partition, how far Millrace's leader epoch is ahead of Kafka's.
	epochs map[place]int32
}

type id struct {
	kind  string
	value any
}

// place is the partition that a field belongs to. The topic is its name, or Kafka's id of it.
type place struct {
	topic     any
	partition int32
}

// enter returns the place of the fields of a struct that is in Kafka's terms.
func (p place) enter(v reflect.Value) place {
	if f := v.FieldByName("TopicID"); f.IsValid() && !f.IsZero() {
		p.topic = f.Interface()
	} else if f := reflect.Indirect(v.FieldByName("Topic")); f.IsValid() {
		p.topic = f.Interface()
	}
	if f := v.FieldByName("Partition"); f.IsValid() {
		p.partition = int32(f.Int())
	}
	return p
}

// idKind names the kind of id that a field holds, or is empty.
func idKind(field string, v reflect.Value) string {
	switch field {
	case "TopicID", "MemberID", "ProducerID", "SessionID", "ClusterID", "Port":
		return field
	case "LeaderID":
		if v.Kind() == reflect.String { // of a group; that of a partition is a broker
			return "MemberID"
		}
	}
	return ""
}

// isEpoch reports whether a field holds a leader epoch that the broker interprets. The one in a
// committed offset is only stored.
func isEpoch(api kmsg.Key, field string) bool {
	return slices.Contains([]string{"LeaderEpoch", "CurrentLeaderEpoch", "LastFetchedEpoch"}, field) &&
		api != kmsg.OffsetCommit && api != kmsg.OffsetFetch && api != kmsg.TxnOffsetCommit
}

// isNoID reports whether a value stands for the absence of an id.
func isNoID(kind string, v reflect.Value) bool {
	if v.CanInt() && v.Int() < 0 {
		return true
	}
	return v.IsZero() && kind != "ProducerID"
}

// Pair records that two ids, as they appear in fields of that name, mean the same.
func (m *IDs) Pair(field string, kafka, millrace any) {
	if m.toMillrace == nil {
		m.toMillrace, m.toKafka = map[id]any{}, map[id]any{}
	}
	m.toMillrace[id{field, kafka}], m.toKafka[id{field, millrace}] = millrace, kafka
}

// PairEpochs records a partition's current leader epochs. The topic id is Kafka's.
func (m *IDs) PairEpochs(topic string, topicID [16]byte, partition, kafka, millrace int32) {
	if m.epochs == nil {
		m.epochs = map[place]int32{}
	}
	m.epochs[place{topic, partition}] = millrace - kafka
	m.epochs[place{topicID, partition}] = millrace - kafka
}

// same reports whether two ids mean the same. It pairs two that are both new.
func (m *IDs) same(kind string, kafka, millrace reflect.Value) bool {
	if isNoID(kind, kafka) || isNoID(kind, millrace) {
		return kafka.Equal(millrace)
	}
	if paired, ok := m.toMillrace[id{kind, kafka.Interface()}]; ok {
		return paired == millrace.Interface()
	}
	if _, taken := m.toKafka[id{kind, millrace.Interface()}]; taken {
		return false
	}
	m.Pair(kind, kafka.Interface(), millrace.Interface())
	return true
}

// millraceID returns Millrace's id for one of Kafka's. An id that the test made up is paired with
// itself, so that a broker that echoes it is told from one that invents another.
func (m *IDs) millraceID(kind string, kafka reflect.Value) reflect.Value {
	if isNoID(kind, kafka) {
		return kafka
	}
	if paired, ok := m.toMillrace[id{kind, kafka.Interface()}]; ok {
		return reflect.ValueOf(paired)
	}
	m.Pair(kind, kafka.Interface(), kafka.Interface())
	return kafka
}

// millraceEpoch returns Millrace's leader epoch for one of Kafka's.
func (m *IDs) millraceEpoch(at place, kafka int64) int64 {
	if kafka < 0 {
		return kafka
	}
	return min(kafka+int64(m.epochs[at]), math.MaxInt32)
}

// Translate returns a copy of a request for Kafka that has Millrace's ids.
func (m *IDs) Translate(req kmsg.Request) kmsg.Request {
	return m.translate(kmsg.Key(req.Key()), "", place{}, reflect.ValueOf(req)).Interface().(kmsg.Request)
}

func (m *IDs) translate(api kmsg.Key, field string, at place, v reflect.Value) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	switch kind := idKind(field, v); {
	case v.Kind() == reflect.Pointer:
		if !v.IsNil() {
			out.Set(reflect.New(v.Type().Elem()))
			out.Elem().Set(m.translate(api, field, at, v.Elem()))
		}
	case kind != "":
		out.Set(m.millraceID(kind, v))
	case isEpoch(api, field):
		out.SetInt(m.millraceEpoch(at, v.Int()))
	case field == "ProducerIDFilters" && v.Len() > 0:
		out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		for i := range v.Len() {
			out.Index(i).Set(m.millraceID("ProducerID", v.Index(i)))
		}
	case api == kmsg.Produce && field == "Records":
		out.SetBytes(replaceProducer(v.Bytes(), func(kafka int64) int64 {
			return m.millraceID("ProducerID", reflect.ValueOf(kafka)).Int()
		}))
	case v.Kind() == reflect.Struct:
		at = at.enter(v)
		for f, value := range v.Fields() {
			if f.IsExported() {
				out.FieldByIndex(f.Index).Set(m.translate(api, f.Name, at, value))
			}
		}
	case v.Kind() == reflect.Slice && v.Len() > 0 && v.Type().Elem().Kind() == reflect.Struct:
		out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		for i := range v.Len() {
			out.Index(i).Set(m.translate(api, "", at, v.Index(i)))
		}
	}
	return out
}
