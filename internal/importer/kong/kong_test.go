package kong_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/importer/kong"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const version = "_format_version: \"3.0\"\n"

var environment = map[string]string{
	"HOST": "orders", "DECK_PORT": "8080", "DECK_STRIP": "false", "ORIGINS": `["https://a.example"]`,
	"KEY": "hidden-key-0123456789", "JWT_SECRET": "hidden-secret-0123456789-0123456789", "TRICKY": "a\" #b: [",
}

func options() kong.Options {
	return kong.Options{Namespace: "default", Getenv: func(name string) string { return environment[name] }}
}

func file(text string) []kong.File { return []kong.File{{Name: "kong.yml", Content: []byte(text)}} }

func convert(t *testing.T, text string) *kong.Result {
	t.Helper()
	result, err := kong.Convert(file(text), options())
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return result
}

// withRoutes returns a file with one service.
func withRoutes(routes ...string) string {
	return version + "services:\n- name: s\n  url: http://up\n  routes:\n  - " + strings.Join(routes, "\n  - ") + "\n"
}

// routes describes each route on one line.
func routes(result *kong.Result) (all []string) {
	for _, obj := range result.Objects {
		if r, ok := obj.(*resource.Route); ok {
			line := fmt.Sprint(r.Name, " ", r.Hosts, r.Methods, r.Paths, " ", r.Rewrite)
			if r.StripPath {
				line += "strip"
			}
			if r.When != "" {
				line += " when " + r.When
			}
			all = append(all, strings.Join(strings.Fields(strings.NewReplacer("[]", "", "[*]", "").Replace(line)), " "))
		}
	}

	return all
}

// steps describes the steps that a route runs, with those of its service. It leaves out those that every route has.
func steps(result *kong.Result, name string) (all []string) {
	holders := map[string]resource.PolicyHolder{}
	for _, obj := range result.Objects {
		if holder, ok := obj.(resource.PolicyHolder); ok {
			holders[obj.Key().Kind+" "+obj.Key().Name] = holder
		}
	}

	route := holders["route "+name].(*resource.Route)
	list := route.Steps()
	if route.Service != "" {
		list = append(list, holders["service "+route.Service].Steps()...)
	}

	for _, s := range list {
		text := string(s.Options)
		_ = json.Unmarshal(s.Options, &text)
		if text == "request_header -X-Forwarded-Prefix" || strings.HasPrefix(text, "request_header X-Real-IP") ||
			strings.Contains(text, "X-Forwarded-Port") {
			continue
		}
		line := strings.TrimSpace(s.Policy + s.Module + " " + text)
		if s.When != "" {
			line += " when " + s.When
		}
		all = append(all, line)
	}

	return all
}

func findings(result *kong.Result) string {
	var b strings.Builder
	for _, f := range result.Findings {
		fmt.Fprintf(&b, "%d: %s\n", f.Line, f)
	}
	return b.String()
}

func TestPaths(t *testing.T) {
	for path, want := range map[string]string{
		`/a`:                           `r [/a*] strip`,
		`/`:                            `r [/*]`,
		`/a//b*`:                       `r [/a/b%2A*] strip`,
		`~/a/b$`:                       `r [/a/b] strip`,
		`~/u/(?<id>\d+)/x/[^/]+$`:      `r [/u/{id:[0-9]+}/x/{p3}] strip`,
		`~/(v1|beta)/x`:                `r [/{p1:(v1|beta)}/x*] strip`,
		`~/files/(.*)`:                 `r [/files/*] /`,
		`~/u/\d+`:                      `r [/u/*] when {path}.matches('^/u/\\d+')`,
		`~/u/\d*$`:                     `r [/u/*] when {path}.matches('^/u/\\d*$')`,
		`~/a|/b`:                       `r [/*] when {path}.matches('^(?:/a|/b)')`,
		`~/x{2}y?`:                     `r [/*] when {path}.matches('\\A/xxy?')`,
		`~/api/(?!public)`:             `r [/api/*] strip`,
		`~/api/?(?!public)`:            `r [/*]`,
		`~/api/(?!public)|/elsewhere/`: `r [/*]`,
	} {
		if got := routes(convert(t, withRoutes("{name: r, paths: ['"+path+"']}"))); !cmp.Equal(got, []string{want}) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}

	legacy := strings.Replace(withRoutes(`{name: r, paths: ['/a.b', '/u/\d+$'], strip_path: false}`), "3.0", "2.1", 1)
	if got := routes(convert(t, legacy)); !cmp.Equal(got, []string{"r [/a.b* /u/{p1:[0-9]+}]"}) {
		t.Errorf("format 2.1: %q", got)
	}
}

