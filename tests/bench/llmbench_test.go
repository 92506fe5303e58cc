package bench

import (
	"bufio"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// startStreams starts a gateway whose route has key-auth and, if metered, a budget and llm.
func startStreams(b *testing.B, metered bool) *fixture.LLMGateway {
	g := fixture.StartLLM(b)
	if metered {
		g.Put("route", "llm", fixture.LLMRoute(fixture.Budget(1e10), fixture.With("llm", fields{})))
	} else {
		g.Put("route", "llm", fixture.LLMRoute())
	}
	return g
}

// BenchmarkLLMStream reports the gateway's processor time for a stream of 1,000 events, with and without llm. Each
// iteration is a round of both, and the results are medians. Run it with -benchtime 5x.
func BenchmarkLLMStream(b *testing.B) {
	const streams = 300
	for name, path := range map[string]string{
		"chat": fixture.ChatPath, "responses": "/v1/responses", "messages": "/v1/messages",
	} {
		b.Run(name, func(b *testing.B) {
			var plain, metered, ratios []float64
			without, with := startStreams(b, false), startStreams(b, true)
			measure := func(g *fixture.LLMGateway) float64 {
				before := processCPU(b, g.PID())
				for range streams {
					res := g.Open(g.Call(path, "m", true, "words=1000"))
					if _, err := io.Copy(io.Discard, res.Body); err != nil {
						b.Fatalf("reading the stream of %s: %v", path, err)
					}
					if err := res.Body.Close(); err != nil {
						b.Fatalf("closing the stream of %s: %v", path, err)
					}
				}
				return float64((processCPU(b, g.PID()) - before).Microseconds()) / streams
			}

			for b.Loop() {
				p, m := measure(without), measure(with)
				plain, metered, ratios = append(plain, p), append(metered, m), append(ratios, m/p)
			}
			for unit, values := range map[string][]float64{"plain-µs": plain, "llm-µs": metered, "ratio": ratios} {
				slices.Sort(values)
				b.ReportMetric(values[len(values)/2], unit)
			}
		})
	}
}

// BenchmarkLLMOpenStreams reports the gateway's peak memory with 1,000 open streams, for two sizes of the prompt.
func BenchmarkLLMOpenStreams(b *testing.B) {
	for name, words := range map[string]int{"2KB": 400, "200KB": 40_000} {
		body := `{"model":"m","stream":true,"messages":[{"role":"user","content":"` + strings.Repeat("word ", words) +
			`"}]}`
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				b.ReportMetric(peakWithStreams(b, startStreams(b, false), body), "plain-MiB")
				b.ReportMetric(peakWithStreams(b, startStreams(b, true), body), "llm-MiB")
			}
		})
	}
}

func peakWithStreams(b *testing.B, g *fixture.LLMGateway, body string) float64 {
	for range 1000 {
		call := g.Call(fixture.ChatPath, "m", true, "hang")
		call.Body = strings.NewReader(body)
		res := g.Open(call)
		b.Cleanup(func() { _ = res.Body.Close() })
		if _, err := bufio.NewReader(res.Body).ReadString('\n'); err != nil {
			b.Fatal(err)
		}
	}
	return g.PeakMiB()
}
