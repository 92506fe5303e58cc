package translate

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// overHTTPS is the condition that the client uses TLS, with the gateway or with a trusted proxy.
const overHTTPS = "(protocol('https') || {vars.trusted_proxy} == true && {header.X-Forwarded-Proto} == 'https')"

var (
	// nginxVariables replaces the variables of nginx with placeholders. [forwardedSteps] sets the header X-Scheme.
	nginxVariables = strings.NewReplacer(
		"$scheme", "{header.X-Scheme}", "$host", "{host}", "$http_host", "{hostport}", "$request_uri", "{uri}",
	)
	sizeUnits       = strings.NewReplacer("k", "KiB", "m", "MiB", "g", "GiB")
	groupBeforeWord = regexp.MustCompile(`(\$\d)(\w)`)
)

// caddyStep returns a step with Caddyfile directives.
func caddyStep(format string, args ...any) fields {
	return fields{"caddy": fmt.Sprintf(format, args...)}
}

// stepsBefore returns the steps that precede those of the Ingress's Middlewares, in the order of nginx's phases.
// servesChallenge is true for a rule that serves ACME challenges, which gets no login.
func (p *nginxPath) stepsBefore(a *action, servesChallenge bool) []fields {
	values := p.ingress.nginxValues
	steps := append(forwardedSteps(), p.stepsRejectingOtherSpellings()...)
	if p.redirect != nil { // a path that only redirects needs no other steps
		return steps
	}

	if p.ingress.forwardsOnlyClient() {
		steps = append(steps, caddyStep("request_header X-Forwarded-For {client_ip}"))
	}

	if values.boolOr("force-ssl-redirect", false) || (p.host.hasTLS && values.boolOr("ssl-redirect", true)) {
		steps = slices.Insert(steps, 0, fields{ // before all other steps
			"redirect": fields{"scheme": "https", "status": http.StatusPermanentRedirect},
			"when":     "!" + overHTTPS + " && !path('" + acmeChallengePath + "*')",
		})
	}

	if values.boolOr("enable-cors", false) {
		steps = append(steps, fields{"cors": values.corsOptions()})
	}
	if ranges := values.ipOptions(); len(ranges) > 0 {
		steps = append(steps, fields{"ip": ranges})
	}
	// A size of 0, with any unit, means no limit.
	if size := strings.ToLower(values["proxy-body-size"]); strings.Trim(size, "0kmg") != "" {
		steps = append(steps, caddyStep("request_body {\nmax_size %s\n}", sizeUnits.Replace(size)))
	}

	if values["auth-type"] != "" && values["auth-secret"] != "" && !servesChallenge {
		steps = append(steps, p.ingress.basicAuthStep(a))
	}
	if values["auth-url"] != "" && !servesChallenge {
		steps = append(steps, p.authSteps(a)...)
	}
	if values["affinity"] != "" {
		steps = append(steps, p.cookieStep())
	}
	return steps
}

// stepsAfter returns the steps for rewrite-target. They follow the steps of the Middlewares, so that the Middlewares
// see the client's path.
func (p *nginxPath) stepsAfter(a *action) (steps []fields) {
	if p.redirect != nil || !p.rewrites() {
		return nil
	}
	pathPattern := expandRepetitions(p.Path)
	if strings.ContainsAny(pathPattern, "`{} \t\r\n") {
		a.invalidate(unsupportedf("%srewrite-target needs a path without spaces, backticks or braces", nginxPrefix))
		return nil
	}

	values := p.ingress.nginxValues
	if prefix := values["x-forwarded-prefix"]; prefix != "" {
		steps = append(steps, fields{"headers": fields{"request_set": fields{"X-Forwarded-Prefix": prefix}}})
	}
	return append(steps, fields{"caddy": rewriteDirectives(pathPattern, values["rewrite-target"])})
}

