package node

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const kongSecret = "0123456789-0123456789-0123456789-"

// kongConfig has one route for each plugin or combination. UP stands for the upstream.
const kongConfig = `_format_version: "3.0"
consumers:
  - username: ada
    tags: [admin] # a label, not a group
    acls: [{ group: staff }]
    keyauth_credentials: [{ key: short }]
    basicauth_credentials: [{ username: ada@example.com, password: one }]
    jwt_secrets: [{ key: "https://ada.example/", secret: ` + kongSecret + `ada }]
  - username: bob
    acls: [{ group: staff }, { group: "on leave" }]
    keyauth_credentials: [{ key: bob-key-0123456789 }]
    basicauth_credentials: [{ username: bob, password: two }]
    jwt_secrets: [{ key: ada, secret: ` + kongSecret + `bob }]
  - username: guest
  - username: eve$1@example.com
    custom_id: "7"
    keyauth_credentials: [{ key: Bearer eve-key-0123456789 }]
    jwt_secrets: [{ key: eve, secret: ` + kongSecret + `eve }]
upstreams: [{ name: pool, host_header: inner.example, targets: [{ target: "ADDRESS" }] }]
services:
  - name: pooled
    host: pool
    plugins: [{ name: rate-limiting, config: { hour: 2 } }]
    routes:
      - { name: bearer, paths: [/bearer], plugins: [{ name: key-auth, config: { key_names: [Authorization] } }] }
      - { name: token, paths: [/token], preserve_host: true, strip_path: false, plugins: [{ name: jwt }] }
  - name: up
    url: UP
    routes:
      - { name: key, paths: [/key], plugins: [{ name: key-auth, config: { hide_credentials: true, run_on_preflight: false } }] }
      - { name: admin, paths: [/admin], plugins: [{ name: key-auth }, { name: acl, config: { allow: [admin] } }] }
      - { name: deny, paths: [/deny], plugins: [{ name: key-auth }, { name: acl, config: { deny: [on leave] } }] }
      - { name: jwt, paths: [/jwt], plugins: [{ name: jwt }, { name: request-termination, consumer: bob, config: { status_code: 402, message: Pay first } }] }
      - { name: basic, paths: [/basic], plugins: [{ name: basic-auth, config: { hide_credentials: true } }, { name: acl, config: { deny: [on leave] } }] }
      - { name: both, paths: [/both], plugins: [{ name: key-auth }, { name: jwt }] }
      - name: guests
        paths: [/guests]
        plugins: &any
          - { name: key-auth, config: { anonymous: guest } }
          - { name: jwt, config: { anonymous: guest } }
          - { name: basic-auth, config: { anonymous: guest, hide_credentials: true } }
      - { name: any, paths: [/any], plugins: *any }
      - name: limit
        paths: [/limit/a, /limit/b]
        plugins: [{ name: key-auth }, { name: rate-limiting, config: { hour: 1 } }, { name: rate-limiting, consumer: bob, config: { hour: 2 } }]
      - { name: ip, paths: [/ip], plugins: [{ name: ip-restriction, config: { deny: [127.0.0.0/8, "::1"] } }] }
      - { name: size, paths: [/size], plugins: [{ name: request-size-limiting, config: { allowed_payload_size: 4, size_unit: bytes } }] }
      - { name: tls, paths: [/tls], protocols: [https] }
      - { name: moved, paths: [/moved], plugins: [{ name: redirect, config: { location: "https://new.example/x", keep_incoming_path: true } }] }
      - { name: trigger, paths: [/trigger], plugins: [{ name: request-termination, config: { trigger: stop } }] }
      - { name: id, paths: [/id], plugins: [{ name: correlation-id, config: { header_name: X-Id, echo_downstream: true } }] }
      - { name: cors, paths: [/cors], plugins: [{ name: key-auth }, { name: cors, config: { origins: ['https://.*\.example\.com'] } }] }
      - { name: cache, paths: [/cache], plugins: [{ name: proxy-cache, config: { strategy: memory } }] }
      - { name: images, paths: [/images], plugins: [{ name: proxy-cache, config: { content_type: [image/*] } }] }
      - name: own
        paths: [/own]
        plugins:
          - { name: basic-auth, config: { hide_credentials: true, realm: My shop } }
          - { name: acl, config: { allow: [staff] } }
          - { name: proxy-cache, config: { content_type: ["*/*"] } }
      - { name: unknown, paths: [/unknown], plugins: [{ name: cors }, { name: opa }] }
      - name: fixed
        paths: [/fixed]
        plugins:
          - name: request-transformer
            config:
              http_method: put
              remove: { headers: [X-Gone] }
              replace: { headers: ["X-Replace: a b", "X-Absent:1", "Host:inner.example"] }
              add: { headers: ["X-Keep:new", "X-New:\"q\""] }
              append: { headers: ["X-More:2"] }
          - name: response-transformer
            config:
              remove: { headers: [X-Gone, X-Again] }
              replace: { headers: ["X-Replace:$1", "X-Absent:1"] }
              add: { headers: ["X-Keep:new", "X-Again:new"] }
              append: { headers: ["X-More:2"] }
      - name: lua
        paths: [/lua]
        plugins:
          - name: request-transformer
            config:
              rename: { headers: ["X-Old:X-New"], querystring: ["a:b"] }
              add:
                headers:
                  - "X-Token: $((headers.x_role == 'root-password' and 'Bearer ' .. query_params['t']:sub(2, 3):upper()) or nil)"
                  - "X-Api-Key: for-the-upstream"
          - name: post-function
            config:
              access:
                - local v = kong.request.get_header("x-token") if v == nil or v == "" or v:find("^%s*$") then kong.service.request.clear_header("x-token") end
      - { name: uri, paths: ['~/uri/(?<id>\d+)/(.*)'], plugins: [{ name: request-transformer, config: { replace: { uri: "/v2/$(uri_captures.id)/x/$(uri_captures[2])" } } }] }
      - { name: loose, paths: ['~/loose/v(?<n>\d+)'], plugins: [{ name: request-transformer, config: { replace: { uri: "/$(uri_captures['n'])/x" } } }] }
      - name: below
        paths: ['~/below/?(?<rest>[.a-z][^/]*/.*)$']
        plugins: [{ name: proxy-cache }, { name: request-transformer, config: { replace: { uri: "/public/$(uri_captures.rest)" } } }]
      - name: tenant
        paths: [/tenant]
        plugins:
          - { name: correlation-id, config: { header_name: X-Id, echo_downstream: true } }
          - { name: rate-limiting, config: { hour: 1, limit_by: header, header_name: host } }
          - { name: request-transformer, config: { add: { headers: ["X-Tenant:$(headers.host)"] } } }
      - { name: down, paths: [/down], plugins: [{ name: request-termination }, { name: response-transformer, config: { add: { headers: ["Retry-After:5"] } } }] }
      - { name: text, paths: ['~/files/[^/]+\.txt$'], plugins: [{ name: key-auth }] }
      - { name: item, paths: ['~/files/item/(?<id>[^#?/]+)$', '~/files/urn/[^/:]+$', '~/files/mail/[\w%]+/?$', '~/files/all/[^?]*$'], plugins: [{ name: key-auth }] }
      - { name: term, paths: [/term], plugins: [{ name: request-transformer, config: { add: { headers: ["X-Term:$(query_params.q)"] } } }] }
      - { name: files, paths: [/files] }
      - { name: host, paths: [/host], hosts: ["shop.*"], preserve_host: true }
plugins:
  - { name: request-termination, route: any, consumer: guest, config: { status_code: 401 } }
`

