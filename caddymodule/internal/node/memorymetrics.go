package node

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// memoryMetrics reports the memory signal.
type memoryMetrics struct {
	used, limit, shortTime *prometheus.Desc
}

func newMemoryMetrics(d *descList) memoryMetrics {
	return memoryMetrics{
		used:  d.add("memory_used_bytes", "Live heap as of the last garbage collection, plus stacks and sockets."),
		limit: d.add("memory_limit_bytes", "Part of the node's memory that the heap, stacks and sockets may use."),
		// Scrapes of a gauge would miss shortages that come in waves.
		shortTime: d.add("memory_short_seconds_total", "Time during which the node was short of memory."),
	}
}

// collect sends nothing while the signal is off.
func (m *memoryMetrics) collect(out chan<- prometheus.Metric, r memory.Reading, shortTime time.Duration) {
	if r.Limit == 0 {
		return
	}

	out <- gauge(m.used, float64(r.Used))
	out <- gauge(m.limit, float64(r.Limit))
	out <- prometheus.MustNewConstMetric(m.shortTime, prometheus.CounterValue, shortTime.Seconds())
}