// A guarded route whose match cannot be converted must not leave its requests to a public one.
func TestInexactMatch(t *testing.T) {
	for _, match := range []string{
		`paths: ['~/a/(?!x)']`, `paths: ['~/a/b%20c?']`, `expression: 'http.path ^= "/a/" && http.queries.x == "1"'`,
		`expression: 'http.path ^= "/a/" && !(http.path ~ "/[^:]+$")'`,
	} {
		result := convert(t, withRoutes(
			"{name: r, plugins: [{name: key-auth}], "+match+"}",
			"{name: inner, paths: [/a/b]}",
			"{name: outer, paths: [/]}",
		))

		want := []string{"r [/a/*] strip", "outer [/*]"}
		if got := routes(result); !cmp.Equal(got, want) {
			t.Errorf("%s: converted to the routes %q, want %q\n%s", match, got, want, findings(result))
			continue
		}
		if first := steps(result, "r")[0]; !strings.HasSuffix(first, " 501") {
			t.Errorf("%s: route r begins with %q, want a step that responds 501\n%s", match, first, findings(result))
		}
		if n := result.CountUnconverted(); n != 2 {
			t.Errorf("%s: CountUnconverted = %d, want 2\n%s", match, n, findings(result))
		}
	}
}

func TestPriority(t *testing.T) {
	for name, c := range map[string]struct{ routes, want []string }{
		"the longer prefix needs no condition": {
			[]string{"{name: a, paths: [/a]}", "{name: b, paths: [/a/b]}"},
			[]string{"a [/a*] strip", "b [/a/b*] strip"},
		},
		"more criteria beat a longer prefix": {
			[]string{"{name: a, paths: [/a], methods: [GET]}", "{name: b, paths: [/a/b]}"},
			[]string{"a [GET] [/a*] strip", "b [/a/b*] strip when !method('GET')"},
		},
		"more criteria beat a host": {
			[]string{"{name: a, paths: [/a], methods: [GET]}", "{name: b, hosts: [x.example]}"},
			[]string{"a [GET] [/a*] strip", "b [x.example] [/*] when !({path}.startsWith('/a') && method('GET'))"},
		},
		"a regular expression beats a longer prefix": {
			[]string{"{name: a, paths: [~/a/.*]}", "{name: b, paths: [/a/b]}"},
			[]string{"a [/a/*] /", `b [/a/b*] strip when !{path}.matches('(?s)^/a/.*')`},
		},
		"a guard wins a tie": {
			[]string{
				"{name: a, paths: [/a], methods: [GET, PUT]}",
				"{name: b, paths: [/a], methods: [PUT], plugins: [{name: key-auth}]}",
			},
			[]string{"a [GET] [/a*] strip", "b [PUT] [/a*] strip"},
		},
		"an expression beats the rest": {
			[]string{
				`{name: a, expression: 'http.path ^= "/a" && (http.method == "GET" || http.headers.x_b == "1")'}`,
				"{name: b, paths: [/a/b], methods: [GET]}",
			},
			[]string{"a [GET] [/a*] strip", "a-2 [/a*] strip when header_regexp('x-b', '^1$')"},
		},
	} {
		if diff := cmp.Diff(c.want, routes(convert(t, withRoutes(c.routes...)))); diff != "" {
			t.Errorf("%s: converted routes (-want +got):\n%s", name, diff)
		}
	}
}

