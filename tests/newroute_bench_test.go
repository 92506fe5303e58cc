package tests

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// BenchmarkNewRoute adds a route to a namespace with 5,000, and reports the processor time of Caddy.
func BenchmarkNewRoute(b *testing.B) {
	const routes, services = 5000, 500
	for name, shape := range map[string]func(i int) fields{
		"hosts": func(i int) fields {
			return fields{"hosts": []string{fmt.Sprint("h", i, ".test")}, "paths": []string{"/*"}}
		},
		"guarded paths": func(i int) fields {
			return fields{"paths": []string{fmt.Sprint("/r", i, "/*")}, "use": []fields{with("key-auth", fields{})}}
		},
	} {
		b.Run(name, func(b *testing.B) {
			g := startGateway(b, "")
			route := func(i int) fields {
				f := shape(i)
				f["name"], f["service"] = fmt.Sprint("r", i), fmt.Sprint("s", i%services)
				return f
			}
			var all []operation
			for i := range services {
				service := fields{"name": fmt.Sprint("s", i), "urls": []string{"http://up.test"}}
				all = append(all, operation{Kind: "service", Put: service})
			}
			for i := range routes {
				all = append(all, operation{Kind: "route", Put: route(i)})
			}
			data, _ := json.Marshal(fields{"operations": all})
			g.apply(string(data))
			before := g.processSeconds()
			for i := routes; b.Loop(); i++ {
				g.put("route", fmt.Sprint("r", i), route(i))
			}
			b.ReportMetric(1000*(g.processSeconds()-before)/float64(b.N), "cpu-ms/op")
		})
	}
}

// processSeconds returns the processor time that Caddy has used.
func (g *gateway) processSeconds() (seconds float64) {
	_, value, _ := strings.Cut(g.do(harness.Request{URL: g.Admin + "/metrics"}).Body, "\nprocess_cpu_seconds_total ")
	if _, err := fmt.Sscan(value, &seconds); err != nil {
		g.t.Fatal(err)
	}
	return seconds
}
