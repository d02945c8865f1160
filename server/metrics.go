package server

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// metrics answers /metrics. Each broker has a registry of its own, since many may run in one
// process. The layers below keep plain numbers, which are read when somebody asks.
func (b *Broker) metrics() http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		counter("storage_corruptions_total", "Times that a file of a replica was found damaged.",
			func() int64 { return b.host.Healing().Found }),
		counter("storage_damaged_bytes_total", "Bytes of batches that were found damaged.",
			func() int64 { return b.host.Healing().DamagedBytes }),
		counter("storage_heal_fetched_bytes_total", "Bytes fetched from other replicas in the place of damaged ones.",
			func() int64 { return b.host.Healing().FetchedBytes }),
		gauge("storage_unhealed_ranges", "Ranges of batches that are damaged now; a replica with other damage counts as one.",
			func() int64 { return b.host.Healing().UnhealedRanges }),
		counter("storage_replaced_replicas_total", "Replicas that could not be healed in place, and are copied anew.",
			func() int64 { return b.host.Healing().Replaced }),
		counter("storage_scrubbed_bytes_total", "Bytes that were read only to check them.",
			func() int64 { return b.host.Healing().ScrubbedBytes }),
		counter("storage_torn_tails_total", "Logs whose unfinished last write was cut when they were opened.", b.host.TornTails),
		gauge("storage_disk_free_bytes", "What is free on the data volume, the reserve included.", func() int64 { return b.host.DiskSpace().Free }),
		gauge("storage_disk_total_bytes", "The size of the data volume.", func() int64 { return b.host.DiskSpace().Total }),
		gauge("storage_disk_reserve_bytes", "What records leave free on the data volume.", func() int64 { return b.host.DiskSpace().Reserve }),
	)
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
}

// counter is a number that only rises while the broker runs.
func counter(name, help string, read func() int64) prometheus.Collector {
	return prometheus.NewCounterFunc(prometheus.CounterOpts{Namespace: "millrace", Name: name, Help: help}, func() float64 { return float64(read()) })
}

// gauge is a number that rises and falls.
func gauge(name, help string, read func() int64) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Namespace: "millrace", Name: name, Help: help}, func() float64 { return float64(read()) })
}
