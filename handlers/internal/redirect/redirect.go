// Package redirect implements the policy redirect, which sends clients to a variation of the request's URL.
package redirect

import (
	"cmp"
	"errors"
	"math"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Redirect responds with a redirect to the request's URL, with some parts replaced. The query is kept. Values are
// literal: placeholders are not expanded.
type Redirect struct {
	// The scheme, http or https. Default: the request's.
	Scheme string `json:"scheme,omitempty"`

	// The host name or IP address, without a port. Default: the request's.
	Host string `json:"host,omitempty"`

	// The port. Default: that of scheme if it is set, or else the request's.
	Port int `json:"port,omitempty"`

	// Replaces the whole path. Default: the request's.
	Path string `json:"path,omitempty"`

	// Replaces the path up to the wildcard of the route's pattern, and keeps the rest.
	Prefix string `json:"prefix,omitempty"`

	// The status: 301, 302, 303, 307 or 308. Default: 302.
	Status int `json:"status,omitempty"`
}

// Spec describes the policy redirect. It may be a guard, because it can keep some clients from the upstream.
func Spec() policy.Spec {
	return policy.Spec{
		Name: "redirect", Example: "redirect: { host: shop.example, status: 301 }",
		New:    func(*policy.Env) policy.Handler { return &Redirect{Status: http.StatusFound} },
		Traits: policy.Traits{Rehearsal: policy.Run, KeepsRequest: true, CacheSafe: true},
	}
}

var (
	hostNamePattern = regexp.MustCompile(`^[\w-]+(\.[\w-]+)*\.?$`)
	defaultPorts    = map[string]string{"http": "80", "https": "443"}
)

// Provision implements [caddy.Provisioner]. It validates the options, and escapes the paths.
func (p *Redirect) Provision(caddy.Context) error {
	const invalidPathFormat = "must be a path such as /new, without a host, query or fragment; write a percent sign as %%25"

	p.Host = strings.Trim(p.Host, "[]")
	_, addrErr := netip.ParseAddr(p.Host)

	switch {
	case *p == Redirect{Status: p.Status}: // no option but status is set
		return errors.New("scheme, host, port, path or prefix is required")
	case p.Scheme != "" && defaultPorts[p.Scheme] == "":
		return policy.OptionError("scheme", "must be http or https")
	case p.Host != "" && addrErr != nil && !hostNamePattern.MatchString(p.Host):
		return policy.OptionError("host", "must be a name such as shop.example, without a scheme, port or path")
	case p.Port < 0 || p.Port > math.MaxUint16:
		return policy.OptionError("port", "must be between 1 and 65535")
	case p.Path != "" && p.Prefix != "":
		return policy.OptionError("prefix", "cannot be combined with path, which replaces the whole path")
	case p.Path != "" && !isPath(p.Path):
		return policy.OptionError("path", invalidPathFormat)
	case p.Prefix != "" && !isPath(p.Prefix):
		return policy.OptionError("prefix", invalidPathFormat)
	case !slices.Contains([]int{301, 302, 303, 307, 308}, p.Status):
		return policy.OptionError("status", "must be 301, 302, 303, 307 or 308")
	}

	p.Path = urlpath.EscapeInvalidChars(p.Path)
	p.Prefix = urlpath.EscapeInvalidChars(p.Prefix)
	return nil
}

func isPath(text string) bool {
	_, err := url.PathUnescape(text)
	rooted := strings.HasPrefix(text, "/") && !strings.HasPrefix(text, "//")
	return err == nil && rooted && !strings.ContainsAny(text, "?#")
}

// HasLiteralOptions tells the gateway that braces in the options are not placeholders.
func (*Redirect) HasLiteralOptions() {}

// MayServe reports that the policy never responds with content, which later guards would have to protect.
func (*Redirect) MayServe() bool { return false }

// FixedStatuses returns the status of the redirect.
func (p *Redirect) FixedStatuses() []int { return []int{p.Status} }

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (p *Redirect) ServeHTTP(w http.ResponseWriter, r *http.Request, _ caddyhttp.Handler) error {
	w.Header().Set("Location", request.Location(p.targetOrigin(r), p.targetPath(r), r.URL.RawQuery))
	w.WriteHeader(p.Status)
	return nil
}

// targetOrigin returns the scheme, host and port of the target. It returns "" if they stay the same, because only the
// client knows its scheme and port for sure.
func (p *Redirect) targetOrigin(r *http.Request) string {
	if p.Scheme == "" && p.Host == "" && p.Port == 0 {
		return ""
	}

	target := request.Origin(r)
	target.Scheme = cmp.Or(p.Scheme, target.Scheme)
	port := cmp.Or(defaultPorts[p.Scheme], target.Port(), defaultPorts[target.Scheme])
	if p.Port != 0 {
		port = strconv.Itoa(p.Port)
	}

	hostPort := net.JoinHostPort(cmp.Or(p.Host, target.Hostname()), port)
	target.Host = strings.TrimSuffix(hostPort, ":"+defaultPorts[target.Scheme])
	return target.String()
}

// targetPath returns the escaped path of the target.
func (p *Redirect) targetPath(r *http.Request) string {
	chain := request.StateOf(r).Chain
	if p.Prefix == "" || chain == nil {
		return cmp.Or(p.Path, p.Prefix, r.URL.EscapedPath())
	}

	// Keep the part of the path that the route's wildcard has matched, with the slash before it.
	matched := chain.Match.Routing.Path
	rest := urlpath.EscapedSuffix(matched, len(policy.PathParam(r, "*")))
	if strings.HasSuffix(strings.TrimSuffix(matched, rest), "/") {
		rest = "/" + rest
	}
	return "/" + strings.TrimPrefix(strings.TrimSuffix(p.Prefix, "/")+rest, "/")
}

var (
	_ policyinfo.ContentServer  = (*Redirect)(nil)
	_ policyinfo.LiteralHandler = (*Redirect)(nil)
)
