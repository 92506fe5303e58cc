package browser

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// edit replaces the text of one input. The old text occurs once in the resource.
type edit struct{ at, old, new string }

// changeStamps matches the members of a resource that the server sets.
var changeStamps = regexp.MustCompile(`,?"(version|createdAt|updatedAt)":[^,}]+`)

// wantOnlyEdit makes an edit in the form of a resource, and checks that saving it changes no other byte.
func wantOnlyEdit(t *testing.T, c *harness.Caddy, p page, path string, e edit) {
	t.Helper()
	stored := func() string { return changeStamps.ReplaceAllString(get(t, c, path), "") }
	inJSON := strings.NewReplacer("\n", `\n`, "\t", `\t`).Replace
	before := stored()
	if n := strings.Count(before, inJSON(e.old)); n != 1 {
		t.Fatalf("%q occurs %d times, want once, in %s", e.old, n, before)
	}

	p.openForm(path)
	p.replace(e.at, e.new)
	p.save()
	if got, want := stored(), strings.Replace(before, inJSON(e.old), inJSON(e.new), 1); got != want {
		t.Errorf("after an edit of %s:\n got %s\nwant %s", e.at, got, want)
	}
}

// openForm shows the form of a stored resource with all its sections and steps open.
func (p page) openForm(path string) {
	p.t.Helper()
	p.show("#/" + path)
	p.see(".head", "version")
	p.run(`(document.querySelectorAll(".form details").forEach((e) => (e.open = true)), "")`)
}

// oddCondition changes its meaning if it loses its line break.
const oddCondition = " path('/c/admin/*')  // staff\n\t|| path('/c/billing/*') "

// policyEdits has for each policy the options that it needs, and an edit of one of them.
var policyEdits = map[string]struct {
	options []string
	edit    edit
}{
	"auth": {
		[]string{`"any":[{"key-auth":{"headers":{},"key_query":"old-key","forward":false}}]`},
		edit{"key-auth.key_query", "old-key", "new-key"},
	},
	"authenticate": {
		[]string{`"module":"login"`, `"options":{"z":" a\n","7":false,"y":"old-text"}`},
		edit{"authenticate.options.y", "old-text", "new-text"},
	},
	"basic-auth": {
		[]string{`"secret":"staff"`, `"realm":"old-realm"`}, edit{"basic-auth.realm", "old-realm", "new-realm"},
	},
	"cache":       {[]string{`"ttl":"17m"`, `"stale":"3600s"`}, edit{"cache.ttl", "17m", "18m"}},
	"concurrency": {[]string{`"limit":17`}, edit{"concurrency.limit", "17", "18"}},
	"cors": {
		[]string{`"origins":["https://a.example"]`}, edit{"cors.origins[0]", "https://a.example", "https://b.example"},
	},
	"headers": {
		[]string{`"response_set":{"X-B":"old-text","X-A":""}`},
		edit{"headers.response_set.X-B", "old-text", "new-text"},
	},
	"idempotency": {[]string{`"ttl":"17h"`}, edit{"idempotency.ttl", "17h", "18h"}},
	"ip":          {[]string{`"deny":"10.0.0.1"`}, edit{"ip.deny[0]", "10.0.0.1", "10.0.0.2"}},
	"jwt": {
		[]string{`"secret":"signing"`, `"audience":["old-shop"," lead","two\nlines "]`},
		edit{"jwt.audience[0]", "old-shop", "new-shop"},
	},
	"key-auth": {[]string{`"key_query":"old-key"`}, edit{"key-auth.key_query", "old-key", "new-key"}},
	"llm": {
		[]string{`"models":{"fast":[{"model":"mini"}]}`, `"max_body":"3MiB"`}, edit{"llm.max_body", "3MiB", "4MiB"},
	},
	"mirror": {[]string{`"service":"up"`, `"share":"17%"`}, edit{"mirror.share", "17%", "18%"}},
	"oidc": {
		[]string{`"issuer":"UPSTREAM"`, `"client_id":"old-shop"`, `"secret":"signing"`},
		edit{"oidc.client_id", "old-shop", "new-shop"},
	},
	"rate-limit": {
		[]string{`"limit":5`, `"window":"17m"`, `"plans":{"gold":9,"10":"unlimited"}`},
		edit{"rate-limit.window", "17m", "18m"},
	},
	"redirect": {[]string{`"host":"old.example"`}, edit{"redirect.host", "old.example", "new.example"}},
	"signed-url": {
		[]string{`"secret":"signing"`, `"max_lifetime":"17h"`}, edit{"signed-url.max_lifetime", "17h", "18h"},
	},
	"validate": {
		[]string{`"body":{"required":[],"properties":{"b":{},"1":{}}}`, `"max_body":"3MiB"`},
		edit{"validate.max_body", "3MiB", "4MiB"},
	},
	"websocket": {[]string{`"max_message":"17KiB"`}, edit{"websocket.max_message", "17KiB", "18KiB"}},
}

