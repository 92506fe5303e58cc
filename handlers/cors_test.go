package handlers

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestCORS(t *testing.T) {
	tests := map[string]struct {
		options string
		request string // method and headers
		want    string // status and headers about origins
	}{
		"exact": {
			`{"origins": "https://a.test"}`, "GET Origin=https://a.test", "200 Allow-Origin=https://a.test Vary=Origin",
		},
		"letter case": {
			`{"origins": "https://A.test"}`, "GET Origin=https://a.test", "200 Allow-Origin=https://a.test Vary=Origin",
		},
		"other origin": {`{"origins": "https://a.test"}`, "GET Origin=https://b.test", "200 Vary=Origin"},
		"other scheme": {`{"origins": "https://a.test"}`, "GET Origin=http://a.test", "200 Vary=Origin"},
		"no page":      {`{"origins": "https://a.test"}`, "GET", "200 Vary=Origin"},
		"below": {
			`{"origins": "https://*.a.test"}`,
			"GET Origin=https://x.y.a.test",
			"200 Allow-Origin=https://x.y.a.test Vary=Origin",
		},
		"not below":     {`{"origins": "https://*.a.test"}`, "GET Origin=https://a.test", "200 Vary=Origin"},
		"end of a name": {`{"origins": "https://*.a.test"}`, "GET Origin=https://.a.test", "200 Vary=Origin"},
		"usual port": {
			`{"origins": ["https://a.test:443", "http://[::1]:80"]}`,
			"GET Origin=https://a.test",
			"200 Allow-Origin=https://a.test Vary=Origin",
		},
		"other port": {
			`{"origins": "http://A.test:443"}`,
			"GET Origin=http://a.test:443",
			"200 Allow-Origin=http://a.test:443 Vary=Origin",
		},
		"hyphens": {
			`{"origins": "https://qa--site.test"}`,
			"GET Origin=https://qa--site.test",
			"200 Allow-Origin=https://qa--site.test Vary=Origin",
		},
		"IPv6": {
			`{"origins": "http://[::1]:80"}`, "GET Origin=http://[::1]", "200 Allow-Origin=http://[::1] Vary=Origin",
		},
		"Unicode": {
			`{"origins": "https://*.Büro.test:81"}`,
			"GET Origin=https://a.xn--bro-hoa.test:81",
			"200 Allow-Origin=https://a.xn--bro-hoa.test:81 Vary=Origin",
		},
		"all": {`{"origins": "*"}`, "GET Origin=https://a.test", "200 Allow-Origin=*"},
		"credentials": {
			`{"origins": "https://a.test", "credentials": true, "expose_headers": ["X-A", "X-B"]}`,
			"GET Origin=https://a.test",
			"200 Allow-Credentials=true Allow-Origin=https://a.test Expose-Headers=X-A,X-B Vary=Origin",
		},
		"preflight": {
			`{"origins": "https://a.test", "max_age": "1h"}`,
			"OPTIONS Origin=https://a.test Access-Control-Request-Method=PUT Access-Control-Request-Headers=x-a,x-b",
			"204 Allow-Headers=x-a,x-b Allow-Methods=GET,HEAD,POST,PUT,PATCH,DELETE Allow-Origin=https://a.test Max-Age=3600 Vary=Origin,Access-Control-Request-Method,Access-Control-Request-Headers",
		},
		"preflight, all": {
			`{"origins": "https://a.test", "methods": "*", "headers": "*", "credentials": true}`,
			"OPTIONS Origin=https://a.test Access-Control-Request-Method=PUT Access-Control-Request-Headers=authorization",
			"204 Allow-Credentials=true Allow-Headers=authorization Allow-Methods=PUT Allow-Origin=https://a.test Vary=Origin,Access-Control-Request-Method,Access-Control-Request-Headers",
		},
		"preflight, lists": {
			`{"origins": "https://a.test", "methods": "POST", "headers": "X-A"}`,
			"OPTIONS Origin=https://a.test Access-Control-Request-Method=PUT",
			"204 Allow-Headers=X-A Allow-Methods=POST Allow-Origin=https://a.test Vary=Origin,Access-Control-Request-Method,Access-Control-Request-Headers",
		},
		"preflight, other origin": {
			`{"origins": "https://a.test"}`, "OPTIONS Origin=https://b.test Access-Control-Request-Method=PUT",
			"204 Vary=Origin,Access-Control-Request-Method,Access-Control-Request-Headers",
		},
		"other OPTIONS": {
			`{"origins": "https://a.test"}`,
			"OPTIONS Origin=https://a.test",
			"200 Allow-Origin=https://a.test Vary=Origin",
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			method, headers, _ := strings.Cut(tt.request, " ")
			r := httptest.NewRequest(method, "/", nil)
			for header := range strings.FieldsSeq(headers) {
				name, value, _ := strings.Cut(header, "=")
				r.Header.Set(name, value)
			}

			w := serveSteps(t, r, "", resource.Step{Policy: "cors", Options: json.RawMessage(tt.options)})
			got := []string{w.Result().Status[:3]}
			for _, name := range []string{
				"Allow-Credentials", "Allow-Headers", "Allow-Methods", "Allow-Origin", "Expose-Headers", "Max-Age",
			} {
				if values := w.Result().Header["Access-Control-"+name]; values != nil {
					got = append(got, name+"="+strings.ReplaceAll(strings.Join(values, " and "), ", ", ","))
				}
			}

			if values := w.Result().Header["Vary"]; values != nil {
				got = append(got, "Vary="+strings.ReplaceAll(strings.Join(values, " and "), ", ", ","))
			}
			if strings.Join(got, " ") != tt.want {
				t.Errorf("got  %s\nwant %s", strings.Join(got, " "), tt.want)
			}
		})
	}
}

// A page must be able to read why it was refused.
func TestCORSOfRefusals(t *testing.T) {
	r := httptest.NewRequest("GET", "/", nil)
	r.Header.Set("Origin", "https://a.test")
	w := serveSteps(t, r, "192.0.2.1", resource.Step{Policy: "cors", Options: json.RawMessage(`{"origins": "*"}`)},
		resource.Step{Policy: "ip", Options: json.RawMessage(`{"deny": "192.0.2.1"}`)})
	if got := w.Result().Header.Get("Access-Control-Allow-Origin"); w.Code != 403 || got != "*" {
		t.Errorf("got %d, %q", w.Code, got)
	}
}