// rewriteDirectives returns the Caddyfile directives that replace a path that matches pathPattern with target, which
// may refer to the pattern's groups.
func rewriteDirectives(pathPattern, target string) string {
	// In a replacement, Go would read $1th as the group named "1th", and a step cannot have ${1}th, which looks like a
	// placeholder. So a separator is put between $1 and th, and is removed after the rewrite. %2d is an escaped hyphen:
	// no encoder produces that, so it cannot occur otherwise.
	const separator = "%2d"
	replacement := groupBeforeWord.ReplaceAllString(target, "${1}"+separator+"${2}")

	// The pattern is matched against the encoded path, so first normalize its escapes and slashes, as nginx does.
	// Otherwise /%61pp and //app would match the rule but avoid the rewrite.
	directives := "rewrite * {path}\nuri path_regexp //+ /\n"
	directives += fmt.Sprintf("uri path_regexp `(?i)^(?:%s).*` `%s`", pathPattern, replacement)
	if replacement != target { // there are separators to remove
		directives += "\nuri path_regexp " + separator + " ``"
	}

	// Remove .. segments. A group can begin within a segment, so with the path /files(.*), a request for /files../x
	// would otherwise lead out of the target.
	return directives + "\nuri path_regexp (^|/)([.][.](/|$))+ /"
}

// expandRepetitions spells out counts such as a{2}, which a step would take for placeholders, unless that adds groups.
func expandRepetitions(expression string) string {
	parsed, err := syntax.Parse(expression, syntax.Perl|syntax.FoldCase)
	if err != nil || !strings.Contains(expression, "{") {
		return expression
	}
	if plain, err := regexp.Compile(parsed.Simplify().String()); err == nil && plain.NumSubexp() == parsed.MaxCap() {
		return plain.String()
	}
	return expression
}

// forwardedSteps returns steps that set the headers that ingress-nginx overwrites and Caddy does not. Applications
// trust these headers.
func forwardedSteps() []fields {
	schemeHeaders := func(name, port string) fields {
		return fields{"X-Scheme": name, "X-Forwarded-Scheme": name, "X-Forwarded-Port": port}
	}
	return []fields{
		caddyStep("request_header X-Real-IP {client_ip}"),
		{"headers": fields{
			"request_set":    schemeHeaders("http", "80"),
			"request_remove": []string{"Proxy", "X-Original-Forwarded-For", "X-Original-Forwarded-Host"},
		}},
		{"headers": fields{"request_set": schemeHeaders("https", "443")}, "when": overHTTPS},
		{"caddy": "request_header X-Request-Id {http.request.uuid}", "when": "!header({'X-Request-Id': '*'})"},
	}
}

func (v nginxValues) redirectStep() fields {
	if url := v["temporal-redirect"]; url != "" {
		return redirectTo(url, cmp.Or(v["temporal-redirect-code"], "302"))
	}
	if url := v["permanent-redirect"]; url != "" {
		return redirectTo(url, cmp.Or(v["permanent-redirect-code"], "301"))
	}
	return nil
}

// redirectTo returns a step that redirects to url. It does not use the redirect policy, which would keep the query.
func redirectTo(url, status string) fields {
	return caddyStep("redir * `%s` %s", nginxVariables.Replace(url), status)
}

// ipOptions returns the options of an ip step. They are empty if no source range limits the clients.
func (v nginxValues) ipOptions() fields {
	options := fields{}
	if allow := cmp.Or(v["allowlist-source-range"], v["whitelist-source-range"]); allow != "" && allow != allAddresses {
		options["allow"] = splitList(allow)
	}
	if deny := v["denylist-source-range"]; deny != "" {
		options["deny"] = splitList(deny)
	}
	return options
}

