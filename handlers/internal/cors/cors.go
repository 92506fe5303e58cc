// Package cors implements the policy cors: cross-origin resource sharing.
package cors

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"golang.org/x/net/idna"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

func init() { caddy.RegisterModule(new(CORS)) }

// CORS enables cross-origin resource sharing. It responds to preflight requests and sets CORS headers on all
// responses, including errors, replacing the upstream's. Put it before authentication.
type CORS struct {
	// Allowed origins: https://example.com, https://*.example.com for all subdomains, or * for any. Required.
	Origins policy.StringList `json:"origins,omitempty"`

	// Allowed methods. Default: GET, HEAD, POST, PUT, PATCH and DELETE.
	Methods policy.StringList `json:"methods,omitempty"`

	// Allowed request headers. Default: those that the browser requests.
	Headers policy.StringList `json:"headers,omitempty"`

	// Response headers that pages may read, in addition to the safelisted ones. Default: those that the upstream
	// exposes.
	ExposeHeaders policy.StringList `json:"expose_headers,omitempty"`

	// Allow cookies and client certificates. Cannot be combined with the origin `*`. Default: false.
	Credentials bool `json:"credentials,omitempty"`

	// How long a browser may cache a preflight response. Default: the browser's, usually 5 s.
	MaxAge caddy.Duration `json:"max_age,omitempty"`

	env             *policy.Env
	events          *request.Reporter
	anyOrigin       bool
	exactOrigins    []string
	wildcardOrigins [][2]string // the text before and after the star
}

// Spec describes the policy cors.
func Spec() policy.Spec {
	return policy.Spec{
		Name: "cors", Example: "cors: { origins: https://shop.example, credentials: true }",
		New: func(env *policy.Env) policy.Handler { return &CORS{env: env} },
		Traits: policy.Traits{
			Phase:        policy.PhaseCORS,
			Guard:        policy.NoGuard,
			KeepsRequest: true,
			CacheSafe:    true,
			Rehearsal:    policy.Run,
			Exclusive:    true,
		},
	}
}

// CaddyModule implements [caddy.Module].
func (*CORS) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_cors", New: func() caddy.Module { return new(CORS) }}
}

// Provision implements [caddy.Provisioner]. It validates the options, and normalizes the origins and methods.
func (c *CORS) Provision(ctx caddy.Context) error {
	if err := caddycompat.CheckFields(); err != nil {
		return err
	}

	// c.env is nil for a directive in a Caddyfile, which LogWarnings accepts.
	c.env.LogWarnings(ctx, c)
	env := cmp.Or(c.env, policy.SiteEnv())
	c.events = request.NewEventReporter(ctx, env.Site, env.Values)

	if len(c.Origins) == 0 {
		return errors.New("origins are required, such as https://example.com")
	}
	for _, origin := range c.Origins {
		if err := c.addOrigin(strings.ToLower(origin)); err != nil {
			return err
		}
	}
	if c.anyOrigin && c.Credentials {
		return errors.New("credentials cannot be allowed to all origins: list them")
	}
	if c.MaxAge < 0 {
		return errors.New("max_age must not be negative")
	}

	c.Methods = normalizeMethods(c.Methods)
	return nil
}

// normalizeMethods splits the option methods at commas, and adds the uppercase form of each method that is not in
// uppercase. Without any methods, it returns the defaults.
func normalizeMethods(option []string) []string {
	listed := splitAtCommas(option)
	if len(listed) == 0 {
		return []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"}
	}

	methods := slices.Clone(listed)
	for _, method := range listed {
		// Browsers compare methods exactly, and do not uppercase all of them: a page may really send "patch".
		if upper := strings.ToUpper(method); upper != method {
			methods = append(methods, upper)
		}
	}
	return methods
}

