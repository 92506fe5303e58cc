package translate

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

const (
	// ModeAnnotation, with the value [NginxMode], makes an IngressClass read its Ingresses as ingress-nginx does.
	ModeAnnotation = object.Group + "/mode"
	// NginxMode is the only mode.
	NginxMode = "ingress-nginx"

	// forwardedForAnnotation, with the value "client", makes an IngressClass in [NginxMode] send only the client's
	// address in X-Forwarded-For.
	forwardedForAnnotation = object.Group + "/forwarded-for"

	olderNginxPrefix = "ingress.kubernetes.io/"
	nginxPrefix      = "nginx." + olderNginxPrefix
)

// These are parts of regular expressions for values that are copied into a step. They match no braces, quotes or
// spaces, so a value cannot become a placeholder or a directive. urlVariables is part of their description.
const (
	pathText     = `[\w.~!&()*+,;=:@%/-]`
	urlText      = pathText + `|[?#]|\$(scheme|host|http_host|request_uri)\b`
	authURLText  = urlText + `|\$(escaped_request_uri|request_method)\b`
	urlVariables = ", with no variables but $scheme, $host, $http_host and $request_uri"
)

// valueSyntax is what some annotations accept.
type valueSyntax struct {
	names       string // separated by spaces
	description string // completes "must be" in a message
	accepts     func(value string) bool
}

// matcherFor returns a function that reports whether a whole value matches a regular expression.
func matcherFor(expression string) func(string) bool {
	return regexp.MustCompile(`^(?:` + expression + `)$`).MatchString
}

// nginxTable has all annotations of ingress-nginx that [NginxMode] accepts.
var nginxTable = []valueSyntax{
	{
		"ssl-redirect force-ssl-redirect from-to-www-redirect use-regex enable-cors cors-allow-credentials " +
			"session-cookie-secure",
		"true or false", matcherFor(`true|True|TRUE|false|False|FALSE|[01tTfF]`),
	},
	{
		"permanent-redirect temporal-redirect",
		"a URL" + urlVariables,
		matcherFor(`(https?|\$scheme)://(` + urlText + `)+`),
	},
	{"permanent-redirect-code temporal-redirect-code", "a status from 300 to 308", matcherFor(`30[0-8]`)},
	{"app-root", "a path", matcherFor(`/(` + pathText + `|[?#])*`)},
	{
		"rewrite-target", "a path without a query, with no variables but $1 to $9",
		matcherFor(`(/|\$[1-9])(` + pathText + `|\$[1-9])*`),
	},
	{"x-forwarded-prefix session-cookie-path", "a path without variables", matcherFor(`/[\w.~%/-]*`)},
	{"upstream-vhost session-cookie-domain", "a host name", matcherFor(`[\w.-]+(:\d+)?`)},
	{"proxy-body-size", "a size such as 8m", matcherFor(`\d{1,15}[kK]?|\d{1,9}[mMgG]`)},
	{
		"proxy-connect-timeout proxy-read-timeout proxy-send-timeout cors-max-age session-cookie-max-age " +
			"session-cookie-expires",
		"a number of seconds", matcherFor(`\d{1,9}s?`),
	},
	{"backend-protocol", "HTTP, HTTPS, GRPC or GRPCS", matcherFor(`(?i)(HTTP|GRPC)S?`)},
	{"whitelist-source-range allowlist-source-range denylist-source-range", "IP addresses or CIDR ranges", isRangeList},
	{"cors-allow-origin", "* or a list of origins", matcherFor(`((\*|[a-z][\w+.-]*://(\*\.)?[\w.-]+(:\d+)?)[,\s]*)+`)},
	{"cors-allow-methods cors-allow-headers cors-expose-headers", "a list of names", matcherFor(`[\w*,\s-]+`)},
	{"affinity", "cookie", matcherFor(`cookie`)},
	{"session-cookie-name auth-signin-redirect-param", "a name", matcherFor(`[\w.-]+`)},
	{"session-cookie-samesite", "None, Lax or Strict", matcherFor(`(?i)None|Lax|Strict`)},
	{"auth-url", "a URL" + urlVariables, matcherFor(`https?://(` + authURLText + `)+`)},
	{"auth-signin auth-request-redirect", "a URL" + urlVariables, matcherFor(`(` + authURLText + `)+`)},
	{"auth-method", "a method", matcherFor(`GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS`)},
	{"auth-response-headers", "a list of names", matcherFor(`[\w,\s-]+`)},
	{"auth-type", "basic", matcherFor(`basic`)},
	{"auth-secret", "the name of a Secret", matcherFor(`([a-z0-9-]+/)?[a-z0-9.-]+`)},
	{"auth-secret-type", "auth-file or auth-map", matcherFor(`auth-(file|map)`)},
	{"auth-realm", "printable ASCII", matcherFor(`[ -~]+`)},
	// The next four rows accept only the values that ask for what DGate does anyway.
	{
		"ssl-passthrough canary enable-global-auth enable-modsecurity proxy-ssl-verify",
		"false or off, because DGate does not implement it", matcherFor(`false|off`),
	},
	{"proxy-http-version", "1.1", matcherFor(`1\.1`)},
	{"load-balance", "round_robin", matcherFor(`round_robin`)},
	{"satisfy", "all", matcherFor(`all`)},
	// These tune nginx. None decides who may send a request.
	{
		"proxy-buffering proxy-request-buffering proxy-buffer-size proxy-buffers-number proxy-busy-buffers-size " +
			"proxy-max-temp-file-size client-body-buffer-size proxy-next-upstream proxy-next-upstream-timeout " +
			"proxy-next-upstream-tries service-upstream connection-proxy-header preserve-trailing-slash " +
			"enable-access-log enable-rewrite-log http2-push-preload affinity-mode session-cookie-change-on-failure " +
			"auth-cache-key auth-cache-duration auth-keepalive auth-keepalive-requests auth-keepalive-timeout " +
			"auth-always-set-cookie",
		"", matcherFor(`(?s).*`),
	},
}