func TestPluginPrecedenceAndOrder(t *testing.T) {
	result := convert(t, version+`
consumers: [{username: ada}, {username: bob}, {username: eve}]
services:
- name: s
  url: http://up
  plugins: [{name: rate-limiting, config: {minute: 2}}, {name: key-auth, config: {hide_credentials: true, key_in_query: false}}]
routes:
- {name: own, service: s, paths: [/], plugins: [{name: rate-limiting, config: {second: 3, day: 9}}]}
- {name: off, service: {name: s}, hosts: [a.example], plugins: [{name: rate-limiting, enabled: false, config: {minute: 4}}]}
- {name: none, hosts: [b.example]}
plugins:
- {name: rate-limiting, config: {minute: 1}}
- {name: rate-limiting, route: own, consumer: ada, config: {hour: 5}}
- {name: rate-limiting, route: own, consumer: bob, config: {hour: 5}}
- {name: rate-limiting, consumer: {username: eve}, config: {hour: 6}}
- {name: cors, route: own}
- {name: oauth2, protocols: [tcp]}
`)

	const clear = "caddy request_header -X-Consumer-ID\nrequest_header -X-Consumer-Custom-ID\n" +
		"request_header -X-Consumer-Username\nrequest_header -X-Consumer-Groups\n" +
		"request_header -X-Credential-Identifier\nrequest_header -X-Anonymous-Consumer"
	const key = `key-auth {"key_header":["apikey"],"headers":{"X-Consumer-Username":"id"}}`
	const eve = `rate-limit {"limit":6,"window":"1h","name":"global"} when {http.auth.user.id} == 'eve'`
	const others = ` when !({http.auth.user.id} in ['ada', 'bob', 'eve'])`

	for route, want := range map[string][]string{
		"own": {
			`cors {"origins":["*"]}`, clear, key,
			`rate-limit {"limit":5,"window":"1h","name":"route-own"} when {http.auth.user.id} in ['ada', 'bob']`, eve,
			`rate-limit {"limit":3,"window":"1s","name":"route-own"}` + others,
			`rate-limit {"limit":9,"window":"day","name":"route-own"}` + others,
		},
		"off": {
			clear,
			key,
			eve,
			`rate-limit {"limit":2,"window":"1m","name":"service-s"} when !({http.auth.user.id} == 'eve')`,
		},
		"none": {`rate-limit {"limit":1,"window":"1m","name":"global"}`, "caddy error 503"},
	} {
		if diff := cmp.Diff(want, steps(result, route)); diff != "" {
			t.Errorf("route %s:\n%s", route, diff)
		}
	}
}

// A request without credentials gets 401 in place of the anonymous consumer's response, which its own key still gets.
func TestTerminatedAnonymousConsumer(t *testing.T) {
	for keys, want := range map[string]string{
		"[]": "key-auth", "[{key: $KEY}]": " 402 when {header.X-Consumer-Username} == 'guest'",
	} {
		all := steps(convert(
			t, withRoutes("{name: r, paths: [/], plugins: [{name: key-auth, config: {anonymous: guest}}]}")+
				"consumers: [{username: guest, keyauth_credentials: "+keys+
				", plugins: [{name: request-termination, config: {status_code: 402}}]}]",
		), "r")
		if !strings.Contains(all[len(all)-1], want) || strings.Contains(strings.Join(all, ""), "optional") {
			t.Errorf("with the keys %s: %q", keys, all)
		}
	}
}

func TestNames(t *testing.T) {
	result := convert(t, withRoutes("{name: a~b, paths: [/1]}", "{paths: [/2, /3]}", "{name: s-2, paths: [/4]}"))
	want := []string{
		"a-b [/1*] strip",
		"s [/2*] strip",
		"s-3 [/3*] strip",
		"s-2 [/4*] strip",
		"6: route \"a~b\" is named a-b here\n",
	}
	if diff := cmp.Diff(want, append(routes(result), findings(result))); diff != "" {
		t.Errorf("converted routes and the findings about their names (-want +got):\n%s", diff)
	}
}

