package handlers

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers/internal/cache"
	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func stepOf(text string) resource.Step {
	name, data, _ := strings.Cut(text, " ")
	return resource.Step{Policy: name, Options: json.RawMessage(data)}
}

// A converted form means the same as the plain one.
func TestOptionConversions(t *testing.T) {
	for text, plain := range map[string]string{
		`rate-limit {"limit":"100","window":"1\u00a0day","plans":{"a":5.0}}`: `{"limit":100,"window":"24h","plans":{"a":5}}`,
		`cache {"ttl":"1 Hour, 30 mins","stale":"2w"}`:                       `{"ttl":5400000000000,"stale":"14d"}`,
		`cors {"credentials":"yes"}`:                                         `{"credentials":true}`,
		`jwt {"audience":12345678901234567890}`:                              `{"audience":"12345678901234567890"}`,
		`key-auth {"tags":[1.10,true]}`:                                      `{"tags":["1.10","true"]}`,
		`oidc {"client_id":7,"params":{"max_age":0}}`:                        `{"client_id":"7","params":{"max_age":"0"}}`,
	} {
		spec, _ := policy.Lookup(stepOf(text).Policy)
		got, _, err := spec.Decode(nil, stepOf(text).Options)
		if err != nil {
			t.Errorf("decoding %s: %v", text, err)
			continue
		}

		want, _, _ := spec.Decode(nil, []byte(plain))
		gotJSON, _ := json.Marshal(got)
		wantJSON, _ := json.Marshal(want)
		if string(gotJSON) != string(wantJSON) {
			t.Errorf("%s decodes to %s, want %s", text, gotJSON, wantJSON)
		}
	}

	for text, want := range map[string]string{
		`cache {"ttl":"60"}`:             `ttl needs a unit: write "60s"`,
		`cache {"ttl":"1M"}`:             "ttl must be a duration",
		`cache {"ttl":"1,5 h"}`:          "ttl must be a duration",
		`rate-limit {"limit":1.000}`:     "limit must be an integer",
		`rate-limit {"limit":"{env.N}"}`: "--env N",
	} {
		if err := testPolicies(t).Try("use", stepOf(text)); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestOptionWarnings(t *testing.T) {
	for text, want := range map[string]string{
		`cache {"ttl":60000000000,"stale":"5ms","size":"1,500 KB"}`: "",
		`cache {"ttl":2592000}`:                                         "reads ttl as 2.592ms",
		`cache {"ttl":null}`:                                            "reads ttl as empty",
		`cache {"max_body":"1,5 KB"}`:                                   "as 15000 bytes",
		`cache {"max_body":10}`:                                         "10MiB",
		`cache {"size":1000}`:                                           "stores almost nothing",
		`auth {"any":[{"jwt":{"leeway":3600000}}]}`:                     "any[0].jwt reads leeway as 3.6ms",
		`key-auth {"plans":"{env.PLAN}"}`:                               "--env PLAN",
		`rate-limit {"by":"{client_ip} {path.1} {cookie.a} {query.b}"}`: "",
		`rate-limit {"by":"ip"}`:                                        "{client_ip}",
		`rate-limit {"by":"{path.id}"}`:                                 "ignores {path.id}",
		`rate-limit {"by":"{remote}"}`:                                  "each connection",
		`rate-limit {"plans":{"*":1}}`:                                  "literally",
		`ip {"allow":"10.0.0.1","deny":"0.0.0.0/0"}`:                    "rejects 10.0.0.1",
		`ip {"allow":"10.1.2.3/8"}`:                                     "10.0.0.0/8",
		`ip {"allow":[]}`:                                               "empty list",
		`cors {"origins":"https://*.a.test","methods":"get,put"}`:       "",
		`cors {"origins":"https://*a.test"}`:                            "other owners",
		`cors {"methods":"GET PUT"}`:                                    "as one name",
		`cors {"headers":"X-*"}`:                                        "pattern",
		`cors {"credentials":true,"expose_headers":"*"}`:                "exposes no headers",
		`mirror {"to":"http://a.test/{path}"}`:                          "literally",
		`caddy "header X {http.request.hots}"`:                          "no request sets",
		`validate {"body":{"properties":{"a":{"const":{"b":1}}}}}`:      "",
		//nolint:misspell // on purpose
		`validate {"body":{"anyOf":[{"requried":[]}]}}`:            "body.anyOf[0].requried: unknown keyword; did you mean required?",
		`validate {"body":{"format":"datetime"}}`:                  "date-time?",
		`validate {"query":{"properties":{"n":{"maximum":9}}}}`:    "is a string unless",
		`validate {"headers":{"patternProperties":{"^X-":false}}}`: "lowercase",
		`validate {"query":{},"max_body":"1MB"}`:                   "ignores max_body",
	} {
		got := strings.Join(new(Policies).Warnings([]resource.Step{stepOf(text)}, []string{"step"}, nil), "\n")
		if !strings.Contains(got, want) {
			t.Errorf("warnings for %s = %q, want one with %q", text, got, want)
		}
		if want == "" && got != "" {
			t.Errorf("warnings for %s = %q, want none", text, got)
		}
	}

	if got := options.SiteWarnings(&cache.Cache{TTL: 60, Stale: caddy.Duration(time.Second / 2)}); len(got) != 1 ||
		!strings.Contains(got[0].Message, "ttl as 60ns") {
		t.Errorf("warnings for a site's cache = %q, want one that reads ttl as 60ns", got)
	}
}

func TestOptionSpellings(t *testing.T) {
	schema := stepOf(
		`validate {"headers":{"required":["x-version","Host"],"properties":{"X-Version":{"type":"integer","maximum":2}}}}`,
	)
	for version, want := range map[string]int{"2": 200, "3": 400} {
		r := httptest.NewRequest("GET", "/", nil)
		r.Header.Set("X-Version", version)
		if got := serveSteps(t, r, "", schema).Code; got != want {
			t.Errorf("version %s: got %d", version, got)
		}
	}

	step := stepOf(`cors {"origins":"*","methods":"put"}`)
	r := httptest.NewRequest("OPTIONS", "/", nil)
	if got := serveSteps(t, r, "", step).Header(); got.Get("Access-Control-Allow-Origin") != "*" {
		t.Errorf("without Origin: %v", got)
	}

	r.Header = http.Header{"Origin": {"https://a.test"}, "Access-Control-Request-Method": {"PUT"}}
	if got := serveSteps(t, r, "", step).Header(); got.Get("Access-Control-Allow-Methods") != "put, PUT" {
		t.Errorf("preflight: %v", got)
	}
}

// Some policies decode their options themselves.
func TestEachPolicyNamesAnUnknownOption(t *testing.T) {
	for _, name := range policy.Names() {
		if name == "caddy" { // its options are those of another handler
			continue
		}

		spec, _ := policy.Lookup(name)
		_, _, err := spec.Decode(nil, []byte(`{"a/b":1}`))
		if want := name + ".a/b is an unknown option"; !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got the error %v, want one with %q", name, err, want)
		}
	}
}
