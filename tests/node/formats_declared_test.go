package node

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Values from testdata/formats/declared.yaml.
const (
	storedPayerKey  = "fixture-key-of-the-payer"
	storedKeysToken = "fixture-token-that-manages-only-keys"
)

// checkDeclared checks that what declared.yaml lists takes effect. The options that need a server at a stored address
// are only compared with answers.json.
func (s *stored) checkDeclared() {
	s.checkContains(s.get("/standard", 200), `{"missing":null}`)
	// Without servesRefused, the guard's 401 would stay. The module's 200 is withheld, because its step is not public.
	s.get("/page", 403)

	s.get("/shared", 200, "Authorization", s.bearer("guest"))
	s.checkContains(s.get("/shared", 200, "Authorization", s.bearer("admin")), "; hit")

	s.get("/dgate/api/v1/consumer/default/payer", 200, "Authorization", "Bearer "+storedKeysToken)
	s.get("/dgate/api/v1/route/default/hello", 403, "Authorization", "Bearer "+storedKeysToken)
}

// sendPricedRequest sends the request that checkCost expects.
func (s *stored) sendPricedRequest() {
	got, err := harness.Do(s.t.Context(), harness.Request{
		Method: http.MethodPost,
		URL:    s.Site + "/priced/chat/completions",
		Header: http.Header{"X-Api-Key": {storedPayerKey}, "Content-Type": {"application/json"}},
		Body:   strings.NewReader(`{"model": "large"}`),
	})
	s.must(err)
	s.checkContains(got.Body, `"usage"`)
}

// checkCost checks the money that a consumer has spent: for 70 input tokens, 30 cached ones and 11 of output.
func (s *stored) checkCost() {
	type row struct {
		Name, Count string
		Used        int
	}
	var rows []row
	s.getAdminData("/api/v1/consumer/default/payer/usage", &rows)

	want := row{Name: "spend", Count: "cost", Used: 183_000}
	if !slices.Contains(rows, want) {
		s.t.Errorf("got the usage %+v, want %+v in it", rows, want)
	}
}

// unattendedAdmin returns the address of a proxy for the admin API. A canary that apply starts through it has the
// fields of one from deploy, but keeps running when the command has ended.
func (s *stored) unattendedAdmin() string {
	admin, err := url.Parse(s.Admin)
	s.must(err)

	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(admin)
		r.Out.Header.Set("X-DGate-Unattended", "true")
		if r.In.URL.Query().Has("canary") {
			r.Out.URL.RawQuery += "&expect=route/default/canary:401&await=" + storedAwaitedChange

			// The parameter hold is left out, because it would abort the fixture's canary within a day.
			r.Out.URL.RawQuery += "&tokenHash=" + candidate.HashToken(storedCanaryToken)
		}
	}})
	s.t.Cleanup(proxy.Close)
	return proxy.URL
}

// checkCanaryUnattended checks that the stored canary is judged as that of a deployment.
func (s *stored) checkCanaryUnattended() {
	var got candidate.Report
	s.getAdminData("/candidate", &got)
	s.checkEqual("whether the canary is unattended", true, got.Unattended)
}