// emptyValueOf returns the JSON of an option that a form shows like a missing one, or "" if its type has none.
func emptyValueOf(option policyinfo.Option) string {
	switch {
	case option.Type == "bool":
		return "false"
	case strings.HasPrefix(option.Type, "object of"):
		return "{}"
	case strings.Contains(option.Type, "list of"):
		return "[]"
	}
	return ""
}

// An edit of a step keeps its condition, the order of its options, and each empty option that the policy accepts.
func consoleSavesOnlyEditsOfSteps(t *testing.T, c *harness.Caddy, p page) {
	upstream := harness.NewUpstream(t, "steps", harness.HTTP).URL
	put(t, c, "service/default/up", `{"urls": ["`+upstream+`"]}`)
	put(t, c, "secret/default/signing", `{"data": "kQ3vX8mZp1Lr7TgB5nWc9YdH2sJf6AeU"}`)
	put(t, c, "module/default/login", `{"payload": `+encoded(`export const authenticate = () => null`)+`}`)
	policies, err := policyinfo.List()
	if err != nil {
		t.Fatal(err)
	}

	conditionEdit := edit{"when", oddCondition, "method('GET') // reads\n|| method('HEAD')"}
	random := rand.New(rand.NewPCG(1, 1))
	for _, policy := range policies {
		path := "route/default/" + policy.Name
		store := func(options string) error {
			step := fmt.Sprintf(`{"when":%s,"public":false,%q:%s}`, quoted(oddCondition), policy.Name, options)
			route := fmt.Sprintf(`{"paths": ["/%s/*"], "service": "up", "use": [%s]}`, policy.Name, step)
			return harness.Put(c.Admin+"/dgate/api/v1/"+path, strings.ReplaceAll(route, "UPSTREAM", upstream))
		}
		object := func(members []string) string { return "{" + strings.Join(members, ",") + "}" }

		tt, hasCase := policyEdits[policy.Name]
		options := object(tt.options)
		switch {
		case policy.TakesString:
			options = quoted("header X-A  a\r\n\nheader X-B b\n")
			tt.edit = conditionEdit
		case len(policy.Options) == 0:
			tt.edit = conditionEdit
		case !hasCase:
			t.Fatalf("policyEdits has no case for %s", policy.Name)
		}
		if err := store(options); err != nil {
			t.Errorf("%s: %v", policy.Name, err)
			continue
		}

		members := tt.options
		for _, option := range policy.Options {
			name := quoted(option.Name) + ":"
			isSet := slices.ContainsFunc(members, func(member string) bool { return strings.HasPrefix(member, name) })
			if isSet || emptyValueOf(option) == "" {
				continue
			}

			more := slices.Insert(slices.Clone(members), random.IntN(len(members)+1), name+emptyValueOf(option))
			if store(object(more)) == nil {
				members = more
			}
		}
		t.Run(policy.Name, func(t *testing.T) { wantOnlyEdit(t, c, page{tab{t, p.ctx}}, path, tt.edit) })
	}
}

