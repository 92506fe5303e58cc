package translate

import (
	"maps"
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

	olderNginxPrefix = "ingress.kubernetes.io/"
	nginxPrefix      = "nginx." + olderNginxPrefix
)

// Parts of the values that reach a step. They have no braces, quotes or spaces, so a value cannot become a placeholder
// or a directive.
const (
	pathText     = `[\w.~!&()*+,;=:@%/-]`
	urlText      = pathText + `|[?#]|\$(scheme|host|http_host|request_uri)\b`
	authURLText  = urlText + `|\$(escaped_request_uri|request_method)\b`
	urlVariables = ", with no variables but $scheme, $host, $http_host and $request_uri"
)

// valueSyntax is what some annotations accept.
type valueSyntax struct {
	names, description string
	accepts            func(value string) bool
}

func matching(expression string) func(string) bool {
	return regexp.MustCompile(`^(?:` + expression + `)$`).MatchString
}

// nginxTable has all annotations of ingress-nginx that the mode accepts.
var nginxTable = []valueSyntax{
	{
		"ssl-redirect force-ssl-redirect from-to-www-redirect use-regex enable-cors cors-allow-credentials " +
			"session-cookie-secure",
		"true or false", matching(`true|True|TRUE|false|False|FALSE|[01tTfF]`),
	},
	{
		"permanent-redirect temporal-redirect",
		"a URL" + urlVariables,
		matching(`(https?|\$scheme)://(` + urlText + `)+`),
	},
	{"permanent-redirect-code temporal-redirect-code", "a status from 300 to 308", matching(`30[0-8]`)},
	{"app-root", "a path", matching(`/(` + pathText + `|[?#])*`)},
	{
		"rewrite-target", "a path without a query, with no variables but $1 to $9",
		matching(`(/|\$[1-9])(` + pathText + `|\$[1-9])*`),
	},
	{"x-forwarded-prefix session-cookie-path", "a path without variables", matching(`/[\w.~%/-]*`)},
	{"upstream-vhost session-cookie-domain", "a host name", matching(`[\w.-]+(:\d+)?`)},
	{"proxy-body-size", "a size such as 8m", matching(`\d{1,15}[kK]?|\d{1,9}[mMgG]`)},
	{
		"proxy-connect-timeout proxy-read-timeout proxy-send-timeout cors-max-age session-cookie-max-age " +
			"session-cookie-expires",
		"a number of seconds", matching(`\d{1,9}s?`),
	},
	{"backend-protocol", "HTTP, HTTPS, GRPC or GRPCS", matching(`(?i)(HTTP|GRPC)S?`)},
	{"whitelist-source-range allowlist-source-range denylist-source-range", "IP addresses or CIDR ranges", isRanges},
	{"cors-allow-origin", "* or a list of origins", matching(`((\*|[a-z][\w+.-]*://(\*\.)?[\w.-]+(:\d+)?)[,\s]*)+`)},
	{"cors-allow-methods cors-allow-headers cors-expose-headers", "a list of names", matching(`[\w*,\s-]+`)},
	{"affinity", "cookie", matching(`cookie`)},
	{"session-cookie-name auth-signin-redirect-param", "a name", matching(`[\w.-]+`)},
	{"session-cookie-samesite", "None, Lax or Strict", matching(`(?i)None|Lax|Strict`)},
	{"auth-url", "a URL" + urlVariables, matching(`https?://(` + authURLText + `)+`)},
	{"auth-signin auth-request-redirect", "a URL" + urlVariables, matching(`(` + authURLText + `)+`)},
	{"auth-method", "a method", matching(`GET|HEAD|POST|PUT|PATCH|DELETE|OPTIONS`)},
	{"auth-response-headers", "a list of names", matching(`[\w,\s-]+`)},
	// With these values, they ask for what DGate does anyway.
	{
		"ssl-passthrough canary enable-global-auth enable-modsecurity proxy-ssl-verify",
		"false or off, because DGate does not implement it", matching(`false|off`),
	},
	{"proxy-http-version", "1.1", matching(`1\.1`)},
	{"load-balance", "round_robin", matching(`round_robin`)},
	{"satisfy", "all", matching(`all`)},
	// These tune nginx, or ingress-nginx does not read them either. None decides who may send a request.
	{
		"proxy-buffering proxy-request-buffering proxy-buffer-size proxy-buffers-number proxy-busy-buffers-size " +
			"proxy-max-temp-file-size client-body-buffer-size proxy-next-upstream proxy-next-upstream-timeout " +
			"proxy-next-upstream-tries service-upstream connection-proxy-header preserve-trailing-slash " +
			"enable-access-log enable-rewrite-log http2-push-preload affinity-mode session-cookie-change-on-failure " +
			"auth-cache-key auth-cache-duration auth-keepalive auth-keepalive-requests auth-keepalive-timeout " +
			"auth-always-set-cookie session-cookie-hash secure-backends websocket-services",
		"", matching(`(?s).*`),
	},
}