// importKong runs the import of a file, and returns its exit code and output.
func importKong(g *fixture.Gateway, text string, args ...string) (int, string) {
	g.T.Helper()
	file := filepath.Join(g.T.TempDir(), "kong.yml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		g.T.Fatal(err)
	}
	cmd := g.Command(g.T.Context(), "dgate-cli", append([]string{"import", file}, args...)...)
	out, _ := cmd.CombinedOutput()
	return cmd.ProcessState.ExitCode(), string(out)
}

func kongToken(issuer, secret string) string {
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"HS256"}`)) + "." +
		encode(fmt.Appendf(nil, `{"iss":%q,"sub":"bob","exp":4102444800}`, issuer))
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(text))
	return "Authorization: Bearer " + text + "." + encode(mac.Sum(nil))
}

// TestImportKong sends requests through the steps that each plugin becomes.
func TestImportKong(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	for _, deny := range []string{"false", "true"} {
		t.Run("denyByDefault="+deny, func(t *testing.T) { testImportKong(t, deny == "true") })
	}
}

func testImportKong(t *testing.T, deny bool) {
	up := harness.NewUpstream(t, "up", harness.HTTP)
	g := fixture.Start(t, fixture.Caddyfile)
	g.CLI("namespace", "create", "default", fmt.Sprint("denyByDefault=", deny))
	text := strings.NewReplacer("UP", up.URL, "ADDRESS", strings.TrimPrefix(up.URL, "http://")).Replace(kongConfig)

	code, out := importKong(g, text)
	if code != 2 {
		t.Fatalf("import exited with %d, want 2:\n%s", code, out)
	}
	if n := strings.Count(out, "not converted: "); n != 2 {
		t.Fatalf("import lists %d items as not converted, want 2:\n%s", n, out)
	}
	if strings.Contains(out, kongSecret) {
		t.Fatalf("import printed a secret, want it hidden:\n%s", out)
	}

	if _, out := importKong(g, text); !strings.Contains(out, "nothing to change") {
		t.Errorf("the second import printed:\n%s\nwant nothing to change", out)
	}

	if out := g.CLI("audit"); strings.Contains(out, "public: true") != deny {
		t.Errorf("audit with denyByDefault=%t printed:\n%s\nwant public: true exactly if that option is on", deny, out)
	}
	basic := func(login string) string {
		return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(login))
	}

	const adaKey, bobKey, user = "apikey: short", "apikey: bob-key-0123456789", "X-Consumer-Username"
	const forged = user + ": bob|X-Consumer-Id: 1|X-Anonymous-Consumer: no"
	adaToken, bobToken := kongToken("https://ada.example/", kongSecret+"ada"), kongToken("ada", kongSecret+"bob")

	// want has what the upstream sees, and after "<" what the client sees. Lists are separated by "|".
	for _, c := range []struct {
		request, headers string
		status           int
		want             string
	}{
		{"GET /key", "", 401, ""},
		{
			"GET /key/x",
			adaKey + "|" + forged,
			200,
			"path=/x|Apikey=|" + user + "=ada|X-Consumer-Id=|X-Anonymous-Consumer=|X-Forwarded-Prefix=/key",
		},
		{"GET /key?apikey=short&a", "", 200, "query=a"},
		{"OPTIONS /key", forged, 200, user + "="},
		{"GET /id", forged, 200, user + "=|X-Consumer-Id=|X-Anonymous-Consumer="},
		{"GET /id", "X-Consumer-Region: eu", 200, "X-Consumer-Region=eu"},
		{"GET /admin", adaKey, 403, ""},
		{"GET /deny", adaKey, 200, "Apikey=short|X-Consumer-Groups=staff"},
		{"GET /deny", bobKey, 403, ""},
		{"GET /jwt", adaToken + "|" + forged, 200, user + "=ada"},
		{"GET /jwt", bobToken, 402, `<body={"message":"Pay first"}|<Content-Type=application/json`},
		{"GET /jwt", kongToken("https://ada.example/", kongSecret+"bob"), 401, ""},
		{"GET /basic", basic("ada@example.com:one"), 200, user + "=ada|Authorization="},
		{"GET /basic", basic("bob:two"), 401, ""},
		{"GET /both", adaKey, 401, ""},
		{"GET /both", adaToken, 401, ""},
		{"GET /both", adaToken + "|" + bobKey, 200, user + "=bob"},
		{"GET /guests", forged, 200, user + "=guest|X-Anonymous-Consumer=true"},
		{"GET /guests", basic("bob:two"), 200, user + "=bob|X-Anonymous-Consumer=|Authorization="},
		{"GET /any", forged, 401, ""},
		{"GET /any", basic("bob:wrong"), 401, ""},
		{"GET /any", basic("ada@example.com:one"), 200, user + "=ada"},
		{"GET /any", bobKey, 200, user + "=bob"},
		{"GET /any", adaToken, 200, user + "=ada"},
		{"GET /limit/a", adaKey, 200, ""},
		{"GET /limit/b", adaKey, 429, ""},
		{"GET /limit/a", bobKey, 200, ""},
		{"GET /limit/b", bobKey, 200, ""},
		{"GET /limit/a", bobKey, 429, ""},
		{"GET /ip", "", 403, ""},
		{"POST /size 1234", "", 200, ""},
		{"POST /size 12345", "", 413, ""},
		{"GET /tls", "", 426, ""},
		{"GET /trigger", "", 200, ""},
		{"GET /trigger?stop", "", 503, ""},
		{"GET /trigger", "Stop: 1", 503, ""},
		{"GET /moved/a?b", "", 301, "<Location=https://new.example/moved/a?b"},
		{"GET /id", "X-Id: 7", 200, "X-Id=7|<X-Id=7"},
		{
			"OPTIONS /cors",
			"Origin: https://a.example.com|Access-Control-Request-Method: PUT",
			204,
			"<Access-Control-Allow-Origin=https://a.example.com",
		},
		{"GET /cors", "Origin: https://example.org", 401, "<Access-Control-Allow-Origin="},
		{"GET /cache", "X-N: 1", 200, "X-N=1"},
		{"GET /cache", "X-N: 2", 200, "X-N=1|<Cdn-Cache-Control="},
		{"GET /cache?status=203", "X-N: 1", 203, "X-N=1"},
		{"GET /cache?status=203", "X-N: 2", 203, "X-N=2"},
		{"GET /cache?header=Cache-Control:private", "X-N: 1", 200, "X-N=1"},
		{"GET /cache?header=Cache-Control:private", "X-N: 2", 200, "X-N=2"},
		{"GET /images?header=Cache-Control:max-age=99", "X-N: 1", 200, "X-N=1"},
		{"GET /images?header=Cache-Control:max-age=99", "X-N: 2", 200, "X-N=2|<Cache-Control=max-age=99"},
		{"GET /own", "", 401, `<Www-Authenticate=Basic realm="My shop"`},
		{"GET /own", basic("ada@example.com:one"), 200, user + "=ada|X-Consumer-Custom-Id="},
		{"GET /own", basic("bob:two"), 200, user + "=bob|X-Consumer-Groups=staff, on leave"},
		{
			"GET /bearer",
			"Authorization: Bearer eve-key-0123456789",
			200,
			user + "=eve$1@example.com|X-Consumer-Custom-Id=7|host=inner.example",
		},
		{
			"GET /token/a%20b?c",
			kongToken("eve", kongSecret+"eve") + "|Host: shop.example|X-Real-Ip: 192.0.2.1|X-Forwarded-Prefix: /x", 200,
			user +
				"=eve$1@example.com|host=shop.example|X-Real-Ip=127.0.0.1|X-Forwarded-Prefix=|X-Forwarded-Path=/token/a%20b",
		},
		{"GET /token", kongToken("eve", kongSecret+"eve"), 429, ""},
		{"GET /lua?a=1;2&a=3%", "", 200, "query=b=1%3B2&b=3%25"},
		{"GET /unknown", adaKey, 501, ""},
		{
			"GET /fixed?header=X-Gone:1&header=X-Again:1&header=X-Replace:1&header=X-Keep:1&header=X-More:1",
			"X-Gone: 1|X-Replace: 1|X-Keep: 1|X-More: 1", 200,
			`method=PUT|host=inner.example|X-Gone=|X-Replace=a b|X-Absent=|X-Keep=1|X-New="q"|X-More=1, 2|` +
				"<X-Gone=|<X-Again=new|<X-Replace=$1|<X-Absent=|<X-Keep=1|<X-More=1, 2",
		},
		{
			"GET /lua?t=abcd",
			"X-Role: root-password|X-Old: 1",
			200,
			"X-Token=Bearer BC|X-Old=|X-New=1|X-Api-Key=for-the-upstream",
		},
		{"GET /lua?a=1", "", 200, "X-Token=|query=b=1"},
		{"GET /uri/7/a%2Fb/c?q", "", 200, "path=/v2/7/x/a%2Fb/c|query=q"},
		{"GET /loose/v12abc", "", 200, "path=/12/x"},
		{"GET /loose/v%31", "", 400, ""},
		{"GET /below/a%20b/c%2Fd?e=%20", "X-N: 1", 200, "path=/public/a%20b/c%2Fd"},
		{"GET /below/a%20b/c%2Fd?e=%20", "X-N: 2", 200, "X-N=1"},
		{"GET /below/%61/b", "", 400, ""},
		{"GET /below/a%2Fb?/", "", 400, ""},
		{"GET /below../x", "", 200, "path=/public/x"},
		{"GET /tenant", "Host: a.example", 200, "X-Tenant=a.example"},
		{"GET /tenant?header=X-Id:7", "Host: b.example|X-Id: 7", 200, "X-Tenant=b.example|<X-Id=7"},
		{"GET /tenant", "Host: b.example|X-Id: 7", 429, "<X-Id=7"},
		{"GET /down", "", 503, "<Retry-After=5"},
		{"GET /key?apikey=short&apikey=short", "", 200, "query=|" + user + "=ada"},
		{"GET /key?apikey=short&apikey=bob-key-0123456789", "", 401, ""},
		{"GET /files/a.png", "", 200, "path=/a.png"},
		{"GET /files/a%0A.txt", "", 401, ""},
		{"GET /files/a%0A.%74xt", "", 400, ""},
		{"GET /files/a%2Fb.txt", "", 404, ""},
		{"GET /files/item/a%23b%3F", "", 401, ""},
		{"GET /files/item/a%23b%3F", adaKey, 200, ""},
		{"GET /files/all/a%3F", "", 401, ""},
		{"GET /files/urn/a%3Ab", "", 404, ""},
		{"GET /files/mail/a%40b", "", 404, ""},
		{"GET /files/a%3Ab", "", 200, ""},
		{"GET /term?q=a;b+c", "", 200, "X-Term=a;b c"},
		{"GET /files//a.txt", "", 400, ""},
		{"GET /files/x/../a.txt", "", 400, ""},
		{"GET /host", "Host: Shop.example", 200, "host=shop.example"},
		{"GET /host", "Host: other.example", 404, ""},
	} {
		words, header := append(strings.Fields(c.request), ""), http.Header{}
		for line := range strings.SplitSeq(c.headers, "|") {
			if name, value, ok := strings.Cut(line, ": "); ok {
				header.Add(name, value)
			}
		}

		response := g.Do(harness.Request{
			Method: words[0], URL: words[1], Header: header, Body: strings.NewReader(words[2]),
		})
		var echo harness.Echo
		_ = json.Unmarshal([]byte(response.Body), &echo)
		seen := map[string]string{
			"path": echo.Path, "query": echo.Query, "method": echo.Method, "host": echo.Host, "<body": response.Body,
		}

		for name, value := range echo.Headers {
			seen[name] = value
			if value == "" {
				seen[name] = "(empty)"
			}
		}

		for name, values := range response.Header {
			seen["<"+name] = strings.Join(values, ", ")
		}
		if response.Status != c.status {
			t.Errorf("%s with %s: status %d, want %d", c.request, c.headers, response.Status, c.status)
			continue
		}

		for pair := range strings.SplitSeq(c.want, "|") {
			if name, value, _ := strings.Cut(pair, "="); seen[name] != value {
				t.Errorf("%s with %s: %s is %q, want %q", c.request, c.headers, name, seen[name], value)
			}
		}
	}

	if response := g.Do(harness.Request{URL: "/id"}); len(response.Header.Get("X-Id")) != 36 ||
		!strings.Contains(response.Body, response.Header.Get("X-Id")) {
		t.Errorf("a generated ID:\n%s", response)
	}
}

func TestImportKongBehindProxy(t *testing.T) {
	t.Parallel()
	up := harness.NewUpstream(t, "up", harness.HTTP)
	for proxies, trusted := range map[string]bool{"private_ranges": true, "192.0.2.1": false} {
		g := fixture.Start(
			t,
			harness.Replace(fixture.Caddyfile, "{", "{\nservers {\ntrusted_proxies static "+proxies+"\n}"),
		)
		code, out := importKong(
			g, `{_format_version: "3.0", services: [{url: "`+up.URL+
				`", routes: [{paths: [/a]}, {paths: [/tls], protocols: [https]}]}]}`,
		)
		if code != 0 {
			t.Fatalf("import with the trusted proxies %s exited with %d, want 0:\n%s", proxies, code, out)
		}

		for _, scheme := range []string{"http", "https"} {
			header := http.Header{"X-Forwarded-Proto": {scheme}, "X-Forwarded-Port": {"443"}}
			response := g.Do(harness.Request{URL: "/tls", Header: header})
			if (response.Status == http.StatusOK) != (trusted && scheme == "https") {
				t.Errorf("/tls as %s, trusted %t = %s, want 200 exactly for trusted https", scheme, trusted, response)
			}
			if response := g.Do(
				harness.Request{URL: "/a", Header: header},
			); strings.Contains(response.Body, `"443"`) != trusted {
				t.Errorf("/a, trusted %t = %s, want the port 443 forwarded exactly if trusted", trusted, response)
			}
		}
	}
}

func TestImportKongReplacesRepeatedHeader(t *testing.T) {
	t.Parallel()
	up := httptest.NewServer(
		http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header()["X-A"] = []string{"1", "2"} }),
	)
	t.Cleanup(up.Close)

	g := fixture.Start(t, fixture.Caddyfile)
	_, out := importKong(g, `{_format_version: "3.0", services: [{url: "`+up.URL+`", routes: [{paths: [/]}]}],
  plugins: [{name: response-transformer, config: {replace: {headers: ["x-a:$1 z", "x-b:z"]}}}]}`)
	if response := g.Do(harness.Request{URL: "/"}); strings.Join(response.Header["X-A"], ",") != "$1 z" ||
		response.Header["X-B"] != nil {
		t.Errorf("GET / = %s, want a single X-A: $1 z and no X-B; import printed:\n%s", response, out)
	}
}
