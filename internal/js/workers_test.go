package js

import (
	"strings"
	"testing"
)

func TestWarningsAboutWorkers(t *testing.T) {
	e := newTestEngine()
	for code, want := range map[string]string{
		`ctx.passThroughOnException()`:                   "passThroughOnException does nothing",
		`request.cf?.country`:                            "request.cf is undefined",
		`ctx.req.raw.cf`:                                 "request.cf is undefined",
		`({ cf: { cacheTtl: 5 } })`:                      "option cf of fetch is ignored",
		`({ fetch() { setTimeout(ctx, 5) } })`:           "sets a timer",
		`({ fetch() { ctx.id = setTimeout(ctx, 5) } })`:  "",
		`response.webSocket`:                             "response.webSocket is undefined",
		`({ headers: { "content-encoding": "br" } })`:    "br does not compress",
		`response.headers.set("Content-Encoding", "br")`: "br does not compress",
		`[ctx.cf, { "Content-Encoding": "gzip" }]`:       "",
	} {
		got := strings.Join(warningsOf(e, ts("export const requestHandler = (request, response, ctx) =>\n"+code)), "\n")
		if (got == "") != (want == "") || want != "" && !(strings.HasPrefix(got, "main.ts:2:") && strings.Contains(got, want)) {
			t.Errorf("%s: got %q, want %q in line 2", code, got, want)
		}
	}
}
