package requests

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const (
	signingSecret = "a-signing-secret-that-is-only-for-these-tests"

	// redactingModule needs the whole body, so a revalidation, a range or a HEAD is repeated.
	redactingModule = `export const responseModifier = async (ctx, upstream) => {
		if (upstream.statusCode !== 200) return;
		const user = await upstream.json();
		delete user.password;
		upstream.writeJson(user);
	};`
)

// tokenOfUser returns a word for [fixture.Gateway.Send] with a token. Its plan is not that of the consumer.
func tokenOfUser(name string) string {
	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Sprintf(`{"sub": %q, "plan": "gold", "exp": 4102444800}`, name)
	signed := encode([]byte(`{"alg": "HS256"}`)) + "." + encode([]byte(claims))

	mac := hmac.New(sha256.New, []byte(signingSecret))
	mac.Write([]byte(signed))
	return "Cookie=token=" + signed + "." + encode(mac.Sum(nil))
}

func tokenStep() fields {
	return fixture.With("jwt", fields{"secret": "signing", "cookie": "token"})
}

// startProfile returns the URL of an upstream that supports conditions and ranges.
func startProfile(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"1"`)
		http.ServeContent(w, r, "me.json", time.Time{}, strings.NewReader(`{"name": "ada", "password": "secret"}`))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// wantTotals waits until the usage report has exactly these amounts, by quota and consumer or user.
func wantTotals(g *fixture.Gateway, want map[string]int64) {
	g.T.Helper()
	g.Eventually(func() error {
		got := map[string]int64{}
		for _, row := range gjson.Parse(g.CLI("usage", "-o", "json")).Array() {
			if used := row.Get("used").Int(); used > 0 {
				got[row.Get("quota").Str+" "+row.Get("consumer").Str+row.Get("user").Str] += used
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			return fmt.Errorf("billed requests (-want +got):\n%s", diff)
		}
		return nil
	})
}

// generateBilledSteps returns the steps of a namespace, a route and a service. Among them are key-auth and quota.
func generateBilledSteps(random *rand.Rand, quota fields) (lists [3][]fields) {
	maintenance := fields{"when": "header({'X-Closed': '*'})", "caddy": `respond "back soon" 503`}
	steps := []fields{fixture.With("key-auth", fields{}), quota, maintenance}
	for _, optional := range []fields{
		tokenStep(), tokenStep(), quota,
		{"module": "redact"},
		{"module": "mark"},
		fixture.With("rate-limit", fields{"limit": 10_000, "window": "1m"}),
		fixture.With("concurrency", fields{"limit": 10, "plans": fields{"gold": 20}}),
		fixture.With("idempotency", fields{}),
	} {
		if random.IntN(2) == 0 {
			steps = append(steps, optional)
		}
	}

	random.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	for _, step := range steps {
		list := &lists[random.IntN(len(lists))]
		*list = append(*list, step)
	}
	return lists
}

// One request of a client is billed at most once, and to its consumer, whatever the steps and their order.
func TestRequestIsBilledOnceToItsConsumer(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Put("secret", "signing", fields{"data": signingSecret})
	g.Module("redact", redactingModule)
	g.Module("mark", `export const requestModifier = (ctx) => { ctx.request().headers.set("X-Mark", "1") }`)
	profile := startProfile(t)

	served := []string{"GET /r", "HEAD /r", `GET /r If-None-Match="1"`, "GET /r Range=bytes=0-3", "POST /r"}
	want := map[string]int64{}
	random := seedtest.Rand(17, 8)
	for i := range mark.Sample(t, 25, 150) {
		// The quota has room for each request once, so the last one shows whether any has counted twice.
		name := "q" + strconv.Itoa(i)
		lists := generateBilledSteps(random, fixture.With("rate-limit", fields{
			"name": name, "limit": len(served), "window": "month", "plans": fields{"gold": 100},
		}))
		operations, err := json.Marshal([]fixture.Operation{
			{Kind: "namespace", Put: fields{"name": "default", "use": lists[0]}},
			{Kind: "route", Put: fields{"name": "r", "paths": []string{"/r"}, "service": "up", "use": lists[1]}},
			{Kind: "service", Put: fields{"name": "up", "urls": []string{profile}, "use": lists[2]}},
		})
		if err != nil {
			t.Fatal(err)
		}
		g.Apply(`{"operations": ` + string(operations) + `}`)

		user := func() string { return " " + tokenOfUser("user"+strconv.Itoa(random.IntN(3))) }
		for range len(served) + 1 {
			g.Expect("401 GET /r " + badKey + user())
			g.Expect("503 GET /r X-Closed=1 key" + user())
		}

		random.Shuffle(len(served), func(i, j int) { served[i], served[j] = served[j], served[i] })
		for _, request := range served {
			if got := g.Send(request + " key" + user()); got.Status >= http.StatusBadRequest {
				t.Errorf("%s: got %d, want it served", request, got.Status)
			}
		}
		g.Expect("429 GET /r key" + user())
		want[name+" ada"] = int64(len(served))

		if t.Failed() {
			t.Fatalf("the resources are %s", operations)
		}
	}
	wantTotals(g, want)
}

func TestQuotaCountsUsersIfByNamesThem(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Put("secret", "signing", fields{"data": signingSecret})
	g.Module("page", `export const requestHandler = () => new Response("page")`)

	key := fixture.With("key-auth", fields{})
	quota := func(name, by string) fields {
		return fixture.With("rate-limit", fields{"name": name, "limit": 1, "window": "month", "by": by})
	}
	g.Route("by", "up", "", fixture.Use(key, tokenStep(), quota("by", "{http.auth.user.id}")))

	// Without a key, the quota counts the user, also if a step serves the request before an optional key.
	optionalKey := fields{"key-auth": fields{}, "when": "path('/admin')"}
	page := fields{"module": "page", "when": "method('GET')"}
	g.Route("keyless", "up", "", fixture.Use(tokenStep(), quota("keyless", ""), page, optionalKey))

	for _, request := range []string{"GET /by key ", "GET /keyless "} {
		g.Expect("200 " + request + tokenOfUser("eve"))
		g.Expect("200 " + request + tokenOfUser("joe"))
		g.Expect("429 " + request + tokenOfUser("eve"))
	}
	wantTotals(g, map[string]int64{"by eve": 1, "by joe": 1, "keyless eve": 1, "keyless joe": 1})
}

func TestQuotaThatWaitsForKeyLeavesOtherLimitsToTheUser(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, fixture.Caddyfile)
	g.Put("secret", "signing", fields{"data": signingSecret})
	g.Module("noop", `export const requestModifier = () => {}`)

	key, module := fixture.With("key-auth", fields{}), fields{"module": "noop"}
	ofApp := fixture.With("rate-limit", fields{"name": "app", "limit": 100, "window": "month"})
	ofUser := fixture.With("rate-limit", fields{"limit": 1, "window": "1h", "by": "{http.auth.user.id}"})
	g.Route("first", "up", "", fixture.Use(ofUser, ofApp, tokenStep(), module, key))
	g.Route("second", "up", "", fixture.Use(ofApp, ofUser, tokenStep(), module, key))

	for _, request := range []string{"GET /first key ", "GET /second key "} {
		g.Expect("200 " + request + tokenOfUser("eve"))
		g.Expect("200 " + request + tokenOfUser("joe"))
		g.Expect("429 " + request + tokenOfUser("eve"))
	}
	wantTotals(g, map[string]int64{"app ada": 4})
}

func TestRepetitionCountsOnceInSlidingLimit(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	limit := fixture.With("rate-limit", fields{"limit": 2, "window": "1h"})
	g.Service("profile", fixture.Use(limit), startProfile(t))
	g.Route("r", "profile", redactingModule, nil)

	g.Expect("200 HEAD /r\n" + `200 GET /r If-None-Match="1"` + "\n429 HEAD /r")
}

func TestRepetitionOfSiteScriptIsBilledOnce(t *testing.T) {
	t.Parallel()
	g := fixture.StartSite(t, "route {\ndgate_js redact.js\ndgate\n}", map[string]string{"redact.js": redactingModule})
	g.Service("profile", nil, startProfile(t))
	g.Route("r", "profile", "", fixture.Use(
		fixture.With("key-auth", fields{}),
		fixture.With("rate-limit", fields{"name": "q", "limit": 1, "window": "month"}),
	))

	got := g.Do(harness.Request{
		URL: "/r", Header: http.Header{"X-Api-Key": {g.Consumer("ada")}, "If-None-Match": {`"1"`}},
	})
	g.WantText("the revalidated response", got.Body, `{"name":"ada"}`)
	wantTotals(g, map[string]int64{"q ada": 1})
}
