package handlers

import (
	"encoding/json"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

func TestWhen(t *testing.T) {
	deny := json.RawMessage(`{"deny": "192.0.2.1"}`)
	tests := map[string]struct {
		when    string
		status  int
		refused string
	}{
		"method":       {`method('POST')`, 403, ""},
		"other method": {`method('GET', 'HEAD')`, 200, ""},
		"several":      {`path('/admin/*') && !header({'X-Internal': '*'})`, 403, ""},
		"placeholder": {
			`{http.request.uri.path}.startsWith('/admin/') && {http.request.host} in ['example.com']`, 403, "",
		},
		"query":             {`query({'a': '1'}) || size({http.request.uri.query.b}) > 5`, 200, ""},
		"repeat count":      {`path_regexp('^/[a-z]{5}/[a-z]{1,3}$') && {path}.matches('n{1,}')`, 403, ""},
		"other count":       {`path_regexp('^/[a-z]{2}/')`, 200, ""},
		"count, no pattern": {`path('/a{2}')`, 0, "neither a brace"},
		"fails":             {`int({http.request.host}) > 5`, 500, ""},
		"no expression":     {`method('POST'`, 0, "is invalid: missing ')', at character 14"},
		"no operator": {
			`true and true`, 0, "is invalid: unexpected 'and' in place of an operator such as && or ||, at character 6",
		},
		"no argument":        {`method(`, 0, "is invalid: unexpected end, at character 8"},
		"no boolean":         {`{http.request.host}.size()`, 0, "bool"},
		"unknown":            {`methd('POST')`, 0, "methd cannot be used here"},
		"environment":        {`{env.HOME} == ''`, 0, "the placeholder {env.HOME} cannot be used here"},
		"environment, call":  {`ph(req, 'env.HOME') == ''`, 0, "cannot be used here"},
		"computed":           {`ph(req, {http.request.host}) == ''`, 0, "cannot be used here"},
		"joined":             {`ph(req, 'env' + '.HOME') == ''`, 0, "+ cannot be used here"},
		"in a text":          {`header({'X-Key': '{method}'})`, 0, "nor a placeholder"},
		"in a text, escaped": {`header({'X-Key': '\{env.KEY}'})`, 0, "cannot be escaped"},
		"in a text, hidden":  {`header({'X-Key': '\x7benv.KEY}'})`, 0, "neither a brace"},
		"file":               {`file('/etc/passwd')`, 0, "file cannot be used here"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			step := resource.Step{Policy: "ip", Options: deny, When: tt.when}
			if err := testPolicies(t).Try("use[0]", step); tt.status == 0 {
				if err == nil || !strings.Contains(err.Error(), tt.refused) {
					t.Errorf("got %v, want %s", err, tt.refused)
				}
				return
			}
			w := serveSteps(t, httptest.NewRequest("POST", "/admin/a?b", nil), "192.0.2.1", step)
			if w.Code != tt.status {
				t.Errorf("got %d, want %d", w.Code, tt.status)
			}
		})
	}
}

func TestWhenBrackets(t *testing.T) {
	step := resource.Step{Policy: "ip", Options: json.RawMessage(`{"deny": "192.0.2.1"}`), When: "{query.a} == 'x'"}
	for query, want := range map[string]int{
		"a[]=x": 403, "b=1;a[]=x": 403, "a%5B0%5D=x": 403, "[a]=x": 403, "a=y&a[]=x": 403, "a[]=y": 200, "ab[]=x": 200,
		"b[a]=x": 200, "[]=x&]": 200,
	} {
		if w := serveSteps(t, httptest.NewRequest("GET", "/?"+query, nil), "192.0.2.1", step); w.Code != want {
			t.Errorf("%s: got %d, want %d", query, w.Code, want)
		}
	}
}

func TestWhenCombinationsAndEscapes(t *testing.T) {
	for when, targets := range map[string]map[string]int{
		"{query.a} == 'x' && {query.b} == 'x'": {
			"/?a=x&a=y&b=y&b=x": 403, "/?A=y&a=x&b[]=x": 403, "/?a=x&a=y&b=y&b=z": 200,
		},
		"{query.a} == 'x' && {cookie.c} == 'x' && {header.H} == 'x'": {
			"/?a=y&a=x": 403, "/?a=y&a=z": 200, "/?a&a&a&a&a": 403,
		},
		"{uri}.startsWith('/admin')": {
			"/%61dmi%6E": 403, "/%62dmin": 200, "/%2561dmin": 200,
		},
		"{query}.contains('debug')": {"/?%64ebug": 403, "/?%65bug": 200},
		"!{uri}.contains('%')":      {"/%61": 200},
		"{query.from} > {query.to}": {
			"/": 200, "/?to=2030-01-01": 200, "/?from=5": 403,
		},
	} {
		for target, want := range targets {
			r := httptest.NewRequest("GET", target, nil)
			r.Header["Cookie"], r.Header["H"] = []string{"c=x; c=y"}, []string{"y", "x"}
			if w := serveSteps(t, r, "192.0.2.1", resource.Step{
				Policy: "ip", Options: json.RawMessage(`{"deny": "192.0.2.1"}`), When: when,
			}); w.Code != want {
				t.Errorf("%s with %s: got %d, want %d", when, target, w.Code, want)
			}
		}
	}
}

