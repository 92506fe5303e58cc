package manifest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

func readWithVariables(namespace, text string) (Files, error) {
	env := map[string]string{
		"N": "7", "ON": "true", "TIME": "2s", "URLS": "http://a, http://b", "CODES": "502,503", "NONE": "[]",
		"ARRAY": `["a,b", "c"]`, "TEXT": `", "x": "{env.N}`, "GAP": "a,,b", "UNSET": "", "DAY": "2099-01-02",
		"SPLIT": `[{"service": "a", "weight": 2}]`, "STEPS": `[{"key-auth": {}}]`,
	}
	listed := slices.Collect(maps.Keys(env))
	env["HIDDEN"] = "hunter2"
	return Reader{
		LookupEnv:            func(name string) (string, bool) { return env[name], env[name] != "" },
		UnrestrictedEnvNames: listed, Namespace: namespace, Stdin: strings.NewReader(text),
	}.Read([]string{Stdin})
}

func TestVariablesOfEachType(t *testing.T) {
	t.Parallel()
	const (
		service = "services: [{name: s, urls: [http://a], "
		route   = "routes: [{name: r, paths: [/], "
		data    = "documents: [{id: d, collection: c, data: "
	)

	for _, c := range [][2]string{
		{`services: [{name: {env.N}, urls: {env.URLS}`, `"name":"7","urls":["http://a","http://b"]`},
		{`services: [{name: s, urls: ["{env.URLS...}", http://c]`, `["http://a","http://b","http://c"]`},
		{`services: [{name: s, urls: ["{env.URLS}"]`, `urls[0]`},
		{service + `retries: "{env.N}"`, `"retries":7`},
		{service + `retries: {env.N}`, `"retries":7`},
		{service + `retries: {env.TIME}`, `must be an integer`},
		{service + `retries: {env.HIDDEN}`, `--env HIDDEN`},
		{service + `retries: {env.CODES...}`, `a single value is needed`},
		{service + `tlsSkipVerify: "{env.ON}"`, `"tlsSkipVerify":true`},
		{service + `requestTimeout: {env.TIME}`, `"requestTimeout":2000000000`},
		{service + `requestTimeout: "{env.N}s"`, `"requestTimeout":7000000000`},
		{service + `requestTimeout: "{env.N}"`, `unit`},
		{service + `retryOn: "{env.CODES}"`, `"retryOn":[502,503]`},
		{data + `"{env.ARRAY...}"`, `"data":["a,b","c"]`},
		{data + `["{env.CODES}"]`, `["502,503"]`},
		{service + `tags: "{env.GAP}"`, `without empty items`},
		{service + `tags: "{env.HIDDEN}"`, `--env HIDDEN`},
		{service + `proxy: {health_checks: {passive: {fail_duration: 1s, max_fails: {env.N}}}}`, `"max_fails":7`},
		{service + `proxy: {health_checks: {passive: {max_fails: {env.HIDDEN}}}}`, `--env HIDDEN`},
		{service + `use: [cors: {origins: "{env.URLS...}"}]`, `"origins":["http://a","http://b"]`},
		{service + `use: [cors: {origins: "{env.HIDDEN...}"}]`, `--env HIDDEN`},
		{service + `use: [{module: m, options: {a: {env.NONE}}}]`, `"a":"[]"`},
		{service + `use: "{env.STEPS}"`, `"use":[{"key-auth":{}}]`},
		{route + `split: [{service: "{env.N}", weight: "{env.N}"}]`, `{"service":"7","weight":7}`},
		{route + `split: [{service: a, weight: {env.N}}]`, `"weight":7`},
		{route + `split: [{service: a, weight: "{env.TIME}"}]`, `must be an integer`},
		{route + `split: [{service: a, weight: "{env.HIDDEN}"}]`, `--env HIDDEN`},
		{route + `split: "{env.SPLIT}"`, `"weight":2`},
		{route + `split: {env.HIDDEN}`, `--env HIDDEN`},
		{data + `{z: {env.N}, a: "{env.N}", b: {env.ARRAY}, c: 1.10}`, `{"z":7,"a":"7","b":["a,b","c"],"c":1.10}`},
		{data + `{a: {env.TEXT}}`, `{"a":"\", \"x\": \"{env.N}"}`},
		{data + `[{env.NONE...}, {env.CODES...}, {env.NONE...}, {env.NONE...}]`, `"data":[502,503]`},
		{data + `{a: "{env.UNSET}"}`, `UNSET is not set`},
		{data + `{a: "{env.N} {file.x} ${Y}"}`, `"7 {file.x} ${Y}"`},
		{data + `{}, expiresAt: {env.DAY}`, `"expiresAt":"2099-01-0`},
	} {
		files, err := readWithVariables("", c[0]+"}]")
		got := []byte(fmt.Sprint(err))
		if err == nil {
			got, _ = resource.Encode(files.Resources[0].Object)
		}

		if !bytes.Contains(got, []byte(c[1])) {
			t.Errorf("reading %s gave %s, want %s in it", c[0], got, c[1])
		}
		if bytes.Contains(got, []byte("hunter2")) {
			t.Errorf("reading %s gave %s, want the hidden value hunter2 left out", c[0], got)
		}
		if files.Warnings != nil {
			t.Errorf("reading %s warned %v, want no warnings", c[0], files.Warnings)
		}
	}
}

