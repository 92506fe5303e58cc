package requests

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func basicAuth(secret string) fields { return fixture.With("basic-auth", fields{"secret": secret}) }

// expectLogin sends a request with credentials of the form name:password.
func expectLogin(g *fixture.Gateway, path, credentials string, want int) {
	g.T.Helper()
	header := http.Header{"Authorization": {fixture.BasicLogin(credentials)}}
	if got := g.Do(harness.Request{URL: path, Header: header}); got.Status != want {
		g.T.Errorf("%s as %q: got %d, want %d", path, credentials, got.Status, want)
	}
}

func TestBasicAuthWithHtpasswdAndCurl(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("the client is curl: ", err)
	}
	users := "# staff\r\n" + strings.ReplaceAll(fixture.Htpasswd(t, "ada", "open:sesame"), "\n", "\r\n") +
		fixture.Htpasswd(t, "zoë", "pässword", "-B") + fixture.Htpasswd(t, "old", "sha", "-s")

	g := fixture.Start(t, fixture.Caddyfile)
	g.SetNamespace(`"denyByDefault": true`)
	g.Service("up", fields{"identityHeaders": fields{"X-User": "sub"}}, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.On("/staff", fixture.Use(basicAuth("staff")))
	expectLogin(g, "/staff", "ada:open:sesame", http.StatusServiceUnavailable)

	fixture.WriteFile(t, g.Caddy, "staff.htpasswd", users)
	fixture.WriteFile(t, g.Caddy, "staff.yaml", `secrets: [{name: staff, data: "{file.staff.htpasswd}"}]`)
	g.WantText("apply", g.CLI("apply", "-f", "staff.yaml"), "line 4: the hash must be", "only usable lines count")

	for user, password := range map[string]string{"ada": "open:sesame", "zoë": "pässword"} {
		// With --anyauth, curl sends the password only after it has understood the challenge.
		out, err := g.Command(t.Context(), "curl", "-sS", "--anyauth", "-u", user+":"+password, g.Site+"/staff").
			Output()
		var echo harness.Echo
		if err != nil || json.Unmarshal(out, &echo) != nil {
			t.Fatalf("curl as %s: got %q and the error %v, want an echo", user, out, err)
		}
		if echo.Headers["X-User"] != user || echo.Headers["Authorization"] != "" {
			t.Errorf("the upstream got %v, want the user %s and no Authorization", echo.Headers, user)
		}
	}

	// An unknown user is compared with the hash of another, whose password must not admit it.
	for _, wrong := range []string{"ada:guess", "ada:", "ada", "Ada:open:sesame", "eve:open:sesame", "eve:pässword", "old:sha"} {
		expectLogin(g, "/staff", wrong, http.StatusUnauthorized)
	}

	g.Put("secret", "staff", fields{"data": fixture.Htpasswd(t, "ada", "another")})
	expectLogin(g, "/staff", "ada:open:sesame", http.StatusUnauthorized)
	expectLogin(g, "/staff", "ada:another", http.StatusOK)

	g.Put("secret", "staff", fields{"data": "# no users"})
	expectLogin(g, "/staff", "ada:another", http.StatusServiceUnavailable)
}

func TestBasicAuthOptions(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Put("secret", "staff", fields{"data": fixture.AdaHtpasswd})
	g.Put("secret", "admins", fields{"data": strings.Replace(fixture.AdaHtpasswd, "ada", "bob", 1)})
	key := fixture.With("key-auth", fields{})
	g.On(
		"/forward",
		fixture.Use(fixture.With("basic-auth", fields{"secret": "staff", "forward": true, "realm": `a "b"`})),
	)
	g.On("/twice", fixture.Use(key, basicAuth("staff"), key, basicAuth("staff")))
	g.On("/admin", fixture.Use(basicAuth("staff"), basicAuth("admins")))
	g.On("/public", fixture.Use(fields{"caddy": "request_header -Authorization"})) // the guide's step for other routes

	login := http.Header{"Authorization": {fixture.AdaLogin}, "X-Api-Key": {fixture.AdaKey}}
	for path, want := range map[string]string{"/forward": fixture.AdaLogin, "/twice": "", "/public": ""} {
		if got := g.Echo(harness.Request{URL: path, Header: login}).Headers["Authorization"]; got != want {
			t.Errorf("%s: the upstream got the Authorization %q, want %q", path, got, want)
		}
	}
	expectLogin(g, "/admin", "ada:open sesame", http.StatusUnauthorized)

	const challenge = `Basic realm="a \"b\"", charset="UTF-8"`
	for _, values := range [][]string{nil, {"Basic"}, {"Basic !"}, {"Bearer a"}, {fixture.AdaLogin, "Basic Ym9iOg=="}} {
		got := g.Do(harness.Request{URL: "/forward", Header: http.Header{"Authorization": values}})
		if got.Status != http.StatusUnauthorized || got.Header.Get("WWW-Authenticate") != challenge {
			t.Errorf("Authorization %q: got %s, want 401 with the challenge %s", values, got, challenge)
		}
	}

	for want, options := range map[string]fields{
		"secret is required":                  {},
		"secret must be the name of a secret": {"secret": fixture.AdaHtpasswd},
		"realm must be one line":              {"secret": "staff", "realm": "a\nb"},
	} {
		route := fields{"paths": []string{"/bad"}, "service": "up", "use": []any{fixture.With("basic-auth", options)}}
		g.WantText("the error", fmt.Sprint(g.TryPut("route", "bad", route)), want)
	}
}