func TestWhenValues(t *testing.T) {
	for when, cookies := range map[string]map[string]int{
		"{cookie.a}.startsWith('x@')": {
			"a=x%40y": 403, `a="x%40"`: 403, "a= x@": 403, "a=x@é": 403, "a=x@" + strings.Repeat(";", 3001): 403,
			"a=y%40; b=é": 200, "": 200,
		},
		"{cookie.a} != 'x'":       {"a=x": 200, `b=%41; a="x"`: 200, "A=x": 403},
		"{cookie.a} == ''":        {"a=s%3A1": 200},
		"{cookie.a} > {cookie.b}": {"a=1000; b=200": 403, "a=30; b=200": 200, "a=2031-01-01; b=2030-12-31": 403},
		"{cookie.a} > 100":        {"a=NaN": 500},
		"{port} == '81' && {port} == 81 && {port} in ['', 81]": {"": 403},
	} {
		for cookie, want := range cookies {
			r := httptest.NewRequest("GET", "http://example.com:81/", nil)
			r.Header.Set("Cookie", cookie)
			if w := serveSteps(t, r, "192.0.2.1", resource.Step{
				Policy: "ip", Options: json.RawMessage(`{"deny": "192.0.2.1"}`), When: when,
			}); w.Code != want {
				t.Errorf("%s with %.30s: got %d, want %d", when, cookie, w.Code, want)
			}
		}
	}
}

func TestWhenNeverMatches(t *testing.T) {
	p := testPolicies(t)
	for when, want := range map[string]int{
		"path('admin/*')": 1, `path('/a', "b")`: 1, "host('a.test:80')": 1, "host('https://a.test')": 1,
		"{method} in ['post']": 1, "{header.Host} == 'a'": 1,
		"{uri}.startsWith('/a')": 1, "{http.request.orig_uri} == '/a'": 1, "{header.Cookie}.contains('a=b')": 1,
		"{query} != '' && {query.a} == 'b'": 0,
		"{http.auth.user.tags} == 'a'":      1, "{http.auth.user.cognito:groups} in ['a']": 1,
		"'a' in {http.auth.user.roles} || {http.auth.user.tags} == ''":                               0,
		"path('/a,b', '*.js') && host('a.test', 'fe80::1') && {method} == 'GET' && path_regexp('a')": 0,
	} {
		if got := p.Warnings([]resource.Step{{Module: "m", When: when}}, []string{"m"}, nil); len(got) != want {
			t.Errorf("%s: got %q, want %d warnings", when, got, want)
		}
	}
}

// A WebSocket is a GET in every version of HTTP.
func TestWhenWebSocket(t *testing.T) {
	for _, when := range []string{
		"method('GET')", "{http.request.method} == 'GET'", "{http.request.uri.path} == '/chat'",
	} {
		r := httptest.NewRequest("CONNECT", "/chat", nil)
		r.Proto, r.ProtoMajor, r.URL.Path = "websocket", 3, "/chat"
		step := resource.Step{Policy: "ip", Options: json.RawMessage(`{"deny": "192.0.2.1"}`), When: when}
		if w := serveSteps(t, r, "192.0.2.1", step); w.Code != 403 {
			t.Errorf("%s: got %d", when, w.Code)
		}
	}
}

// Caddy takes a first argument that begins with a slash for a matcher.
func TestRedirToPath(t *testing.T) {
	p := testPolicies(t)
	for text, want := range map[string]string{
		"redir /login 302":                   "write redir * /login 302",
		"header A b\nredir /login permanent": "write redir * /login permanent",
		"redir /login":                       "write redir * /login", "redir * /login 302": "",
		"redir /old /new 302": "",
	} {
		options, _ := json.Marshal(text)
		step := resource.Step{Policy: "caddy", Options: options}
		got := strings.Join(p.Warnings([]resource.Step{step}, []string{"caddy"}, nil), "\n")
		if err := p.Try("use[0]", step); err != nil {
			got = err.Error()
		}

		if !strings.Contains(got, want) {
			t.Errorf("checking %q = %q, want the advice %q", text, got, want)
		}
		if want == "" && got != "" {
			t.Errorf("checking %q = %q, want no warning or error", text, got)
		}
	}
}

// The router has its own table of Caddy's shorthands, because it does not link Caddy.
func TestShorthandsAreCaddys(t *testing.T) {
	names := strings.Fields(`method scheme host hostport port uri path dir file query orig_method orig_uri orig_path
		orig_dir orig_file orig_query client_ip remote remote_host remote_port uuid tls_cipher tls_version
		tls_client_fingerprint tls_client_issuer tls_client_serial tls_client_subject tls_client_certificate_pem
		tls_client_certificate_der_base64 upstream_hostport methods http.request.uri.path`)

	for prefix := range strings.FieldsSeq("header cookie query file path labels vars file_match re rp resp err other") {
		names = append(names, prefix+".", prefix+".A", prefix+".A-B_1", prefix+".A.b")
	}
	for _, name := range names {
		written := "{" + name + "}"
		full := policyinfo.FullName(written)
		if want := options.ExpandShorthands(written); "{"+full+"}" != want {
			t.Errorf("%s stands for {%s}, but in Caddy for %s", written, full, want)
		}
		if again := policyinfo.FullName(policyinfo.FormatPlaceholder(full)); again != full {
			t.Errorf("{%s} is shown as %s, which stands for {%s}", full, policyinfo.FormatPlaceholder(full), again)
		}
	}
}