func TestVariableThatStaysText(t *testing.T) {
	t.Parallel()
	const data = `{"a":"{env.HIDDEN}","b":{"env.HIDDEN":null}}`
	const text = "consumers: [{name: c, data: " + data + "}]"
	expect := func(files Files, err error, warnings int) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		got := files.Resources[0].Object.(*resource.Consumer).Data
		if string(got) != data || strings.Count(fmt.Sprint(files.Warnings), string(lint.VariableAsText)) != warnings {
			t.Errorf("got %s with %v, want %d warnings", got, files.Warnings, warnings)
		}
	}

	files, err := readWithVariables("", text)
	expect(files, err, 1)
	files, err = ReadUpload("f.yaml", []byte(text), "")
	expect(files, err, 1)
	var export bytes.Buffer
	if err := (Writer{}).Write(&export, []resource.Object{files.Resources[0].Object}); err != nil {
		t.Fatal(err)
	}

	files, err = readString(Reader{UnrestrictedEnvNames: []string{"HIDDEN"}}, export.String())
	expect(files, err, 0)
}

// Without a digest, a reload would not notice that the files were edited.
func TestDigestWithTypedVariables(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{"": true}
	for _, field := range []string{"retries: {env.A}", "retries: {env.B}", "retryOn: ['{env.A}']", "use: '{env.A}'"} {
		dir := unpack(t, "-- f.yaml --\nservices: [{name: s, urls: {env.URLS}, "+field+"}]\n")
		digest := Digest([]string{dir}, nil)
		if seen[digest] {
			t.Errorf("%s: the digest %q is not new", field, digest)
		}
		seen[digest] = true
	}
}

func TestGuardsOfMovedRoutes(t *testing.T) {
	t.Parallel()
	const keyed = "{name: default, use: [key-auth: {}]}"
	for _, c := range []struct {
		namespaces, storedSteps, lost string
		warnings                      int
	}{
		{"{use: [key-auth: {}]}", "[]", "", 0},
		{keyed, "[]", "key-auth", 1},
		{keyed, `[{"key-auth":{}}]`, "", 1},
		{keyed, `[{"key-auth":{},"when":"false"}]`, "key-auth", 1},
		{keyed + ", {name: staging}", "[]", "", 1},
		{"{name: default, use: [cors: {}, headers: {}]}", "[]", "", 1},
		{"{name: prod, denyByDefault: true, use: [module: m]}", "[]", "denyByDefault, module m", 1},
		{"{name: a, denyByDefault: true}, {name: b}", "[]", "", 2},
	} {
		files, err := readWithVariables("staging", "routes: [{name: r, paths: [/]}]\nnamespaces: ["+c.namespaces+"]")
		if err != nil {
			t.Fatal(err)
		}
		err = files.CheckNoGuardsLost(func() (*resource.Namespace, error) {
			return &resource.Namespace{Name: "staging", Use: []byte(c.storedSteps)}, nil
		})
		refusedRightly := (err == nil) == (c.lost == "") && strings.Contains(fmt.Sprint(err), c.lost)
		if !refusedRightly || len(files.Warnings) != c.warnings {
			t.Errorf("%+v: %v, with %v", c, err, files.Warnings)
		}
	}
}

func TestGuardsOfMovedPublicRoutes(t *testing.T) {
	t.Parallel()
	const settings = "denyByDefault"
	for _, c := range []struct{ namespaceSteps, routeSteps, serviceSteps, otherRoute, lost string }{
		{},
		{routeSteps: "cors: {}, module: m, caddy: respond ok"},
		{otherRoute: "{name: b, paths: [/b], namespace: default}"},
		{namespaceSteps: "ip: {}"},
		{namespaceSteps: "key-auth: {}", lost: "key-auth"},
		{namespaceSteps: `{ip: {}, when: "path('/a')"}`, lost: settings},
		{otherRoute: "{name: b, paths: [/b]}", lost: settings},
		{routeSteps: `{key-auth: {}, when: "path('/a')"}`, lost: settings},
		{routeSteps: "{module: m, guard: true}", lost: settings},
		{serviceSteps: "key-auth: {}", lost: settings},
	} {
		files, err := readWithVariables("staging", fmt.Sprintf(`
namespaces: [{name: default, denyByDefault: true, use: [%s]}]
services: [{name: s, urls: [http://s.test], use: [%s]}]
routes: [{name: r, paths: [/*], service: s, public: true, use: [%s]}, %s]
`, c.namespaceSteps, c.serviceSteps, c.routeSteps, c.otherRoute))
		if err != nil {
			t.Fatal(err)
		}

		err = files.CheckNoGuardsLost(func() (*resource.Namespace, error) {
			return &resource.Namespace{Name: "staging", Use: []byte(`[{"ip":{}}]`)}, nil
		})
		_, lost, _ := strings.Cut(fmt.Sprint(err), "namespace default: ")
		lost, _, _ = strings.Cut(lost, ";")
		if lost != c.lost || len(files.Warnings) != 1 {
			t.Errorf("%+v: %v, with %v", c, err, files.Warnings)
		}
	}
}