// unimplementedAnnotations has the other annotations of ingress-nginx. That project is retired, so no more will be
// added. The last line has those that only its releases before 1.12 read.
var unimplementedAnnotations = []string{
	"affinity-canary-behavior", "auth-keepalive-share-vars", "auth-proxy-set-headers", "auth-snippet",
	"auth-tls-error-page", "auth-tls-match-cn", "auth-tls-pass-certificate-to-upstream", "auth-tls-secret",
	"auth-tls-verify-client", "auth-tls-verify-depth", "canary-by-cookie", "canary-by-header",
	"canary-by-header-pattern", "canary-by-header-value", "canary-weight", "canary-weight-total",
	"configuration-snippet", "custom-headers", "custom-http-errors", "default-backend",
	"disable-proxy-intercept-errors", "enable-opentelemetry", "enable-owasp-core-rules", "fastcgi-index",
	"fastcgi-params-configmap", "limit-allowlist", "limit-burst-multiplier", "limit-connections", "limit-rate",
	"limit-rate-after", "limit-rpm", "limit-rps", "limit-whitelist", "mirror-host", "mirror-request-body",
	"mirror-target", "modsecurity-snippet", "modsecurity-transaction-id", "opentelemetry-operation-name",
	"opentelemetry-trust-incoming-span", "proxy-cookie-domain", "proxy-cookie-path", "proxy-redirect-from",
	"proxy-redirect-to", "proxy-ssl-ciphers", "proxy-ssl-name", "proxy-ssl-protocols", "proxy-ssl-secret",
	"proxy-ssl-server-name", "proxy-ssl-verify-depth", "relative-redirects", "server-alias", "server-snippet",
	"session-cookie-conditional-samesite-none", "ssl-ciphers", "ssl-prefer-server-ciphers", "stream-snippet",
	"upstream-hash-by", "upstream-hash-by-subset", "upstream-hash-by-subset-size", "use-port-in-redirects",
	"global-rate-limit", "global-rate-limit-ignored-cidrs", "global-rate-limit-key", "global-rate-limit-window",
}

// syntaxOf returns the row of [nginxTable] for a name without its prefix, or nil.
func syntaxOf(shortName string) *valueSyntax {
	for i, row := range nginxTable {
		if strings.Contains(" "+row.names+" ", " "+shortName+" ") {
			return &nginxTable[i]
		}
	}
	return nil
}

func isRangeList(value string) bool {
	items := splitList(value)
	return len(items) > 0 && !slices.ContainsFunc(items, func(item string) bool {
		_, prefixErr := netip.ParsePrefix(item)
		_, addrErr := netip.ParseAddr(item)
		return prefixErr != nil && addrErr != nil
	})
}

// nginxValues has the valid annotations of an Ingress, by their names without the prefix.
type nginxValues map[string]string

func (v nginxValues) boolOr(name string, fallback bool) bool {
	if value, err := strconv.ParseBool(v[name]); err == nil {
		return value
	}
	return fallback
}

// seconds returns the value of an annotation such as "30" or "30s", or 0 if the annotation is missing.
func (v nginxValues) seconds(name string) int {
	n, _ := strconv.Atoi(strings.TrimSuffix(v[name], "s"))
	return n
}