func TestServices(t *testing.T) {
	result := convert(t, version+`
_info: {defaults: {service: {read_timeout: 5000}}}
upstreams:
- name: pool
  host_header: inner.example
  targets: [{target: "a:81", weight: 50}, {target: b, weight: 20}, {target: "c:81", weight: 0}]
  healthchecks:
    active: {type: https, http_path: /up, healthy: {interval: 5, successes: 2}, unhealthy: {http_failures: 3}}
    passive: {unhealthy: {http_failures: 4}}
targets: [{upstream: pool, target: "d:443", weight: 10}]
services:
- {name: pooled, host: pool, protocol: https, path: /v1, retries: 0, connect_timeout: 250, tls_verify: false}
- {name: grpc, url: "grpc://g:9000"}
- {name: off, url: "http://off", enabled: false, routes: [{paths: [/off]}]}
`)

	want := []resource.Object{
		&resource.Service{
			Name: "pooled", Namespace: "default",
			URLs:           []string{"https://a:81/v1", "https://b:8000/v1", "https://d/v1"},
			ConnectTimeout: 250e6, RequestTimeout: 5e9, TLSSkipVerify: true,
			Proxy: json.RawMessage(
				`{"load_balancing":{"selection_policy":{"policy":"weighted_round_robin","weights":[5,2,1]}},` +
					`"health_checks":{"active":{"uri":"/up","interval":"5s","timeout":"1s","fails":3,"passes":2,` +
					`"headers":{"Host":["inner.example"]}}},"headers":{"request":{"set":{"Host":["inner.example"]}}}}`,
			),
		},
		&resource.Service{
			Name:           "grpc",
			Namespace:      "default",
			URLs:           []string{"h2c://g:9000"},
			Retries:        5,
			ConnectTimeout: 60e9,
			RequestTimeout: 5e9,
		},
	}

	got, _ := json.Marshal(result.Objects)
	wanted, _ := json.Marshal(want)
	if diff := cmp.Diff(string(wanted), string(got)); diff != "" {
		t.Errorf("converted services (-want +got):\n%s", diff)
	}
}

func TestFindings(t *testing.T) {
	for plugin, want := range map[string]string{
		`{name: oauth2}`: "not converted: plugin oauth2 has no equivalent and may be a guard; route r responds 501",
		`{name: key-auth, config: {identity_realms: [x]}}`:                              "identity_realms has no equivalent and may restrict requests or responses; route r responds 501",
		`{name: key-auth, condition: "x"}`:                                              "condition has no equivalent and may restrict requests or responses; route r responds 501",
		`{name: cors, consumer_group: gold}`:                                            "consumer_group has no equivalent and may restrict requests or responses; route r responds 501",
		`{name: jwt, config: {maximum_expiration: 60}}`:                                 "maximum_expiration has no equivalent and may restrict requests or responses; route r responds 501",
		`{name: pre-function, config: {access: [kong.log(1)]}}`:                         "Lua in the phase access may be a guard; rewrite it as a module; route r responds 501",
		`{name: post-function, config: {header_filter: [kong.response.exit(403)]}}`:     "header_filter may be a guard; rewrite it as a module; route r responds 501",
		`{name: post-function, config: {log: [kong.log(1)]}}`:                           "not converted: plugin post-function: Lua in the phase log; rewrite it as a module\n",
		`{name: response-transformer, config: {remove: {json: [password]}}}`:            "json has no equivalent and may restrict requests or responses; route r responds 501",
		`{name: response-transformer, config: {add: {json: ["a:b"]}}}`:                  "add.json has no equivalent\n",
		`{name: request-transformer, config: {add: {headers: ["a:$(shared.x)"]}}}`:      "too complex; rewrite it as a module; route r responds 501",
		`{name: request-transformer, config: {replace: {uri: "/$(uri_captures.nil)"}}}`: "and no query; route r responds 501",
		`{name: request-transformer, config: {replace: {uri: "/${id}"}}}`:               "write $(uri_captures.id); route r responds 501",
		`{name: rate-limiting, config: {year: 5}}`:                                      "year has no equivalent and may restrict requests or responses; route r responds 501",
		`{name: proxy-cache, config: {vary_headers: [X-Tenant]}}`:                       "nothing is cached",
		`{name: cors, config: {credentials: true}}`:                                     "not converted: plugin cors: credentials for any origin",
		`{name: cors, config: {origins: ["https://(a|b).example"]}}`:                    "not converted: plugin cors: origin 1",
		`{name: acl, config: {allow: [a]}}`:                                             "rejects every request",
		`{name: prometheus}`:                                                            "plugin prometheus belongs in the Caddyfile; add the global option: metrics\n",
	} {
		result := convert(t, withRoutes("{name: r, paths: [/], plugins: ["+plugin+"]}"))
		blocked := strings.HasPrefix(
			append(steps(result, "r"), "")[0], `caddy error "not converted from kong.yml, line 6" 501`,
		)

		got := findings(result)
		if !strings.HasPrefix(got, "6: ") {
			t.Errorf("findings for %s = %q, want the first in line 6", plugin, got)
		}
		if !strings.Contains(got, want) {
			t.Errorf("findings for %s = %q, want one containing %q", plugin, got, want)
		}
		if wantBlocked := strings.Contains(want, "501"); blocked != wantBlocked {
			t.Errorf("%s: route blocked = %v, want %v; findings:\n%s", plugin, blocked, wantBlocked, got)
		}
	}
}

