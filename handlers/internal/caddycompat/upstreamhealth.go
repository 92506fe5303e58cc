package caddycompat

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	healthName = "caddy_reverse_proxy_upstreams_healthy"
	healthHelp = "Health status of reverse proxy upstreams."
)

// upstreamHealth maintains Caddy's metric of healthy upstreams. Caddy resets it whenever a reverse proxy is
// provisioned, which leaves a gap until the others report again. Services change too often for that.
type upstreamHealth struct {
	gauge    *prometheus.GaugeVec // nil until findGauge succeeds
	registry *prometheus.Registry // contains only the gauge
}

// findGauge looks up the gauge in Caddy's registry.
func (u *upstreamHealth) findGauge(registry *prometheus.Registry) {
	if u.gauge != nil {
		return
	}

	// A registry has no lookup, but the error for a duplicate registration contains the existing collector.
	probe := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: healthName, Help: healthHelp}, []string{"upstream"})
	err := registry.Register(probe)
	if registered, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
		u.gauge, _ = registered.ExistingCollector.(*prometheus.GaugeVec)
	} else if err == nil {
		registry.Unregister(probe)
	}

	if u.gauge != nil {
		u.registry = prometheus.NewRegistry()
		u.registry.MustRegister(u.gauge)
	}
}

// currentValues returns the current values by upstream.
func (u *upstreamHealth) currentValues() map[string]float64 {
	values := map[string]float64{}
	if u.gauge == nil {
		return values
	}

	families, _ := u.registry.Gather() // a single gauge cannot be inconsistent
	for _, family := range families {
		for _, m := range family.GetMetric() {
			// The only label is the upstream's address.
			values[m.GetLabel()[0].GetValue()] = m.GetGauge().GetValue()
		}
	}
	return values
}

// restore puts back the values from before a reverse proxy was provisioned.
func (u *upstreamHealth) restore(values map[string]float64) {
	for upstream, value := range values {
		u.gauge.WithLabelValues(upstream).Set(value)
	}
}

// SaveHealth returns a function that restores the upstream health metric, which [Provision] resets.
func SaveHealth() (restore func()) {
	provisioningMu.Lock()
	defer provisioningMu.Unlock()
	before := healthMetric.currentValues()

	return func() {
		provisioningMu.Lock()
		defer provisioningMu.Unlock()
		healthMetric.restore(before)
	}
}

// HealthCollector adds addresses to Caddy's metric of healthy upstreams, unless a reverse proxy reports them. The
// function returns whether each address is healthy.
type HealthCollector func() map[string]bool

// Describe implements [prometheus.Collector]. Only a collector that describes nothing can share the name of another's
// metric.
func (HealthCollector) Describe(chan<- *prometheus.Desc) {}

// Collect implements [prometheus.Collector]. It skips the addresses that Caddy's own gauge has, which would be
// duplicates.
func (c HealthCollector) Collect(out chan<- prometheus.Metric) {
	healthByAddress := c()
	if len(healthByAddress) == 0 {
		return
	}

	provisioningMu.Lock()
	reportedByCaddy := healthMetric.currentValues()
	hasGauge := healthMetric.gauge != nil
	provisioningMu.Unlock()
	if !hasGauge {
		return
	}

	desc := prometheus.NewDesc(healthName, healthHelp, []string{"upstream"}, nil)
	for address, healthy := range healthByAddress {
		if _, taken := reportedByCaddy[address]; taken {
			continue
		}
		value := 0.0
		if healthy {
			value = 1
		}
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, address)
	}
}
