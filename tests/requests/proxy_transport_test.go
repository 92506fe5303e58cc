package requests

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/web/http1/http1test"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Clients and upstreams see no difference between a reverse proxy with the transport dgate and one with http. Both try
// again: a kept connection may just have ended.
func TestDGateTransportIsLikeHTTPTransport(t *testing.T) {
	t.Parallel()
	up := rawUpstream{got: map[string][]string{}}
	dial := listen(t, up.serve)
	site := ""

	for _, transport := range []string{
		"http {\n\t\t\t\tcompression off\n\t\t\t}", "dgate {\n\t\t\t\tdial_timeout 5s\n\t\t\t}",
	} {
		name, _, _ := strings.Cut(transport, " ")
		site += fmt.Sprintf(
			"\thandle_path /%s/* {\n\t\treverse_proxy %s {\n\t\t\tlb_retries 3\n\t\t\tlb_retry_match method GET HEAD\n\t\t\ttransport %s\n\t\t}\n\t}\n",
			name,
			dial,
			transport,
		)
	}

	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "\tdgate\n}", site+"\tdgate\n}"))
	// Uploads are not retried, so they go first: some of the responses below break their connections.
	for _, request := range []string{http1test.Requests["POST"], largePost} {
		see := func(transport string) string {
			response := rawRoundTrip(t, g, strings.Replace(request, "/", "/"+transport+"/?answer=a+length", 1))
			return response + "\n" + strings.Join(up.take("/?answer=a+length"), "\n")
		}
		want := see("http")
		if diff := cmp.Diff(want, see("dgate")); diff != "" || !strings.Contains(want, "hello") {
			t.Errorf("transport http (-), dgate (+):\n%s", diff)
		}
	}

	for name := range http1test.Answers {
		for _, method := range []string{http.MethodGet, http.MethodHead} {
			t.Run(name+"/"+method, func(t *testing.T) {
				t.Parallel()
				query := "?" + url.Values{"answer": {name}, "method": {method}}.Encode()
				_, rest, _ := strings.Cut(http1test.Requests[method], " HTTP/1.1")
				see := func(transport string) string {
					answer := rawRoundTrip(t, g, method+" /"+transport+"/"+query+" HTTP/1.1"+rest)
					got := slices.Compact(up.take("/" + query))
					return answer + "\n" + strings.Join(got, "\n")
				}
				if diff := cmp.Diff(see("http"), see("dgate")); diff != "" {
					t.Errorf("transport http (-), dgate (+):\n%s", diff)
				}
			})
		}
	}
}