// addOrigin validates an entry of the option origins, and adds it to the allowed origins.
func (c *CORS) addOrigin(origin string) error {
	if origin == "*" {
		c.anyOrigin = true
		return nil
	}

	// Validate a wildcard as if it were a label of the host name.
	parsable := strings.Replace(origin, "://*.", "://star.", 1)
	u, err := url.Parse(parsable)
	absolute := err == nil && u.Scheme != "" && u.Host != ""
	if !absolute || u.Scheme+"://"+u.Host != parsable {
		return fmt.Errorf(
			"origins: %q must be a scheme and a host, as in https://example.com, https://*.example.com or http://localhost:3000",
			origin,
		)
	}

	if origin, err = serializeOrigin(origin); err != nil {
		return err
	}
	if before, after, ok := strings.Cut(origin, "*"); ok {
		c.wildcardOrigins = append(c.wildcardOrigins, [2]string{before, after})
	} else {
		c.exactOrigins = append(c.exactOrigins, origin)
	}
	return nil
}

// hostProfile converts a Unicode host name to the form that browsers send. They allow hyphens anywhere, as in
// qa--site.example.
//
//nolint:gochecknoglobals // it never changes
var hostProfile = idna.New(idna.MapForLookup(), idna.StrictDomainName(false), idna.CheckHyphens(false))

// serializeOrigin writes an origin as browsers do: in punycode, and without the port that its scheme has anyway.
func serializeOrigin(origin string) (string, error) {
	scheme, host, _ := strings.Cut(origin, "://")
	defaultPorts := map[string]string{"https": ":443", "http": ":80"}
	host = strings.TrimSuffix(host, defaultPorts[scheme])

	if strings.HasPrefix(host, "[") { // an IPv6 address
		return scheme + "://" + host, nil
	}

	name := host
	port := ""
	if i := strings.LastIndexByte(host, ':'); i >= 0 && !strings.HasSuffix(host, "]") {
		name = host[:i]
		port = host[i:]
	}

	name, err := hostProfile.ToASCII(name)
	if err != nil {
		return "", fmt.Errorf("origins: %q has an invalid host name: %w", origin, err)
	}
	return scheme + "://" + name + port, nil
}

// allows reports whether pages of an origin may use the site.
func (c *CORS) allows(origin string) bool {
	origin = strings.ToLower(origin)
	return c.anyOrigin || slices.Contains(c.exactOrigins, origin) ||
		slices.ContainsFunc(c.wildcardOrigins, func(parts [2]string) bool {
			prefix, suffix := parts[0], parts[1]
			return len(origin) > len(prefix)+len(suffix) &&
				strings.HasPrefix(origin, prefix) && strings.HasSuffix(origin, suffix)
		})
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler]. It answers a preflight request itself, and adds the CORS headers
// to the response of any other.
func (c *CORS) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	origin := r.Header.Get("Origin")
	// A request from an origin that is not allowed fails only in the browser, so this event is the operator's only sign
	// of it.
	if isCrossOrigin(r, origin) && !c.allows(origin) {
		subject := request.SubjectOf(r.Context(), "CORS", request.StateOf(r).Route)
		c.events.Warn(r.Context(), subject, "an origin is not allowed", origin)
	}

	if r.Method == http.MethodOptions && origin != "" && r.Header.Get("Access-Control-Request-Method") != "" {
		c.setPreflightHeaders(w.Header(), r.Header, origin)
		w.WriteHeader(http.StatusNoContent)
		return nil
	}

	cw := &responseWriter{cors: c, origin: origin}
	cw.ResponseWriter = w
	cw.HeaderHook = cw // the embedded Interceptor calls cw.BeforeHeader
	// Set the headers now too, because Caddy writes error responses without cw. BeforeHeader ignores the status.
	cw.BeforeHeader(0)
	return next.ServeHTTP(cw, r)
}

// isCrossOrigin reports whether a request comes from a page of another host. An Origin header alone does not show that,
// because browsers also send it with a POST to the page's own host.
func isCrossOrigin(r *http.Request, origin string) bool {
	_, host, _ := strings.Cut(origin, "://")
	return origin != "" && !strings.EqualFold(host, r.Host) && r.Header.Get("Sec-Fetch-Site") != "same-origin"
}

