package tests

import (
	"cmp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// harmlessFields says why a rehearsal need not see the change of a field.
var harmlessFields = map[string]string{
	"route.namespace":   "another value is another route, which other hosts reach",
	"service.namespace": "another value is another service",
	"service.name":      "another value is another service; see route.service",
}

// fieldEdit sets a field to a value. base has the other fields, and may have an earlier value at its end.
type fieldEdit struct{ base, value, request, want string }

const (
	withToken     = "|Authorization: Bearer $TOKEN"
	withKey       = "|X-Api-Key: $KEY"
	withOrigin    = "|Origin: https://a.test"
	withPreflight = "OPTIONS /r/1|Access-Control-Request-Method: PUT|Access-Control-Request-Headers: x-a" + withOrigin
	withJSON      = `POST /r/v1/chat/completions|Content-Type: application/json||{"model":"m","a":null}`

	anIssuer = "issuer: '$ISSUER'"
	aLogin   = anIssuer + ", client_id: shop, secret: a"
	anOrigin = "origins: 'https://a.test'"
	aLimit   = "window: 1h, limit: 1000"
	aTenant  = "00000000-0000-0000-0000-000000000001"
)

// fieldEdits has a change of each field, with a request for which it matters.
var fieldEdits = map[string]fieldEdit{
	"route.name":          {"paths: ['/r/*']", "a, when: \"method('GET')\"", "", seenUpstream},
	"route.hosts":         {"", "[a.test]", "", seenByClient},
	"route.paths":         {"", "[/other]", "", seenByClient},
	"route.methods":       {"", "[PUT]", "", seenByClient},
	"route.when":          {"", `"method('PUT')"`, "", seenByClient},
	"route.public":        {`use: [{key-auth: {}, when: "method('PUT')"}]`, "true", "", seenByClient},
	"route.preserveHost":  {"", "true", "", seenUpstream},
	"route.stripPath":     {"", "true", "", seenUpstream},
	"route.forwardPrefix": {"stripPath: true", "true", "", seenUpstream},
	"route.rewrite":       {"", "/v2", "", seenUpstream},
	"route.service":       {"", "twin", "", seenUpstream},
	"route.split": {
		"service: '', split: [{service: up, weight: 1}]", "[{service: up, weight: 0}, {service: twin, weight: 1}]",
		"", seenUpstream,
	},
	"route.modules": {"", "[marks]", "", seenByClient},
	"route.tags":    {"modules: [tags]", "[a]", "", seenByClient},
	"route.use":     {"", "[key-auth: {}]", "", seenByClient},

	"service.urls":               {"", "['$UP/v2']", "", seenUpstream},
	"service.retries":            {"", "1", "", seenUpstream},
	"service.retryTimeout":       {"", "1s", "", seenUpstream},
	"service.connectTimeout":     {"", "1h", "", seenUpstream},
	"service.requestTimeout":     {"", "1h", "", seenUpstream},
	"service.totalTimeout":       {"", "1h", "", seenUpstream},
	"service.retryOn":            {"", "[503]", "", seenUpstream},
	"service.discovery":          {"urls: ['http://localhost:$PORT']", "dns", "", seenUpstream},
	"service.instances":          {"", "a", "", seenUpstream},
	"service.credential":         {"", "{secret: a}", "", seenUpstream},
	"service.clientCertificate":  {"urls: ['https://$ADDR']", "a", "", seenUpstream},
	"service.identityHeaders":    {"use: [key-auth: {}]", "{X-User: sub}", withKey, seenUpstream},
	"service.subjectAltNames":    {"urls: ['https://$ADDR']", "[a.test]", "", seenUpstream},
	"service.tlsSkipVerify":      {"urls: ['https://$ADDR']", "true", "", seenUpstream},
	"service.http2Only":          {"", "true", "", seenUpstream},
	"service.hideDGateHeaders":   {"", "true", "", seenUpstream},
	"service.preserveHost":       {"", "true", "", seenUpstream},
	"service.literalPaths":       {"", "true", "GET /r/..%2Fguarded", seenByClient},
	"service.disableQueryParams": {"", "true", "", seenUpstream},
	"service.tags":               {"use: [module: tags]", "[a]", "", seenByClient},
	"service.proxy":              {"", "{health_checks: {passive: {fail_duration: 1s}}}", "", seenUpstream},
	"service.use":                {"", "[key-auth: {}]", "", seenByClient},

	"auth.any":      {"any: [key-auth: {}]", "[key-auth: {plans: free}]", withKey, seenByClient},
	"auth.optional": {"any: [key-auth: {}]", "true", "", seenByClient},

	"authenticate.module":  {"module: login", "nobody", "", seenByClient},
	"authenticate.options": {"module: login", "{sub: ''}", "", seenByClient},
	"authenticate.claims":  {"module: login", "{sub: other}", "", seenByClient},
	"authenticate.plans":   {"module: login", "gold", "", seenByClient},
	"authenticate.headers": {"module: login", "{X-User: sub}", "", seenUpstream},

	"authenticate.trust_unverified_email": {"module: login, claims: {email: a}", "true", "", seenByClient},

	"cache.ttl":      {"", "1m", "", notDecided},
	"cache.stale":    {"", "1m", "", notDecided},
	"cache.size":     {"", "32MiB", "", notDecided},
	"cache.max_body": {"", "1KiB", "", notDecided},
	"cache.purge":    {"", "127.0.0.1", "", notDecided},

	"caddy.": {"header X-A a", "header X-A b", "", seenByClient},

	"cors.origins":        {anOrigin, "'https://b.test'", withOrigin, seenByClient},
	"cors.methods":        {anOrigin, "GET", withPreflight, seenByClient},
	"cors.headers":        {anOrigin, "X-B", withPreflight, seenByClient},
	"cors.expose_headers": {anOrigin, "X-B", withOrigin, seenByClient},
	"cors.credentials":    {anOrigin, "true", withOrigin, seenByClient},
	"cors.max_age":        {anOrigin, "1m", withPreflight, seenByClient},

	"headers.request_set":     {"request_remove: X-B", "{X-A: a}", "", seenUpstream},
	"headers.request_add":     {"request_remove: X-B", "{X-A: a}", "", seenUpstream},
	"headers.request_remove":  {"request_remove: X-B", "Origin", withOrigin, seenUpstream},
	"headers.response_set":    {"request_remove: X-B", "{X-A: a}", "", seenByClient},
	"headers.response_add":    {"request_remove: X-B", "{X-A: a}", "", seenByClient},
	"headers.response_remove": {"request_remove: X-B", "Content-Type", "", seenByClient},

	"ip.allow": {"allow: 127.0.0.1", "192.0.2.1", "", seenByClient},
	"ip.deny":  {"deny: 192.0.2.1", "127.0.0.1", "", seenByClient},

	"jwt.issuer":   {anIssuer, "'$UP'", withToken, seenByClient},
	"jwt.tenants":  {anIssuer, aTenant, withToken, seenByClient},
	"jwt.ca":       {anIssuer + ", jwks: 'https://$ADDR'", "$CA", withToken, notDecided},
	"jwt.audience": {anIssuer, "other", withToken, seenByClient},
	"jwt.resource": {anIssuer, "'https://a.test/r'", "", seenByClient},
	"jwt.scopes":   {anIssuer + ", resource: 'https://a.test/r'", "read", "", seenByClient},
	"jwt.jwks":     {anIssuer, "'$UP'", withToken, notDecided},
	"jwt.key":      {anIssuer, `"` + acrossKey + `"`, withToken, seenByClient},
	"jwt.secret":   {anIssuer, "a", withToken, seenByClient},
	"jwt.claims":   {anIssuer, "{sub: other}", withToken, seenByClient},
	"jwt.headers":  {anIssuer, "{X-User: sub}", withToken, seenUpstream},
	"jwt.cookie":   {anIssuer, "t", "|Cookie: t=$TOKEN", seenByClient},
	"jwt.leeway":   {anIssuer, "1d", "|Authorization: Bearer $EXPIRED", seenByClient},

	"jwt.trust_unverified_email":  {anIssuer + ", headers: {X-User: email}", "true", withToken, seenUpstream},
	"oidc.trust_unverified_email": {aLogin, "true", "", notDecided},

	"key-auth.key_header": {"", "X-Key", withKey, seenByClient},
	"key-auth.key_query":  {"", "k", "GET /r/1?k=$KEY", seenByClient},
	"key-auth.key_cookie": {"", "k", "|Cookie: k=$KEY", seenByClient},
	"key-auth.headers":    {"", "{X-User: id}", withKey, seenUpstream},
	"key-auth.plans":      {"", "free", withKey, seenByClient},
	"key-auth.tags":       {"", "a", withKey, seenByClient},
	"key-auth.forward":    {"", "true", withKey, seenUpstream},

	"llm.models": {"", "{other: [{model: m}]}", withJSON, seenByClient},
	"llm.stream_options": {
		"",
		"false",
		`POST /r/v1/chat/completions|Content-Type: application/json||{"model":"m","stream":true}`,
		seenUpstream,
	},
	"llm.allow_stored": {"", "true", "GET /r/v1/responses/a", seenByClient},
	"llm.max_body":     {"", "8", withJSON, seenByClient},

	"mirror.to":          {"to: '$UP'", "'$ISSUER'", "", seenUpstream},
	"mirror.service":     {"service: up", "twin", "", seenUpstream},
	"mirror.share":       {"service: twin", "5%", "", seenUpstream},
	"mirror.max_body":    {"service: twin", "1KiB", "", seenUpstream},
	"mirror.concurrency": {"service: twin", "2", "", seenUpstream},

	"oidc.issuer":     {"client_id: shop, secret: a, " + anIssuer, "'$UP'", "", notDecided},
	"oidc.tenants":    {aLogin, aTenant, "", notDecided},
	"oidc.ca":         {"issuer: 'https://$ADDR', client_id: shop, secret: a", "$CA", "", notDecided},
	"oidc.client_id":  {anIssuer + ", secret: a, client_id: shop", "other", "", notDecided},
	"oidc.secret":     {aLogin, "b", "", notDecided},
	"oidc.scopes":     {aLogin, "groups", "", notDecided},
	"oidc.params":     {aLogin, "{prompt: consent}", "", notDecided},
	"oidc.hints":      {aLogin, "max_age", "", notDecided},
	"oidc.claims":     {aLogin, "{sub: other}", "", notDecided},
	"oidc.headers":    {aLogin, "{X-User: sub}", "", notDecided},
	"oidc.callback":   {aLogin, "/r/in", "", notDecided},
	"oidc.logout":     {aLogin, "/r/out", "", notDecided},
	"oidc.logged_out": {aLogin, "/bye", "", notDecided},
	"oidc.cookie":     {aLogin, "s", "", notDecided},

	"rate-limit.limit":    {aLimit, "999", "", seenByClient},
	"rate-limit.window":   {"limit: 1000, window: 1h", "2h", "", seenByClient},
	"rate-limit.timezone": {"limit: 1000, window: day", "Asia/Tokyo", "", seenByClient},
	"rate-limit.by":       {aLimit, "all", "", seenByClient},
	"rate-limit.burst":    {aLimit, "100", "", seenByClient},
	"rate-limit.plans":    {aLimit, "{gold: 2000}", withKey, seenByClient},
	"rate-limit.name":     {aLimit, "a", "", seenByClient},
	"rate-limit.count":    {aLimit, "tokens", withJSON, seenByClient},

	"redirect.scheme": {"host: a.test", "https", "", seenByClient},
	"redirect.host":   {"host: a.test", "b.test", "", seenByClient},
	"redirect.port":   {"host: a.test", "81", "", seenByClient},
	"redirect.path":   {"host: a.test", "/a", "", seenByClient},
	"redirect.prefix": {"host: a.test", "/a", "", seenByClient},
	"redirect.status": {"host: a.test", "301", "", seenByClient},

	"validate.body":          {"body: {}", "{required: [b]}", withJSON, seenByClient},
	"validate.content":       {"body: {}", "{text/plain: true}", "POST /r/1|Content-Type: text/plain||a", seenByClient},
	"validate.optional_body": {"body: {}", "true", "POST /r/1", seenByClient},
	"validate.query":         {"body: {}", "{required: [b]}", "", seenByClient},
	"validate.headers":       {"body: {}", "{required: [b]}", "", seenByClient},
	"validate.cookies":       {"body: {}", "{required: [b]}", "", seenByClient},
	"validate.path":          {"body: {}", "{properties: {id: {type: boolean}}}", "", seenByClient},
	"validate.styles": {
		"query: {properties: {q: {type: array, maxItems: 1}}}",
		"{query.q: {explode: false}}",
		"GET /r/1?q=1,2",
		seenByClient,
	},
	"validate.openapi":  {"body: {}", "true", "DELETE /r/1", seenByClient},
	"validate.max_body": {"body: {}", "8", withJSON, seenByClient},
}

// companions are the steps that an option needs before its own.
var companions = map[string]string{"rate-limit.plans": "key-auth: {}, ", "rate-limit.count": "llm: {}, "}

// edit spells out the change of the field owner.field.
func (f fieldEdit) edit(name string) edit {
	owner, field, _ := strings.Cut(name, ".")
	others, _, _ := strings.Cut(", "+f.base, ", "+field+": ")
	before, after := f.base, strings.TrimLeft(others+", "+field+": "+f.value, ", ")
	if owner == "route" || owner == "service" {
		return edit{owner, before, after, f.request, f.want}
	}
	if before, after = "{"+before+"}", "{"+after+"}"; field == "" {
		before, after = f.base, f.value
	}
	step := "use: [" + companions[name] + owner + ": "
	return edit{"route", step + before + "]", step + after + "]", f.request, f.want}
}

// registeredFields returns the fields of routes and services, and the options of all policies.
func registeredFields(t *testing.T) (names []string) {
	for _, kind := range []string{"route", "service"} {
		for _, f := range resource.MustKind(kind).Fields {
			names = append(names, kind+"."+f.Name)
		}
	}
	policies, err := policyinfo.List()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range policies {
		if p.TakesString {
			names = append(names, p.Name+".")
		}
		for _, o := range p.Options {
			names = append(names, p.Name+"."+o.Name)
		}
	}
	return names
}

// No field of a route, a service or a policy can change under the verdict unchanged, unless it is declared harmless.
func TestRehearsalSeesEveryField(t *testing.T) {
	t.Parallel()
	const key = "a-key-or-secret-of-32-bytes-or-more"
	e, provider := startEditor(t), openid.New(t)
	provider.Claims = map[string]any{"email_verified": false}
	ca, _ := clientAuthority(t, "ca")
	e.vars = append(
		e.vars, "$KEY", key, "$ISSUER", provider.URL, "$TOKEN", provider.Token(""), "$CA",
		strconv.Quote(string(pemOf(ca))),
	)
	provider.Claims = map[string]any{"exp": time.Now().Add(-time.Hour).Unix()}
	e.vars = append(e.vars, "$EXPIRED", provider.Token(""))
	e.put("secret", "a", fields{"data": key})
	e.put("consumer", "c", fields{"plan": "gold"})
	e.put("key", "k", fields{"consumer": "c", "value": key})
	e.service("up", nil, provider.URL)
	e.route("guarded", "up", "", fields{"stripPath": false, "use": []any{with("key-auth", fields{})}})
	e.module(
		"login",
		`export const authenticate = (ctx) => ({ sub: "a", email: "a", email_verified: false, ...ctx.options })`,
	)
	e.module("nobody", `export const authenticate = () => false`)
	e.module("tags", `export const requestModifier = (ctx) => Response.json([ctx.route().tags, ctx.service().tags])`)
	for _, name := range registeredFields(t) {
		switch f := fieldEdits[name]; {
		case harmlessFields[name] != "":
		case cmp.Or(f.want, seenByNobody) == seenByNobody:
			t.Errorf("%s: add a change that a rehearsal sees to fieldEdits, or a reason to harmlessFields", name)
		default:
			e.denies = name == "route.public"
			t.Run(name, func(t *testing.T) { e.rehearse(t, f.edit(name)) })
		}
	}
}
