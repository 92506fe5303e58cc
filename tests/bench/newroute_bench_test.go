package bench

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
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
			return fields{"paths": []string{fmt.Sprint("/r", i, "/*")}, "use": []fields{fixture.With("key-auth", fields{})}}
		},
	} {
		b.Run(name, func(b *testing.B) {
			g := fixture.Start(b, "")
			route := func(i int) fields {
				f := shape(i)
				f["name"], f["service"] = fmt.Sprint("r", i), fmt.Sprint("s", i%services)
				return f
			}

			var all []fixture.Operation
			for i := range services {
				service := fields{"name": fmt.Sprint("s", i), "urls": []string{"http://up.test"}}
				all = append(all, fixture.Operation{Kind: "service", Put: service})
			}

			for i := range routes {
				all = append(all, fixture.Operation{Kind: "route", Put: route(i)})
			}
			data, _ := json.Marshal(fields{"operations": all})
			g.Apply(string(data))
			before := processSeconds(g)
			for i := routes; b.Loop(); i++ {
				g.Put("route", fmt.Sprint("r", i), route(i))
			}

			b.ReportMetric(1000*(processSeconds(g)-before)/float64(b.N), "cpu-ms/op")
		})
	}
}

// processSeconds returns the processor time that Caddy has used.
func processSeconds(g *fixture.Gateway) (seconds float64) {
	_, value, _ := strings.Cut(g.Do(harness.Request{URL: g.Admin + "/metrics"}).Body, "\nprocess_cpu_seconds_total ")
	if _, err := fmt.Sscan(value, &seconds); err != nil {
		g.T.Fatal(err)
	}
	return seconds
}