func TestErrors(t *testing.T) {
	for text, want := range map[string]string{
		`_format_version: "4.0"`:                         `kong.yml:1: the file: _format_version must be "1.1", "2.1" or "3.0"`,
		version + "services:\n- name: a\n   url: x":      "kong.yml:4: ",
		version + "services: []\nservices: []":           "kong.yml:3: duplicate key",
		version + "consumers:\n- username: !hidden":      "kong.yml:3: this YAML tag is not supported",
		version + "service: [{name: a}]":                 `kong.yml:2: the file: unknown field "service"; did you mean services?`,
		version + "services: [{name: a}]":                "kong.yml:2: service a: url or host is required",
		version + "routes: [{paths: [/], service: x}]":   `kong.yml:2: route: service refers to "x", but the file has no such service`,
		version + "plugins: [{name: jwt, route: x}]":     `kong.yml:2: plugin jwt: route refers to "x", but the file has no such route`,
		version + "services: [{url: 'http://$MISSING'}]": "kong.yml:2: the environment variable MISSING is not set",
		withRoutes("{name: r, hosts: [a b]}"):            "kong.yml:6: route r: hosts must be",
		withRoutes("{name: r}"):                          "kong.yml:6: route r: paths or one of",
		withRoutes("{name: r, paths: /a}"):               "kong.yml:6: route r: paths must be a list",
		withRoutes("{name: r, expression: '(a =='}"):     "kong.yml:6: route r: expression cannot be parsed",

		withRoutes(
			"{name: r, paths: [/], plugin: [{name: jwt}]}",
		): `kong.yml:6: route r: unknown field "plugin"; did you mean plugins?`,
		withRoutes(
			"{name: r, paths: [/], plugins: [{name: jwt, enabled: maybe}]}",
		): "kong.yml:6: plugin jwt: enabled must be true or false",
		withRoutes(
			"{name: r, paths: [/], plugins: [{name: acl, config: {allow: []}}]}",
		): "kong.yml:6: plugin acl: allow or deny is required",
		withRoutes(
			"{name: r, paths: [/], plugins: [{name: ip-restriction, config: {allow: [x]}}]}",
		): "kong.yml:6: plugin ip-restriction: allow must list IP addresses",
		withRoutes(
			"{name: r, paths: [/], plugins: [{name: acl, config: {allow: [a]}}, {name: acl}]}",
		): "kong.yml:6: plugin acl is already configured",
		"{\"_format_version\": \"3.0\",\n\"services\": [\n{\"name\": \"a\", \"port\": \"x\", \"host\": 1}]}": "kong.yml:3: service a: port must be a number",
	} {
		if !kong.Detect([]byte(text)) {
			t.Errorf("not detected:\n%s", text)
		}
		if result, err := kong.Convert(file(text), options()); result != nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s\ngot %v, want %s", text, err, want)
		}
	}
	if kong.Detect([]byte(`{"openapi": "3.0.0", "components": {"_format_version": {}}}`)) {
		t.Error("an OpenAPI document that mentions _format_version was taken for Kong's")
	}
}