// namesakes has a route on which each header X-Via selects another way to be the user ada. The route ends with a step.
const namesakes = `
namespaces: [{name: %[1]s}]
domains: [{name: %[1]s, patterns: [%[1]s.test], tls: "off"}]
secrets: [{name: staff, data: %[2]q}, {name: partners, data: %[2]q}]
consumers: [{name: ada}]
keys: [{name: ada, consumer: ada, value: %[3]s}]
services: [{name: up, urls: [%[4]q]}]
routes:
  - name: r
    paths: [/r]
    service: up
    use:
      - {key-auth: {key_header: X-Api-Key}, when: "{header.X-Via}.contains('key')"}
      - {basic-auth: {secret: staff}, when: "{header.X-Via}.contains('staff')"}
      - {basic-auth: {secret: partners}, when: "{header.X-Via}.contains('partners')"}
      - %[5]s
`

// forEachNamesake calls try twice for each of several users called ada. first is true in the first round.
func forEachNamesake(t *testing.T, step string, ways []string, try func(who string, r *http.Request, first bool)) {
	t.Helper()
	g, up := fixture.Start(t, fixture.Caddyfile), harness.NewUpstream(t, "up", harness.HTTP)
	namespaces := []string{"east", "west"}
	for _, namespace := range namespaces {
		text := fmt.Sprintf(namesakes, namespace, fixture.AdaHtpasswd, fixture.AdaKey, up.URL, step)
		fixture.WriteFile(t, g.Caddy, "namesakes.yaml", text)
		g.WantText("apply", g.CLI("apply", "-n", namespace, "-f", "namesakes.yaml"), "+ route "+namespace+"/r")
	}

	for _, first := range []bool{true, false} {
		for _, namespace := range namespaces {
			for _, via := range ways {
				r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, g.Site+"/r", http.NoBody)
				if err != nil {
					t.Fatal(err)
				}

				r.Host = namespace + ".test"
				r.Header.Set("X-Via", via)
				if strings.Contains(via, "key") {
					r.Header.Set("X-Api-Key", fixture.AdaKey)
				}
				if via != "key" {
					r.Header.Set("Authorization", fixture.AdaLogin)
				}
				try(namespace+" "+via, r, first)
			}
		}
	}
}

// openResponse returns a response whose body stays open until the test ends.
func openResponse(t *testing.T, r *http.Request) *http.Response {
	t.Helper()
	res, err := harness.Client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = res.Body.Close() })
	return res
}

func TestBasicAuthNamesakesHaveOwnLimits(t *testing.T) {
	t.Parallel()
	const byUser = `by: "{http.auth.user.id}"`
	for name, tt := range map[string]struct{ step, query string }{
		"rate":            {step: "rate-limit: {limit: 1, window: 24h}"},
		"named rate":      {step: "rate-limit: {limit: 1, window: 24h, name: shared}"},
		"rate by ID":      {step: "rate-limit: {limit: 1, window: 24h, " + byUser + "}"},
		"in flight":       {step: "concurrency: {limit: 1}", query: "events=2"},
		"in flight by ID": {step: "concurrency: {limit: 1, " + byUser + "}", query: "events=2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// A user who also sends the key of the consumer ada is still not that consumer.
			ways := []string{"key", "staff", "key+partners"}
			forEachNamesake(t, tt.step, ways, func(who string, r *http.Request, first bool) {
				want := http.StatusTooManyRequests
				if first {
					want = http.StatusOK
				}

				r.URL.RawQuery = tt.query
				if got := openResponse(t, r).StatusCode; got != want { //nolint:bodyclose // the test's end closes it
					t.Errorf("%s, first request %t: got %d, want %d", who, first, got, want)
				}
			})
		})
	}
}

func TestBasicAuthNamesakesHaveOwnCacheEntries(t *testing.T) {
	t.Parallel()
	ways := []string{"key", "staff", "partners", "key+partners"}
	forEachNamesake(t, "cache: {ttl: 1h}", ways, func(who string, r *http.Request, first bool) {
		r.Header.Set("Host", r.Host)
		got, err := harness.Do(t.Context(), harness.Request{URL: r.URL.String(), Header: r.Header})
		if err != nil {
			t.Fatal(err)
		}

		if status := got.Header.Get("Cache-Status"); strings.Contains(status, "hit") == first {
			t.Errorf("%s: got the Cache-Status %q, want a hit: %t", who, status, !first)
		}
	})
}

// Traefik's users keep their hashes in Compose files, where each dollar sign is doubled.
func TestPlanNotesDoubledDollarSigns(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	fixture.WriteFile(t, g.Caddy, "staff.yaml", `secrets: [{name: staff, data: "{file.staff.htpasswd}"}]`)

	const note = "note: the secret staff has password hashes with $$"
	users := fixture.AdaHtpasswd + "\r\n" + fixture.Htpasswd(t, "bob", "sesame", "-B")
	for _, tt := range []struct {
		name, file string
		notes      int
	}{
		{"doubled", strings.ReplaceAll(users, "$", "$$"), 1},
		{"usable", users, 0},
		{"no hash", "price:$$5", 0},
	} {
		fixture.WriteFile(t, g.Caddy, "staff.htpasswd", tt.file)

		output := g.CLI("apply", "-f", "staff.yaml")
		if got := strings.Count(output, note); got != tt.notes {
			t.Errorf("%s: got %d notes, want %d:\n%s", tt.name, got, tt.notes, output)
		}
	}
}