// unreadByNginx has annotations that charts set for other controllers, and that have no effect in ingress-nginx.
var unreadByNginx = []string{"kubernetes.io/ingress.provider", "kubernetes.io/ingress.allow-http"}

// needsOwnName matches the annotations that ignoring their domain does not cover, because they can keep clients out.
var needsOwnName = regexp.MustCompile(`/(auth-.*|.*snippets?|canary.*)$`)

func isRanges(value string) bool {
	items := splitList(value)
	return len(items) > 0 && !slices.ContainsFunc(items, func(item string) bool {
		_, notRange := netip.ParsePrefix(item)
		_, notAddress := netip.ParseAddr(item)
		return notRange != nil && notAddress != nil
	})
}

// nginxValues has the valid annotations of an Ingress, by their names without the prefix.
type nginxValues map[string]string

// readNginxAnnotations also returns one problem that names all the annotations that it refuses.
func readNginxAnnotations(ingress, class object.Object) (nginxValues, *problem) {
	values, annotations := nginxValues{}, ingress.GetAnnotations()
	ignored := splitList(annotations[ignoreAnnotation] + "," + class.GetAnnotations()[ignoreAnnotation])
	var foreign, messages []string
	for _, name := range slices.Sorted(maps.Keys(annotations)) { // the newer prefix comes last, and wins
		if isHarmless(name) || slices.Contains(ignored, name) || slices.Contains(unreadByNginx, name) {
			continue
		}
		short := strings.TrimPrefix(strings.TrimPrefix(name, nginxPrefix), olderNginxPrefix)
		row := slices.IndexFunc(nginxTable, func(s valueSyntax) bool {
			return strings.Contains(" "+s.names+" ", " "+short+" ")
		})
		isGuard := strings.HasPrefix(short, "auth-") || strings.HasSuffix(short, "-range")
		switch value := strings.TrimSpace(annotations[name]); {
		case row < 0:
			if needsOwnName.MatchString(name) || !listsAnnotation(ignored, name) {
				foreign = append(foreign, name)
			}
		case strings.HasPrefix(name, olderNginxPrefix) && !isGuard:
			// ingress-nginx does not read this prefix, so charts still carry values that would break them. A guard
			// stays in force, because its flag --annotations-prefix may have selected the prefix.
		case nginxTable[row].accepts(value):
			values[short] = value
		case value != "" || short == "auth-url" || strings.HasSuffix(short, "-range"): // charts leave others empty
			messages = append(messages, "the annotation "+name+" must be "+nginxTable[row].description)
			if short == "rewrite-target" {
				values["use-regex"] = "true" // as literals, the paths would leave their requests to a wider rule
			}
		}
	}
	if unknown := foreignAnnotations(foreign); unknown != nil {
		messages = append(messages, unknown.message)
	}
	if messages != nil {
		return values, unsupported("%s", strings.Join(messages, "; "))
	}
	return values, nil
}

func (v nginxValues) flag(name string, fallback bool) bool {
	if value, err := strconv.ParseBool(v[name]); err == nil {
		return value
	}
	return fallback
}

// seconds returns 0 for a missing annotation.
func (v nginxValues) seconds(name string) int {
	n, _ := strconv.Atoi(strings.TrimSuffix(v[name], "s"))
	return n
}