func TestVariables(t *testing.T) {
	result := convert(t, version+`# $IN_A_COMMENT
services:
- name: s
  url: "http://${HOST}:${{ env "DECK_PORT" }}${BASE:-/v1}"
  routes:
  - name: r
    paths: [/$HOST/$$HOST/$lower]
    strip_path: ${{ env "DECK_STRIP" | toBool }}
    plugins: [{name: cors, config: {origins: $ORIGINS}}, {name: request-termination, config: {message: $TRICKY}}]
consumers:
- {username: ada, keyauth_credentials: [{key: $optional}, {key: "{vault://env/key}"}]}
`)

	want := []string{
		"r [/orders/$HOST/$lower*]", `cors {"origins":["https://a.example"]}`,
		"caddy header Content-Type application/json\nrespond * `{\"message\":\"a\\\" #b: [\"}` 503",
	}
	if diff := cmp.Diff(want, append(routes(result), steps(result, "r")...)); diff != "" {
		t.Errorf("route and steps with expanded variables (-want +got):\n%s", diff)
	}

	hash, _ := resource.HashValue(environment["KEY"])
	all, _ := json.Marshal(result.Objects)
	if !strings.Contains(string(all), `"http://orders:8080/v1"`) {
		t.Errorf("the converted resources lack the expanded URL http://orders:8080/v1: %s", all)
	}
	if n := strings.Count(string(all), `"hash"`); n != 1 {
		t.Errorf("the converted resources have %d key hashes, want 1: %s", n, all)
	}
	if !strings.Contains(string(all), hash) {
		t.Errorf("the converted resources lack %s, the hash of the variable KEY: %s", hash, all)
	}

	const wantFinding = "12: not converted: a key of consumer ada is left out, " +
		"because the environment variable optional is not set\n"
	if got := findings(result); got != wantFinding {
		t.Errorf("findings with an unset variable = %q, want %q", got, wantFinding)
	}
}

// As in decK, a value is part of the YAML. Findings keep the lines of the file, and errors show no value.
func TestVariablesWithStructure(t *testing.T) {
	const head = version + "routes: [{name: r, paths: [/]}]\nplugins:\n- name: key-auth\n- name: acl\n  config:\n    "
	const tail, deck = "\n- name: prometheus\n", `${{ env "DECK_A" }}`
	with := func(value string) kong.Options {
		return kong.Options{Namespace: "default", Getenv: func(string) string { return value }}
	}

	want := convert(t, head+"deny: [a, b]"+tail)
	for _, c := range [][2]string{
		{"deny: [" + deck + "]", "a, b"},
		{"deny: " + deck, `["a", "b"]`},
		{`deny: ["` + deck + `"]`, `a", "b`},
		{`${{ env "DECK_A" | indent 4 }}`, "deny:\n- a\n- b\n"},
		{"deny: [${A}]", "a,'b'"},
	} {
		got, err := kong.Convert(file(head+c[0]+tail), with(c[1]))
		if err != nil {
			t.Errorf("Convert of %q with the value %q: %v", c[0], c[1], err)
			continue
		}

		if !cmp.Equal(steps(got, "r"), steps(want, "r")) {
			t.Errorf("steps for %q with the value %q = %q, want %q", c[0], c[1], steps(got, "r"), steps(want, "r"))
		}
		if findings(got) != findings(want) {
			t.Errorf("findings for %q with the value %q = %q, want %q", c[0], c[1], findings(got), findings(want))
		}
	}

	if _, err := kong.Convert(file(head+"deny: "+deck+tail), with("*hidden")); err == nil ||
		strings.Contains(err.Error(), "hidden") {
		t.Errorf("Convert with invalid YAML in a variable = %v, want an error that does not show the value", err)
	}
}

