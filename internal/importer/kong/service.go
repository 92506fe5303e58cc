package kong

import (
	"cmp"
	"math"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// service is a Kong service.
type service struct {
	*object
	name    string
	enabled bool
	scheme  string // empty if it is not based on HTTP
	host    string
	port    int
	path    string // empty for the root

	settings resource.Service
	// variants has a resource for each URL path that routes need. Most services have one.
	variants []*serviceVariant
}

// serviceVariant is one of the service resources that a Kong service becomes. It needs several if its routes need
// different URL paths or Host headers.
type serviceVariant struct {
	*resource.Service
	path         string
	preserveHost bool
	routes       []*pendingRoute
}

// schemes maps Kong's protocols to the schemes of upstream URLs, or to "" if they are not based on HTTP.
var schemes = map[string]string{
	"http": "http", "https": "https", "ws": "http", "wss": "https", "grpc": "h2c", "grpcs": "https",
	"tcp": "", "tls": "", "tls_passthrough": "", "udp": "",
}

// loadService reads a service and the routes that are nested in it.
func (c *converter) loadService(o *object) {
	o.applyDefaults(c.defaults.node("service"))
	s := &service{object: o}
	s.name = c.uniqueNameReported("service", o.text("name"), o.startLine)
	o.label = "service " + s.name
	s.enabled = o.boolean("enabled", true)

	o.reportUnconvertedFields("service")
	s.readAddress()
	s.readSettings()

	c.registerForReferences("service", s, o, "name")
	c.services = append(c.services, s)
	for _, r := range o.children("routes", "route") {
		c.loadRoute(r, s)
	}
}

// readAddress reads the scheme, host, port and path of the service. The field url overrides the separate fields.
func (s *service) readAddress() {
	protocol := cmp.Or(s.text("protocol"), "http")
	s.host = s.text("host")
	s.port = s.integer("port", 80)
	s.path = s.text("path")

	if s.has("url") {
		var ok bool
		if protocol, ok = s.readURL(); !ok {
			return
		}
	}

	var known bool
	s.scheme, known = schemes[protocol]
	if !known {
		s.reportInvalid("protocol", "must be http, https, grpc, grpcs, ws or wss")
	}
	if s.host == "" {
		s.reportInvalid("url", "or host is required")
	}
	if s.path != "" && (s.path[0] != '/' || strings.ContainsAny(s.path, "?#")) {
		s.reportInvalid("path", "must begin with a slash and have no query")
	}

	if s.path == "/" {
		s.path = ""
	}
	s.settings.HTTP2Only = protocol == "grpcs"
}

// readURL sets the host, port and path of the service from the field url, and returns its protocol. If the URL is
// invalid, it reports that and returns false.
func (s *service) readURL() (protocol string, ok bool) {
	errsBefore := len(s.converter.errs)
	u, err := url.Parse(s.text("url"))
	if err != nil || u.Hostname() == "" {
		// If url has an unset variable, reading it has already added an error.
		if len(s.converter.errs) == errsBefore {
			s.reportInvalid("url", "must be an absolute URL such as http://orders:8080")
		}
		return "", false
	}

	if u.User != nil || u.RawQuery != "" {
		s.converter.report(
			Differs,
			s.line("url"),
			"%s: the user and the query of url are left out, as in Kong",
			s.label,
		)
	}
	s.host = u.Hostname()
	s.path = u.EscapedPath()
	if s.port, err = strconv.Atoi(u.Port()); err != nil {
		s.port = defaultPort(schemes[u.Scheme])
	}
	return u.Scheme, true
}

func defaultPort(scheme string) int {
	if scheme == "https" {
		return 443
	}
	return 80
}

// readSettings converts the retries, timeouts and TLS options, and takes over the blocking findings of the service's
// upstream entity.
func (s *service) readSettings() {
	const defaultTimeout = 60000 // in milliseconds
	milliseconds := func(n int) resource.Duration {
		return resource.Duration(time.Duration(min(n, math.MaxInt32)) * time.Millisecond)
	}

	s.settings.Retries = s.integer("retries", 5) // 5 is Kong's default
	if s.settings.Retries > resource.MaxRetries {
		s.settings.Retries = resource.MaxRetries
		s.converter.report(Omitted, s.line("retries"), "%s: retries above %d", s.label, resource.MaxRetries)
	}

	s.settings.RequestTimeout = milliseconds(s.integer("read_timeout", defaultTimeout))
	s.settings.ConnectTimeout = milliseconds(s.integer("connect_timeout", defaultTimeout))
	writeTimeout := s.integer("write_timeout", defaultTimeout)
	if writeTimeout != defaultTimeout && milliseconds(writeTimeout) != s.settings.RequestTimeout {
		s.converter.report(
			Omitted, s.line("write_timeout"),
			"%s: write_timeout differs from read_timeout, which also limits uploads here", s.label,
		)
	}

	s.settings.TLSSkipVerify = !s.boolean("tls_verify", true) && s.scheme == "https"
	// If the host names an upstream entity of Kong, the problems for which that entity's routes reject all requests
	// apply to the service's routes too.
	if u := s.converter.upstreams[s.host]; u != nil {
		s.blockingFindings = append(s.blockingFindings, u.blockingFindings...)
	}

	if cert, ok := resolveRefField[*object](s.object, "client_certificate", "certificate"); ok {
		pair := strings.TrimSpace(cert.text("cert")) + "\n" + strings.TrimSpace(cert.text("key"))
		const noVariable = "" // the secret comes from no environment variable
		s.settings.ClientCertificate = s.converter.ensureSecret(cert.startLine, s.name+"-client", pair, noVariable)
	}
}

// addresses returns the hosts and ports of the upstreams.
func (s *service) addresses() []string {
	if u := s.converter.upstreams[s.host]; u != nil {
		return u.addresses
	}
	return []string{net.JoinHostPort(s.host, strconv.Itoa(s.port))}
}

// ensureVariant returns the resource whose URLs have the given path, and creates it on first use. With preserveHost,
// the resource leaves out the host_header of Kong's upstream entity, so that it does not replace the client's Host.
func (s *service) ensureVariant(path string, preserveHost bool) *serviceVariant {
	upstreamEntity := s.converter.upstreams[s.host]
	preserveHost = preserveHost && upstreamEntity != nil && upstreamEntity.has("host_header")
	isWanted := func(v *serviceVariant) bool { return v.path == path && v.preserveHost == preserveHost }
	if i := slices.IndexFunc(s.variants, isWanted); i >= 0 {
		return s.variants[i]
	}

	variant := &serviceVariant{Service: new(s.settings), path: path, preserveHost: preserveHost}
	variant.Name = s.name
	variant.Namespace = s.converter.Namespace
	if len(s.variants) > 0 {
		variant.Name = s.converter.uniqueName("service", s.name)
	}

	for _, address := range s.addresses() {
		host := strings.TrimSuffix(address, ":"+strconv.Itoa(defaultPort(s.scheme)))
		variant.URLs = append(variant.URLs, s.scheme+"://"+host+path)
	}
	if upstreamEntity != nil {
		variant.Proxy = upstreamEntity.proxyField(s.scheme, preserveHost)
	}

	s.variants = append(s.variants, variant)
	s.converter.addResource(s.startLine, variant.Service)
	return variant
}
