package server

import (
	"runtime"

	"github.com/millrace/millrace/server/internal/configs"
)

// The layers below keep plain numbers, which are read when somebody asks. Metrics named cluster_
// are the whole cluster as this broker sees it; all others are this broker's share, and add up.

// listenerLabel names the one listener for clients that there is.
const listenerLabel = "plaintext"

func (b *Broker) connectionMetrics(s *sample) {
	stats := b.listener.Stats()
	s.gauge("kafka_connections", "Open connections of clients.", int64(b.listener.Connections()), "listener", listenerLabel)
	s.counter("kafka_connections_refused_total", "Connections closed at once because there were too many; the log names the limit.", stats.Rejected, "listener", listenerLabel)
	s.gauge("kafka_request_memory_bytes", "What requests and answers hold of the broker's budget for them.", b.node.memory.InUse())
	s.counter("kafka_received_bytes_total", "Bytes of requests that have arrived whole.", stats.ReceivedBytes, "listener", listenerLabel)
	s.counter("kafka_sent_bytes_total", "Bytes of answers that were sent whole.", stats.SentBytes, "listener", listenerLabel)
}

func (b *Broker) clusterMetrics(s *sample) {
	n := b.node
	view, own := n.cluster.View(), n.cluster.Node()
	var up, partitions, offline, led, underReplicated, underMin int64
	for broker := range view.Brokers() {
		up += oneIf(n.alive(broker.Node))
	}
	for t := range view.Topics() {
		for i, p := range t.Partitions {
			partitions++
			switch leader, known := n.cluster.Leader(t.ID, int32(i)); {
			case !known:
				offline++
			case leader.Node == own:
				led++
				underReplicated += oneIf(len(leader.InSync) < p.Needed())
				underMin += oneIf(len(leader.InSync) < configs.EffectiveMinInSync(n.live.Topic(t).MinInSync, p.Needed()))
			}
		}
	}
	const brokers = "Registered brokers, by whether this one reaches them."
	s.gauge("build_info", "Always 1; the labels say what runs.", 1, "version", b.config.Version, "goversion", runtime.Version())
	s.gauge("cluster_brokers", brokers, up, "state", "up")
	s.gauge("cluster_brokers", brokers, int64(view.BrokerCount())-up, "state", "down")
	s.gauge("cluster_controller", "1 if this broker leads the metadata group.", oneIf(controllerID(n) == int32(own)))
	s.gauge("cluster_topics", "Topics of the cluster, internal ones included.", int64(view.TopicCount()))
	s.gauge("cluster_partitions", "Partitions of the cluster.", partitions)
	s.gauge("cluster_offline_partitions", "Partitions of the cluster of which this broker knows no leader.", offline)
	s.gauge("partition_leaders", "Partitions that this broker leads.", led)
	s.gauge("under_replicated_partitions", "Partitions led here of which not all replicas are in sync.", underReplicated)
	s.gauge("under_min_isr_partitions", "Partitions led here with fewer replicas in sync than min.insync.replicas.", underMin)
}

// replicaMetrics has series for the topics of which a replica is here, the first by name if they
// are too many.
func (b *Broker) replicaMetrics(s *sample) {
	const seriesOfTopic = 4
	held, room := b.host.Holdings(), b.node.settings.Number(maxNamesKey)
	s.gauge("replication_max_lag_records", "The most records that a follower lacks of a partition led here; an estimate beyond 512 batches.", held.MaxLag)
	for t := range b.node.cluster.View().Topics() {
		size, here := held.Bytes[t.ID]
		if !here {
			continue
		}
		if room--; room < 0 {
			s.dropped += seriesOfTopic
			continue
		}
		m := &topicMeter{}
		if used, ok := b.meters.topics.Load(t.ID); ok {
			m = used.(*topicMeter)
		}
		s.gauge("topic_size_bytes", "Size of the logs of a topic's replicas on this broker, as stored.", size, "topic", t.Name)
		s.counter("topic_records_produced_total", "Records that this broker has acknowledged, or taken with acks=0; duplicates do not count.", m.records.Load(), "topic", t.Name)
		s.counter("topic_produced_bytes_total", "Bytes of the batches of produced records, as their producers sent them.", m.produced.Load(), "topic", t.Name)
		s.counter("topic_fetched_bytes_total", "Bytes of batches in answers to consumers.", m.fetched.Load(), "topic", t.Name)
	}
}

func (b *Broker) damageMetrics(s *sample) {
	h := b.host.Healing()
	s.counter("storage_corruptions_total", "Times that a file of a replica was found damaged.", h.Found)
	s.counter("storage_damaged_bytes_total", "Bytes of batches that were found damaged.", h.DamagedBytes)
	s.counter("storage_heal_fetched_bytes_total", "Bytes fetched from other replicas in the place of damaged ones.", h.FetchedBytes)
	s.gauge("storage_unhealed_ranges", "Ranges of batches that are damaged now; a replica with other damage counts as one.", h.UnhealedRanges)
	s.counter("storage_replaced_replicas_total", "Replicas that could not be healed in place, and are copied anew.", h.Replaced)
	s.counter("storage_scrubbed_bytes_total", "Bytes that were read only to check them.", h.ScrubbedBytes)
	s.counter("storage_torn_tails_total", "Logs whose unfinished last write was cut when they were opened.", b.host.TornTails())
}

// diskMetrics hangs when the volume does.
func (b *Broker) diskMetrics(s *sample) {
	d := b.host.DiskSpace()
	if d.Total < 0 { // it cannot be measured, which must not look like a full one
		return
	}
	s.gauge("storage_disk_free_bytes", "What is free on the data volume, the reserve included.", d.Free)
	s.gauge("storage_disk_total_bytes", "The size of the data volume.", d.Total)
	s.gauge("storage_disk_reserve_bytes", "What records leave free on the data volume.", d.Reserve)
}