func TestSharedConfigurationIsMergedDeeply(t *testing.T) {
	result := convert(
		t,
		withRoutes(
			"{name: r, paths: [/], plugins: [{name: response-transformer, _config: a, config: {remove: {headers: [X]}}}]}",
		)+
			"_plugin_configs: {a: {remove: {json: [password]}}}",
	)
	if got := findings(result); !strings.HasPrefix(got, "7: not converted: plugin response-transformer: remove.json") {
		t.Errorf("findings = %q, want the shared remove.json of line 7 reported first, as not converted", got)
	}
}

func TestPublicRouteTakesRequests(t *testing.T) {
	for path, want := range map[string]bool{"~/u$": false, "~/u/[^/]+/x$": false, "~/u/[a-z]+$": true} {
		got := findings(convert(t, withRoutes(
			"{paths: ['"+path+"'], regex_priority: 1}", "{paths: ['~/u/[^/]+$'], plugins: [{name: key-auth}]}",
		)))
		if strings.Contains(got, "takes requests") != want {
			t.Errorf("public route %s: reported as taking requests = %v, want %v; findings:\n%s",
				path, !want, want, got)
		}
	}
}

func TestOnlyUnguardedRoutesBecomePublic(t *testing.T) {
	deny := options()
	deny.DenyByDefault = true
	for plugin, want := range map[string]bool{
		"cors": true, "key-auth": false, "jwt": false, "opa": false, "request-termination": false,
		"key-auth, config: {anonymous: guest}":    true,
		"ip-restriction, config: {deny: ['::1']}": true, "ip-restriction, config: {allow: ['::1']}": false,
	} {
		result, err := kong.Convert(
			file(withRoutes("{paths: [/], plugins: [{name: "+plugin+"}]}")+"consumers: [{username: guest}]"), deny,
		)
		if err != nil || result.Objects[len(result.Objects)-1].(*resource.Route).Public != want {
			t.Errorf("%s: public should be %v; error: %v", plugin, want, err)
		}
	}
}

const withSecrets = version + `
consumers:
- username: ada
  keyauth_credentials: [{key: $KEY}, {key: hidden-short}]
  basicauth_credentials: [{username: ada, password: hidden-password}]
  jwt_secrets: [{key: a, secret: $JWT_SECRET}, {key: b, secret: hidden-literal-0123456789-0123456789}, {key: c, secret: hidden}]
services:
- name: s
  url: http://user:hidden@up/?key=hidden
  plugins: [{name: cors, config: {origins: [https://one.example.com, https://two.example.com, https://three.example.com]}}]
  routes:
  - {name: a, paths: [/a], plugins: [{name: jwt}, {name: basic-auth}, {name: ldap-auth, config: {password: hidden}}]}
  - {name: b, paths: [/b], headers: {X-Token: [hidden]}, plugins: [{name: key-auth}]}
  - name: c
    paths: [/c]
    plugins:
    - name: request-transformer
      config: {add: {headers: ["Authorization: Bearer hidden-token", "X-Other:$(headers.a == '$KEY' and 'hidden-value')"], querystring: ["api_key:hidden"]}}
`