// An edit of one field keeps all others, in a resource of each kind.
func consoleSavesOnlyEditsOfFields(t *testing.T, c *harness.Caddy, p page) {
	cert, key := resourcetest.Certificate(t, "odd.example")
	const tags = `"tags": ["z", "old-tag", "a"]`
	tag := edit{"tags[1]", "old-tag", "new-tag"}
	expiry := edit{"expiresAt", "2990-01-01T00:00:00Z", "2991-01-01T00:00:00Z"}
	expires := "?expiresAt=" + expiry.old
	code := encoded("// a\r\n\texport const requestModifier = () => {} \r\n")

	tested := map[string]bool{}
	for _, tt := range []struct {
		path, json string
		edit       edit
	}{
		{"namespace/odd", `"preserveHost": false, "use": [{"headers": {"request_remove": "X-A"}}], ` + tags, tag},
		{"domain/odd/d", `"patterns": ["odd.example"], "cert": ` + quoted(cert) + `, "key": ` + quoted(key) +
			`, ` + tags, tag},
		{"secret/odd/s", `"data": " two\nlines ", ` + tags, tag},
		{"module/odd/m", `"payload": ` + code + `, "limits": {"timeout": "2000ms", "cpu": "1s"}, ` + tags, tag},
		{
			"module/odd/limited", `"payload": ` + code + `, "limits": {"timeout": "2000ms", "cpu": "170ms"}`,
			edit{"limits.cpu", "170ms", "180ms"},
		},
		{
			"service/odd/s", `"urls": ["http://127.0.0.1:1"], "retries": 0, "retryTimeout": "500us",
			"requestTimeout": 1500000123, "preserveHost": false, "credential": {"header": "X-Old", "secret": "s"}`,
			edit{"credential.header", "X-Old", "X-New"},
		},
		{
			"service/odd/proxy", `"urls": ["http://127.0.0.1:1"], "proxy": {"health_checks": {"passive":
			{"unhealthy_status": [], "fail_duration": "17s", "unhealthy_latency": 3000000000}}, "flush_interval": -1}`,
			edit{"proxy.health_checks.passive.fail_duration", "17s", "18s"},
		},
		{
			"route/odd/r", `"paths": ["/r"], "methods": ["PUT", "GET"], "preserveHost": false, "service": "s",
			"when": ` + quoted(oddCondition) + `, ` + tags, tag,
		},
		{
			"route/odd/module", `"paths": ["/m"], "service": "s",
			"use": [{"guard": false, "options": {"b": "old-text", "1": []}, "origin": false, "module": "m"}]`,
			edit{"options.b", "old-text", "new-text"},
		},
		{"collection/odd/c", `"schema": {"required": [], "properties": {"b": {}, "1": {}}}, ` + tags, tag},
		{"document/odd/c/t" + expires, `{"b": 1.0, "2027": [], "2026": {"\"1\":": false}}`, expiry},
		{"document/odd/c/t%20" + expires, `" text\n"`, expiry},
		{"document/odd/c/%20lead" + expires, `null`, expiry},
		{"consumer/odd/ada", `"suspended": true, "data": {"z": false, "0": ""}, ` + tags, tag},
		{"key/odd/k", `"consumer": "ada", "value": "dgate_odd_0123456789", ` + tags, tag},
		{"token/odd", `"role": "read", "namespaces": ["odd"], "value": "dgate_odd_9876543210", ` + tags, tag},
	} {
		path, _, _ := strings.Cut(tt.path, "?")
		kind, _, _ := strings.Cut(path, "/")
		tested[kind] = true

		body := "{" + tt.json + "}"
		if kind == "document" { // its body is its data
			body = tt.json
		}
		t.Run(path, func(t *testing.T) {
			put(t, c, tt.path, body)
			wantOnlyEdit(t, c, page{tab{t, p.ctx}}, path, tt.edit)
		})
	}

	for _, kind := range resource.AllKinds {
		if !tested[kind.Name] {
			t.Errorf("no case for the kind %s", kind.Name)
		}
	}
}
