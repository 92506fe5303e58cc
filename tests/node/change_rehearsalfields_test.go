package node

import (
	"cmp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/mark"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

// harmlessFields says why a rehearsal need not see the change of a field.
var harmlessFields = map[string]string{
	"route.namespace":   "another value is another route, which other hosts reach",
	"service.namespace": "another value is another service",
	"service.name":      "another value is another service; see route.service",

	"jwt.close_on_expiry":          "it ends only open streams, and a rehearsal has none",
	"authenticate.close_on_expiry": "it ends only open streams, and a rehearsal has none",

	"rate-limit.skip_gateway_errors": "it changes only what is counted after a failure, and a rehearsal has none",

	"idempotency.ttl": "it changes only how long a key is stored, and a rehearsal stores none",
}

// fieldEdit sets a field to a value. base has the other fields, and may have an earlier value at its end.
type fieldEdit struct{ base, value, request, want string }

const (
	withToken     = "|Authorization: Bearer $TOKEN"
	withKey       = "|X-Api-Key: $KEY"
	withPassword  = "|Authorization: " + fixture.AdaLogin
	withOrigin    = "|Origin: https://a.test"
	withPreflight = "OPTIONS /r/1|Access-Control-Request-Method: PUT|Access-Control-Request-Headers: x-a" + withOrigin
	withJSON      = `POST /r/v1/chat/completions|Content-Type: application/json||{"model":"m","a":null}`

	anIssuer = "issuer: '$ISSUER'"
	aToken   = anIssuer + ", audience: shop"
	aLogin   = anIssuer + ", client_id: shop, secret: a"
	anOrigin = "origins: 'https://a.test'"
	aLimit   = "window: 1h, limit: 1000"
	aTenant  = "00000000-0000-0000-0000-000000000001"
)

// fieldEdits has a change of each field, with a request for which it matters.
var fieldEdits = map[string]fieldEdit{
	"route.name":          {"paths: ['/r/*']", "a, when: \"method('GET')\"", "", fixture.SeenUpstream},
	"route.hosts":         {"", "[a.test]", "", fixture.SeenByClient},
	"route.paths":         {"", "[/other]", "", fixture.SeenByClient},
	"route.methods":       {"", "[PUT]", "", fixture.SeenByClient},
	"route.when":          {"", `"method('PUT')"`, "", fixture.SeenByClient},
	"route.public":        {`use: [{key-auth: {}, when: "method('PUT')"}]`, "true", "", fixture.SeenByClient},
	"route.preserveHost":  {"", "true", "", fixture.SeenUpstream},
	"route.stripPath":     {"", "true", "", fixture.SeenUpstream},
	"route.forwardPrefix": {"stripPath: true", "true", "", fixture.SeenUpstream},
	"route.rewrite":       {"", "/v2", "", fixture.SeenUpstream},
	"route.service":       {"", "twin", "", fixture.SeenUpstream},
	"route.ownRedirects": {
		"paths: ['/r/*'], service: twin, stripPath: true, forwardPrefix: true", "true",
		"GET /r/moved|Host: a.test", fixture.SeenByClient,
	},
	"route.foreignRedirects": {
		"paths: ['/r/*'], service: twin, stripPath: true, forwardPrefix: true", "true",
		"GET /r/guarded|Host: a.test" + withKey, fixture.SeenByClient, // the guard of /guarded applies here too
	},
	"route.split": {
		"service: '', split: [{service: up, weight: 1}]", "[{service: up, weight: 0}, {service: twin, weight: 1}]",
		"", fixture.SeenUpstream,
	},
	"route.modules": {"", "[marks]", "", fixture.SeenByClient},
	"route.tags":    {"modules: [tags]", "[a]", "", fixture.SeenByClient},
	"route.use":     {"", "[key-auth: {}]", "", fixture.SeenByClient},

	"service.urls":               {"", "['$UP/v2']", "", fixture.SeenUpstream},
	"service.retries":            {"", "1", "", fixture.SeenUpstream},
	"service.retryTimeout":       {"", "1s", "", fixture.SeenUpstream},
	"service.connectTimeout":     {"", "1h", "", fixture.SeenUpstream},
	"service.requestTimeout":     {"", "1h", "", fixture.SeenUpstream},
	"service.totalTimeout":       {"", "1h", "", fixture.SeenUpstream},
	"service.retryOn":            {"", "[503]", "", fixture.SeenUpstream},
	"service.discovery":          {"urls: ['http://localhost:$PORT']", "dns", "", fixture.SeenUpstream},
	"service.discoveryMaxAge":    {"urls: ['http://localhost:$PORT'], discovery: dns", "1h", "", fixture.SeenUpstream},
	"service.instances":          {"", "a", "", fixture.SeenUpstream},
	"service.credential":         {"", "{secret: a}", "", fixture.SeenUpstream},
	"service.clientCertificate":  {"urls: ['https://$ADDR']", "a", "", fixture.SeenUpstream},
	"service.identityHeaders":    {"use: [key-auth: {}]", "{X-User: sub}", withKey, fixture.SeenUpstream},
	"service.subjectAltNames":    {"urls: ['https://$ADDR']", "[a.test]", "", fixture.SeenUpstream},
	"service.tlsSkipVerify":      {"urls: ['https://$ADDR']", "true", "", fixture.SeenUpstream},
	"service.http2Only":          {"", "true", "", fixture.SeenUpstream},
	"service.http2Window":        {"", "512KiB", "", fixture.SeenUpstream},
	"service.hideDGateHeaders":   {"", "true", "", fixture.SeenUpstream},
	"service.preserveHost":       {"", "true", "", fixture.SeenUpstream},
	"service.literalPaths":       {"", "true", "GET /r/..%2Fguarded", fixture.SeenByClient},
	"service.disableQueryParams": {"", "true", "", fixture.SeenUpstream},
	"service.tags":               {"use: [module: tags]", "[a]", "", fixture.SeenByClient},
	"service.proxy":              {"", "{health_checks: {passive: {fail_duration: 1s}}}", "", fixture.SeenUpstream},
	"service.use":                {"", "[key-auth: {}]", "", fixture.SeenByClient},

	"auth.any":      {"any: [key-auth: {}]", "[key-auth: {plans: free}]", withKey, fixture.SeenByClient},
	"auth.optional": {"any: [key-auth: {}]", "true", "", fixture.SeenByClient},

	"authenticate.module":  {"module: login", "nobody", "", fixture.SeenByClient},
	"authenticate.options": {"module: login", "{sub: ''}", "", fixture.SeenByClient},
	"authenticate.claims":  {"module: login", "{sub: other}", "", fixture.SeenByClient},
	"authenticate.plans":   {"module: login", "gold", "", fixture.SeenByClient},
	"authenticate.headers": {"module: login", "{X-User: sub}", "", fixture.SeenUpstream},

	"authenticate.trust_unverified_email": {"module: login, claims: {email: a}", "true", "", fixture.SeenByClient},

	"basic-auth.secret":  {"secret: staff", "admins", withPassword, fixture.SeenByClient},
	"basic-auth.realm":   {"secret: staff", "shop", "", fixture.SeenByClient},
	"basic-auth.forward": {"secret: staff", "true", withPassword, fixture.SeenUpstream},

	"cache.ttl":      {"", "1m", "", fixture.NotDecided},
	"cache.stale":    {"", "1m", "", fixture.NotDecided},
	"cache.max_wait": {"", "5s", "", fixture.NotDecided},
	"cache.size":     {"", "32MiB", "", fixture.NotDecided},
	"cache.max_body": {"", "1KiB", "", fixture.NotDecided},
	"cache.purge":    {"", "127.0.0.1", "", fixture.NotDecided},

	"cache.share_public": {"", "true", "", fixture.NotDecided},

	"caddy.": {"header X-A a", "header X-A b", "", fixture.SeenByClient},

	"cors.origins":        {anOrigin, "'https://b.test'", withOrigin, fixture.SeenByClient},
	"cors.methods":        {anOrigin, "GET", withPreflight, fixture.SeenByClient},
	"cors.headers":        {anOrigin, "X-B", withPreflight, fixture.SeenByClient},
	"cors.expose_headers": {anOrigin, "X-B", withOrigin, fixture.SeenByClient},
	"cors.credentials":    {anOrigin, "true", withOrigin, fixture.SeenByClient},
	"cors.max_age":        {anOrigin, "1m", withPreflight, fixture.SeenByClient},

	"headers.request_set":     {"request_remove: X-B", "{X-A: a}", "", fixture.SeenUpstream},
	"headers.request_add":     {"request_remove: X-B", "{X-A: a}", "", fixture.SeenUpstream},
	"headers.request_remove":  {"request_remove: X-B", "Origin", withOrigin, fixture.SeenUpstream},
	"headers.response_set":    {"request_remove: X-B", "{X-A: a}", "", fixture.SeenByClient},
	"headers.response_add":    {"request_remove: X-B", "{X-A: a}", "", fixture.SeenByClient},
	"headers.response_remove": {"request_remove: X-B", "Content-Type", "", fixture.SeenByClient},

	"ip.allow": {"allow: 127.0.0.1", "192.0.2.1", "", fixture.SeenByClient},
	"ip.deny":  {"deny: 192.0.2.1", "127.0.0.1", "", fixture.SeenByClient},

	"jwt.issuer":    {"audience: shop, " + anIssuer, "'$UP'", withToken, fixture.SeenByClient},
	"jwt.tenants":   {aToken, aTenant, withToken, fixture.SeenByClient},
	"jwt.ca":        {aToken + ", jwks: 'https://$ADDR'", "$CA", withToken, fixture.NotDecided},
	"jwt.audience":  {aToken, "other", withToken, fixture.SeenByClient},
	"jwt.resource":  {aToken, "'https://a.test/r'", "", fixture.SeenByClient},
	"jwt.scopes":    {aToken + ", resource: 'https://a.test/r'", "read", "", fixture.SeenByClient},
	"jwt.jwks":      {aToken, "'$UP'", withToken, fixture.NotDecided},
	"jwt.key":       {aToken, `"` + fixture.JWTKey + `"`, withToken, fixture.SeenByClient},
	"jwt.secret":    {aToken, "a", withToken, fixture.SeenByClient},
	"jwt.claims":    {aToken, "{sub: other}", withToken, fixture.SeenByClient},
	"jwt.headers":   {aToken, "{X-User: sub}", withToken, fixture.SeenUpstream},
	"jwt.cookie":    {aToken, "t", "|Cookie: t=$TOKEN", fixture.SeenByClient},
	"jwt.key_query": {aToken, "t", "GET /r/1?t=$TOKEN", fixture.SeenByClient},
	"jwt.leeway":    {aToken, "1d", "|Authorization: Bearer $EXPIRED", fixture.SeenByClient},

	"jwt.trust_unverified_email":  {aToken + ", headers: {X-User: email}", "true", withToken, fixture.SeenUpstream},
	"oidc.close_on_expiry":        {aLogin, "true", "", fixture.NotDecided},
	"oidc.cookie_domain":          {aLogin, "a.test", "", fixture.NotDecided},
	"oidc.cookie_secret":          {aLogin, "b", "", fixture.NotDecided},
	"oidc.max_session":            {aLogin, "8h", "", fixture.NotDecided},
	"oidc.renew_after":            {aLogin, "5m", "", fixture.NotDecided},
	"oidc.secret_in_body":         {aLogin, "true", "", fixture.NotDecided},
	"oidc.send_issuer_host":       {aLogin + ", internal_url: '$ISSUER'", "true", "", fixture.NotDecided},
	"oidc.internal_url":           {aLogin, "'$UP'", "", fixture.NotDecided},
	"oidc.token_headers":          {aLogin, "{X-Token: id}", "", fixture.NotDecided},
	"oidc.skip_revocation":        {aLogin, "true", "", fixture.NotDecided},
	"oidc.trust_unverified_email": {aLogin, "true", "", fixture.NotDecided},

	"key-auth.key_header": {"", "X-Key", withKey, fixture.SeenByClient},
	"key-auth.key_query":  {"", "k", "GET /r/1?k=$KEY", fixture.SeenByClient},
	"key-auth.key_cookie": {"", "k", "|Cookie: k=$KEY", fixture.SeenByClient},
	"key-auth.headers":    {"", "{X-User: id}", withKey, fixture.SeenUpstream},
	"key-auth.plans":      {"", "free", withKey, fixture.SeenByClient},
	"key-auth.tags":       {"", "a", withKey, fixture.SeenByClient},
	"key-auth.forward":    {"", "true", withKey, fixture.SeenUpstream},

	"llm.models": {"", "{other: [{model: m}]}", withJSON, fixture.SeenByClient},
	"llm.stream_options": {
		"",
		"false",
		`POST /r/v1/chat/completions|Content-Type: application/json||{"model":"m","stream":true}`,
		fixture.SeenUpstream,
	},
	"llm.allow_stored": {"", "true", "GET /r/v1/responses/a", fixture.SeenByClient},
	"llm.max_body":     {"", "8B", withJSON, fixture.SeenByClient},

	"idempotency.required": {"", "true", withJSON, fixture.SeenByClient},

	"mirror.to":          {"to: '$UP'", "'$ISSUER'", "", fixture.SeenUpstream},
	"mirror.service":     {"service: up", "twin", "", fixture.SeenUpstream},
	"mirror.share":       {"service: twin", "5%", "", fixture.SeenUpstream},
	"mirror.max_body":    {"service: twin", "1KiB", "", fixture.SeenUpstream},
	"mirror.concurrency": {"service: twin", "2", "", fixture.SeenUpstream},

	"oidc.issuer":     {"client_id: shop, secret: a, " + anIssuer, "'$UP'", "", fixture.NotDecided},
	"oidc.tenants":    {aLogin, aTenant, "", fixture.NotDecided},
	"oidc.ca":         {"issuer: 'https://$ADDR', client_id: shop, secret: a", "$CA", "", fixture.NotDecided},
	"oidc.client_id":  {anIssuer + ", secret: a, client_id: shop", "other", "", fixture.NotDecided},
	"oidc.secret":     {aLogin, "b", "", fixture.NotDecided},
	"oidc.scopes":     {aLogin, "groups", "", fixture.NotDecided},
	"oidc.params":     {aLogin, "{prompt: consent}", "", fixture.NotDecided},
	"oidc.hints":      {aLogin, "max_age", "", fixture.NotDecided},
	"oidc.claims":     {aLogin, "{sub: other}", "", fixture.NotDecided},
	"oidc.headers":    {aLogin, "{X-User: sub}", "", fixture.NotDecided},
	"oidc.callback":   {aLogin, "/r/in", "", fixture.NotDecided},
	"oidc.logout":     {aLogin, "/r/out", "", fixture.NotDecided},
	"oidc.logged_out": {aLogin, "/bye", "", fixture.NotDecided},
	"oidc.cookie":     {aLogin, "s", "", fixture.NotDecided},

	"rate-limit.limit":    {aLimit, "999", "", fixture.SeenByClient},
	"rate-limit.window":   {"limit: 1000, window: 1h", "2h", "", fixture.SeenByClient},
	"rate-limit.timezone": {"limit: 1000, window: day", "Asia/Tokyo", "", fixture.SeenByClient},
	"rate-limit.by":       {aLimit, "all", "", fixture.SeenByClient},
	"rate-limit.burst":    {aLimit, "100", "", fixture.SeenByClient},
	"rate-limit.plans":    {aLimit, "{gold: 2000}", withKey, fixture.SeenByClient},
	"rate-limit.name":     {aLimit, "a", "", fixture.SeenByClient},
	"rate-limit.count":    {aLimit, "tokens", withJSON, fixture.SeenByClient},

	"concurrency.limit": {"limit: 5", "6", "", fixture.SeenUpstream},
	"concurrency.by":    {"limit: 5", "all", "", fixture.SeenUpstream},
	"concurrency.plans": {"limit: 5", "{gold: 6}", "", fixture.SeenUpstream},

	"redirect.scheme": {"host: a.test", "https", "", fixture.SeenByClient},
	"redirect.host":   {"host: a.test", "b.test", "", fixture.SeenByClient},
	"redirect.port":   {"host: a.test", "81", "", fixture.SeenByClient},
	"redirect.path":   {"host: a.test", "/a", "", fixture.SeenByClient},
	"redirect.prefix": {"host: a.test", "/a", "", fixture.SeenByClient},
	"redirect.status": {"host: a.test", "301", "", fixture.SeenByClient},

	"websocket.module":      {"max_message: 1KiB", "login", "", fixture.NotDecided},
	"websocket.options":     {"module: login", "{a: 1}", "", fixture.NotDecided},
	"websocket.max_message": {"module: login", "1KiB", "", fixture.NotDecided},
	"websocket.close_after": {"module: login", "5s", "", fixture.NotDecided},
	"websocket.allow_http":  {"module: login", "true", "", fixture.NotDecided},

	"validate.body": {"body: {}", "{required: [b]}", withJSON, fixture.SeenByClient},
	"validate.content": {
		"body: {}",
		"{text/plain: true}",
		"POST /r/1|Content-Type: text/plain||a",
		fixture.SeenByClient,
	},
	"validate.optional_body": {"body: {}", "true", "POST /r/1", fixture.SeenByClient},
	"validate.query":         {"body: {}", "{required: [b]}", "", fixture.SeenByClient},
	"validate.headers":       {"body: {}", "{required: [b]}", "", fixture.SeenByClient},
	"validate.cookies":       {"body: {}", "{required: [b]}", "", fixture.SeenByClient},
	"validate.path":          {"body: {}", "{properties: {id: {type: boolean}}}", "", fixture.SeenByClient},
	"validate.styles": {
		"query: {properties: {q: {type: array, maxItems: 1}}}",
		"{query.q: {explode: false}}",
		"GET /r/1?q=1,2",
		fixture.SeenByClient,
	},
	"validate.openapi":  {"body: {}", "true", "DELETE /r/1", fixture.SeenByClient},
	"validate.max_body": {"body: {}", "8B", withJSON, fixture.SeenByClient},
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

	before, after = "{"+before+"}", "{"+after+"}"
	if field == "" {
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
	mark.Thorough(t)
	t.Parallel()
	const key = "a-key-or-secret-of-32-bytes-or-more"
	e, provider := startEditor(t), openid.New(t)
	provider.Claims = map[string]any{"email_verified": false}
	ca, _ := fixture.ClientAuthority(t, "ca")
	e.vars = append(
		e.vars, "$KEY", key, "$ISSUER", provider.URL, "$TOKEN", provider.Token(""), "$CA",
		strconv.Quote(string(fixture.PEM(ca))),
	)

	provider.Claims = map[string]any{"exp": time.Now().Add(-time.Hour).Unix()}
	e.vars = append(e.vars, "$EXPIRED", provider.Token(""))
	e.Put("secret", "a", fields{"data": key})
	e.Put("secret", "staff", fields{"data": fixture.AdaHtpasswd})
	e.Put("secret", "admins", fields{"data": strings.Replace(fixture.AdaHtpasswd, "ada", "bob", 1)})
	e.Put("consumer", "c", fields{"plan": "gold"})
	e.Put("key", "k", fields{"consumer": "c", "value": key})
	e.Service("up", nil, provider.URL)
	e.Route("guarded", "up", "", fields{"stripPath": false, "use": []any{fixture.With("key-auth", fields{})}})
	e.Module(
		"login",
		`export const authenticate = (ctx) => ({ sub: "a", email: "a", email_verified: false, ...ctx.options });
		export const clientMessage = () => {}`,
	)

	e.Module("nobody", `export const authenticate = () => false`)
	e.Module("tags", `export const requestModifier = (ctx) => Response.json([ctx.route().tags, ctx.service().tags])`)
	for _, name := range registeredFields(t) {
		switch f := fieldEdits[name]; {
		case harmlessFields[name] != "":
		case cmp.Or(f.want, fixture.SeenByNobody) == fixture.SeenByNobody:
			t.Errorf("%s: add a change that a rehearsal sees to fieldEdits, or a reason to harmlessFields", name)
		default:
			e.denies = name == "route.public"
			t.Run(name, func(t *testing.T) { e.rehearse(t, f.edit(name)) })
		}
	}
}