// setPreflightHeaders sets the headers of the response to a preflight request. An origin that is not allowed gets only
// Vary.
func (c *CORS) setPreflightHeaders(responseHeader, requestHeader http.Header, origin string) {
	responseHeader["Vary"] = append(
		responseHeader["Vary"], "Origin, Access-Control-Request-Method, Access-Control-Request-Headers",
	)
	if !c.allows(origin) {
		return
	}

	c.setOrigin(responseHeader, origin)
	methods := strings.Join(c.Methods, ", ")
	headers := strings.Join(c.Headers, ", ")
	if slices.Contains(c.Methods, "*") { // with credentials, browsers take * for a method's name
		methods = requestHeader.Get("Access-Control-Request-Method")
	}
	if headers == "" || slices.Contains(c.Headers, "*") { // browsers do not let * stand for Authorization
		headers = strings.Join(requestHeader["Access-Control-Request-Headers"], ", ")
	}

	responseHeader.Set("Access-Control-Allow-Methods", methods)
	if headers != "" {
		responseHeader.Set("Access-Control-Allow-Headers", headers)
	}
	if c.MaxAge > 0 {
		responseHeader.Set("Access-Control-Max-Age", strconv.FormatInt(int64(time.Duration(c.MaxAge)/time.Second), 10))
	}
}

// setOrigin names the origin that may read a response.
func (c *CORS) setOrigin(responseHeader http.Header, origin string) {
	if c.anyOrigin {
		origin = "*"
	}
	responseHeader.Set("Access-Control-Allow-Origin", origin)
	if c.Credentials {
		responseHeader.Set("Access-Control-Allow-Credentials", "true")
	}
}

// responseWriter adds the CORS headers to a response.
type responseWriter struct {
	httpwriter.Interceptor
	cors   *CORS
	origin string // the request's Origin header, or ""
}

// BeforeHeader replaces the upstream's CORS headers. Without expose_headers, it keeps the list of exposed headers,
// since the application knows which ones its pages read.
func (w *responseWriter) BeforeHeader(int) {
	header := w.Header()
	exposedByUpstream := header["Access-Control-Expose-Headers"]
	for name := range header {
		if strings.HasPrefix(name, "Access-Control-") {
			delete(header, name)
		}
	}

	if !w.cors.anyOrigin && !slices.Contains(header["Vary"], "Origin") {
		header["Vary"] = append(header["Vary"], "Origin")
	}

	// If any origin is allowed, * is sent even for a request without Origin, because caches reuse the response.
	if !w.cors.allows(w.origin) {
		return
	}
	w.cors.setOrigin(header, w.origin)
	if len(w.cors.ExposeHeaders) > 0 {
		header.Set("Access-Control-Expose-Headers", strings.Join(w.cors.ExposeHeaders, ", "))
	} else if w.cors.ExposeHeaders == nil && exposedByUpstream != nil { // an empty list exposes none
		header["Access-Control-Expose-Headers"] = exposedByUpstream
	}
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_cors [<matcher>] {
//	    origins        <origins...>
//	    methods        <methods...>
//	    headers        <names...>
//	    expose_headers <names...>
//	    credentials
//	    max_age        <duration>
//	}
func (c *CORS) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return options.Block(d, map[string]func() error{
		"origins":        options.Strings(d, &c.Origins),
		"methods":        options.Strings(d, &c.Methods),
		"headers":        options.Strings(d, &c.Headers),
		"expose_headers": options.Strings(d, &c.ExposeHeaders),
		"credentials":    options.Flag(&c.Credentials),
		"max_age":        options.Duration(d, &c.MaxAge),
	})
}

// Lint implements [policy.Linter].
func (c *CORS) Lint(where policy.LintContext) []string { return c.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (c *CORS) Findings(policy.LintContext) lint.Findings {
	return lint.CORS{
		Origins:       c.Origins,
		Methods:       c.Methods,
		Headers:       c.Headers,
		ExposeHeaders: c.ExposeHeaders,
		Credentials:   c.Credentials,
	}.Findings()
}

// splitAtCommas splits entries at commas, as browsers do.
func splitAtCommas(list []string) (all []string) {
	for name := range strings.FieldsFuncSeq(strings.Join(list, ","), func(c rune) bool { return c == ',' }) {
		all = append(all, strings.TrimSpace(name))
	}
	return all
}

var (
	_ policy.Linter                   = (*CORS)(nil)
	_ lint.Linter[policy.LintContext] = (*CORS)(nil)
)