// The files load to the same resources, and only those in secrets/ contain a secret.
func TestFiles(t *testing.T) {
	result := convert(t, withSecrets)
	files, err := result.Files(manifest.Writer{})
	if err != nil {
		t.Fatal(err)
	}

	dir, public := t.TempDir(), findings(result)
	for _, f := range files {
		name := filepath.Join(dir, f.Name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, f.Content, 0o600); err != nil {
			t.Fatal(err)
		}
		if !f.Secret {
			public += string(f.Content)
		}
	}

	for _, want := range []string{
		`value: "{env.KEY}"`,
		`data: "{env.JWT_SECRET}"`,
		"cors: *cors",
		"# Line 13: plugin ldap-auth has no equivalent",
	} {
		if !strings.Contains(public, want) {
			t.Errorf("%s is missing from\n%s", want, public)
		}
	}
	if strings.Contains(public, "hidden") {
		t.Errorf("a secret is in\n%s", public)
	}

	loaded, err := manifest.Load([]string{dir}, func(name string) (string, bool) { return environment[name], true })
	if err != nil {
		t.Fatal(err)
	}
	got, want := map[resource.Key]resource.Object{}, map[resource.Key]resource.Object{}
	for _, r := range loaded {
		got[r.Key()] = r.Object
	}

	for _, obj := range result.Objects {
		want[obj.Key()] = obj
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("resources loaded from the written files (-want +got):\n%s", diff)
	}
}

func TestPasswordHashesAreReused(t *testing.T) {
	first, again := convert(t, withSecrets), options()
	for _, obj := range first.Objects {
		if holder, ok := obj.(resource.PolicyHolder); ok {
			for _, step := range holder.Steps() {
				again.AddPasswordHashes(step.Options)
			}
		}
	}

	diffWith := func(password string) string {
		second, err := kong.Convert(file(strings.Replace(withSecrets, "hidden-password", password, 1)), again)
		if err != nil {
			t.Fatalf("converting with the password %q: %v", password, err)
		}
		return cmp.Diff(steps(first, "a"), steps(second, "a"))
	}

	if diff := diffWith("hidden-password"); diff != "" {
		t.Errorf("the steps with the same password (-first +second):\n%s", diff)
	}
	if diffWith("another") == "" {
		t.Errorf("with another password, the steps are still %v, want a new hash", steps(first, "a"))
	}
}

func BenchmarkConvert(b *testing.B) {
	for _, n := range []int{1000, 10000} {
		var all []string
		for i := range n / 2 {
			all = append(
				all,
				fmt.Sprintf("{paths: [/api/%d/], plugins: [{name: key-auth}]}", i),
				fmt.Sprintf("{hosts: [h%d.example], paths: [/app]}", i),
			)
		}

		text := file(withRoutes(all...))
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				if _, err := kong.Convert(text, options()); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

func TestMaxPasswords(t *testing.T) {
	limited := options()
	limited.MaxPasswords = 1
	text := `{_format_version: "3.0", services: [{url: "http://a", routes: [{paths: [/a]}]}], plugins: [{name: basic-auth}], consumers: [
		{username: a, basicauth_credentials: [{username: a, password: one}]},
		{username: b, basicauth_credentials: [{username: b, password: two}]}]}`
	if _, err := kong.Convert(file(text), limited); err == nil ||
		!strings.Contains(err.Error(), "more than 1 basic-auth passwords") {
		t.Errorf("got %v", err)
	}
}

func TestDroppedHeaders(t *testing.T) {
	for _, field := range []string{
		"headers: {x_v: [a]}",
		"plugins: [{name: rate-limiting, config: {hour: 1, limit_by: header, header_name: x_v}}]",
		"plugins: [{name: correlation-id, config: {header_name: x_v}}]",
		"plugins: [{name: request-transformer, config: {replace: {headers: ['x_v:v']}}}]",
		"plugins: [{name: request-termination, config: {trigger: x_v}}]",
		"plugins: [{name: request-transformer, config: {rename: {headers: ['x_v:v']}}}]",
	} {
		got := findings(convert(t, withRoutes("{paths: [/], "+field+"}")))
		if !strings.Contains(got, "a header that Caddy drops") {
			t.Errorf("%s: findings %q", field, got)
		}
	}
}

func TestDroppedHashHeader(t *testing.T) {
	text := withRoutes("{paths: [/]}") +
		"upstreams: [{name: up, algorithm: consistent-hashing, hash_on: header, hash_on_header: x_v, targets: [{target: a}, {target: b}]}]"
	if got := findings(convert(t, text)); !strings.Contains(got, "a header that Caddy drops") {
		t.Errorf("findings for hashing on x_v = %q, want one about a header that Caddy drops", got)
	}
}