// corsOptions returns the options of a cors step, with the defaults of ingress-nginx.
func (v nginxValues) corsOptions() fields {
	const defaultHeaders = "DNT Keep-Alive User-Agent X-Requested-With If-Modified-Since Cache-Control Content-Type Range " +
		"Authorization"
	maxAge := strings.TrimSuffix(cmp.Or(v["cors-max-age"], "1728000"), "s") + "s"
	options := fields{"origins": "*", "max_age": maxAge}
	// ingress-nginx also allows credentials for *, but browsers ignore that.
	if origins := splitList(cmp.Or(v["cors-allow-origin"], "*")); !slices.Contains(origins, "*") {
		options["origins"] = origins
		options["credentials"] = v.boolOr("cors-allow-credentials", true)
	}

	options["methods"] = splitList(cmp.Or(v["cors-allow-methods"], "GET PUT POST DELETE PATCH OPTIONS"))
	headers := splitList(cmp.Or(v["cors-allow-headers"], defaultHeaders))
	if !slices.Contains(headers, "*") { // DGate's default allows all headers
		options["headers"] = headers
	}
	if exposed := v["cors-expose-headers"]; exposed != "" {
		options["expose_headers"] = splitList(exposed)
	}
	return options
}

func (v nginxValues) cookieName() string { return cmp.Or(v["session-cookie-name"], "INGRESSCOOKIE") }

// cookieStep replaces the attributes of the sticky cookie, which Caddy does not let us configure.
func (p *nginxPath) cookieStep() fields {
	values := p.ingress.nginxValues
	// The cookie is limited to the rule's path, unless that path is a regular expression.
	path := "/"
	if literalPrefixPattern.FindString(p.Path) == p.Path {
		path = p.Path
	}

	// $1 and $2 are the groups of the pattern below: the cookie's name and value, and its Secure attribute, if it has
	// one.
	cookie := "$1; Path=" + cmp.Or(values["session-cookie-path"], path) + "; HttpOnly"
	if values.boolOr("session-cookie-secure", false) {
		cookie += "; Secure"
	} else {
		cookie += "$2" // Caddy sets it over HTTPS
	}
	if age := cmp.Or(values.seconds("session-cookie-max-age"), values.seconds("session-cookie-expires")); age > 0 {
		cookie += fmt.Sprint("; Max-Age=", age)
	}
	if domain := values["session-cookie-domain"]; domain != "" {
		cookie += "; Domain=" + domain
	}
	if sameSite := values["session-cookie-samesite"]; sameSite != "" {
		cookie += "; SameSite=" + sameSite
	}

	return caddyStep(
		"header >Set-Cookie `^(%s=[^;]*)(?:.*(; Secure))?.*` `%s`",
		regexp.QuoteMeta(values.cookieName()),
		cookie,
	)
}

// forwarding returns the settings that the annotations give the services of an Ingress.
func (n *nginxIngress) forwarding() forwarding {
	values := n.nginxValues
	f := forwarding{protocol: strings.ToUpper(cmp.Or(values["backend-protocol"], "HTTP"))}
	if seconds := values.seconds("proxy-read-timeout"); seconds > 0 {
		// DGate has one limit for the pauses of an upload and the wait for the response.
		seconds = max(seconds, values.seconds("proxy-send-timeout"))
		f.timeouts.BackendRequest = new(gatewayv1.Duration(fmt.Sprint(seconds, "s")))
	}
	if seconds := values.seconds("proxy-connect-timeout"); seconds > 0 {
		f.connectTimeout = fmt.Sprint(seconds, "s")
	}

	if host := values["upstream-vhost"]; host != "" {
		f.headers = []gatewayv1.HTTPHeader{{Name: "Host", Value: host}}
	}
	f.keepsOnlyFirstForwardedFor = n.forwardsOnlyClient()
	if values["affinity"] != "" {
		f.cookie = values.cookieName()
	}
	return f
}

// forwardsOnlyClient reports whether X-Forwarded-For must have only the client's address. A step puts that first, and
// the service drops the rest, because the address of a trusted proxy is appended after all steps.
func (n *nginxIngress) forwardsOnlyClient() bool {
	return n.class.Annotations[forwardedForAnnotation] != ""
}
