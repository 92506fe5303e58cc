package upstream

import (
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Target is one upstream, ready to be dialled.
type Target struct {
	// Dial is host:port, or "unix/" and the path of a socket.
	Dial string
	// Scheme is http or https.
	Scheme string
	// Host is the Host header, unless the route preserves the client's.
	Host string
	// Transport selects its connections.
	Transport TransportKey
	// Index is the target's position among the current upstreams of its service.
	Index int

	url         string // as written in the service
	origin      string // host:port of that URL
	path, query string // escaped; the request's path is appended, and its query is merged
	priority    int    // the SRV priority, where 0 is best

	health   *tracker     // nil: it is not tracked
	baseline *tracker     // for a canary's service, the same upstream outside the canary; may be nil
	auth     *serviceAuth // nil: it gets no credentials
}

// HasPath reports whether the target's URL has a path, which then precedes the path of each request.
func (t *Target) HasPath() bool { return strings.Trim(t.path, "/") != "" }

// label returns the target's URL without its query. For a URL that a script has chosen, it returns the origin.
func (t *Target) label() string {
	if t.url == "" {
		return t.Scheme + "://" + t.Dial
	}
	label, _, _ := strings.Cut(t.url, "?")
	return label
}

// authority is the host and port in the URL of a request. A socket has its own transport, which ignores them.
func (t *Target) authority() string {
	if t.Transport.Socket != "" {
		return t.Host
	}
	return t.Dial
}

// TransportKey is equal for targets that can share a connection pool.
type TransportKey struct {
	// TLS connects by TLS.
	TLS bool
	// SkipVerify accepts any certificate.
	SkipVerify bool
	// HTTP2 speaks HTTP/2 and nothing else; without TLS that is h2c.
	HTTP2 bool
	// HTTP2Window is the flow control window for each HTTP/2 response, in bytes; 0 means the node's default.
	HTTP2Window int
	// ConnectTimeout bounds dialling; 0 means the proxy's default.
	ConnectTimeout time.Duration
	// Named is set if the target is dialled by a host name, whose addresses may change.
	Named bool
	// Discovered is the address, if discovery has found it. Each such address has connections of its own, so that they
	// can be closed when it is dropped.
	Discovered string
	// Scripted is set if a script has chosen a target outside the service. The restrictions of fetch apply to it.
	Scripted bool
	// GRPC is set for gRPC calls, whose servers close connections that are pinged often.
	GRPC bool
	// Upgrade is set for upgrades over TLS, which need HTTP/1.1. For WebSockets, net/http selects that by itself.
	Upgrade bool
	// Check is set for active health checks that must not share the connections of requests.
	Check bool
	// OwnScheme is set for active health checks that choose their own protocol, whatever the service's
	// transport.versions.
	OwnScheme bool
	// ServerName is the name that the certificate of a discovered address must have.
	ServerName string
	// AltNames are the service's subjectAltNames, separated by spaces. They are verified in place of the server name.
	AltNames string
	// Socket is the path of a Unix socket, or "".
	Socket string
	// Certificate is the client certificate, or nil.
	Certificate *tls.Certificate
}

// Service is a compiled service, ready for routes to use.
type Service struct {
	Resource       *resource.Service
	targets        []*Target      // one for each URL
	ownProxy       *Proxied       // with those targets; nil if the service needs no proxy of its own
	roundRobinTurn *atomic.Uint32 // the counter for round robin; kept when the service is compiled again
	pool           *atomic.Pointer[pool]
	auth           *serviceAuth

	destinations []resource.Destination // where its targets lead

	resolvers []string // the DNS servers of its `proxy` object
	settings  settings // from its `proxy` object

	canaryID    string   // the ID of the canary that it belongs to, or ""
	isForReplay bool     // it belongs to a rehearsal, which has one recorded response
	original    *Service // the original, if this is a copy for a rehearsal; otherwise nil

	Stats *Stats

	loggedBodyTimeout *atomic.Bool // it is logged only once

	// IdentityHeaders is the resource's field of that name, keyed by canonical header names. It may be nil.
	IdentityHeaders map[string]resource.IdentityHeader

	// StickyCookie is the name of the cookie that keeps a client on one upstream, or "".
	StickyCookie string

	namespace, name []string // the values of X-DGate-Namespace and X-DGate-Service
}

// Compile turns a service resource into a Service, with a target for each URL. It keeps the counters of prev, its
// previous version, which may be nil.
func Compile(res *resource.Service, prev *Service) (*Service, error) {
	s := &Service{
		Resource:          res,
		roundRobinTurn:    new(atomic.Uint32),
		pool:              new(atomic.Pointer[pool]),
		Stats:             new(Stats),
		namespace:         []string{res.Namespace},
		name:              []string{res.Name},
		auth:              newServiceAuth(res),
		settings:          parseSettings(res.Proxy),
		IdentityHeaders:   resource.IdentityHeadersOf(res),
		loggedBodyTimeout: new(atomic.Bool),
		StickyCookie:      res.StickyCookie(),
	}
	if res.Discovery != "" {
		s.resolvers = resource.Resolvers(res)
	}
	if prev != nil {
		s.roundRobinTurn = prev.roundRobinTurn
		s.Stats = prev.Stats
	}

	for i, raw := range res.URLs {
		t, err := s.parseTarget(raw)
		if err != nil {
			return nil, fmt.Errorf("service %s: urls[%d]: %w", res.Name, i, err)
		}
		t.Index = i
		t.url = raw
		t.auth = s.auth
		s.targets = append(s.targets, t)
	}
	s.destinations = s.findDestinations()

	var err error
	s.ownProxy, err = newProxied(s)
	s.pool.Store(&pool{targets: s.targets, proxied: s.ownProxy})
	return s, err
}

// NewUnnamedService returns a service with the default settings and no URL, for a route that has none, but whose script
// chooses a URL.
func NewUnnamedService(namespace string) *Service {
	s, _ := Compile(&resource.Service{Namespace: namespace}, nil) // only URLs and a proxy object can be invalid
	s.name = nil
	return s
}

// parseTarget turns one of the service's URLs, which may name a Unix socket, into a Target with the settings of s.
func (s *Service) parseTarget(raw string) (*Target, error) {
	u, err := url.Parse(raw)
	if err != nil {
		return nil, err
	}
	socket := resource.SocketPathOf(raw)
	if socket == "" {
		return s.newTarget(u)
	}

	// A socket starts as the target for a dummy URL, whose address it then replaces.
	t, err := s.newTarget(&url.URL{Scheme: "http", Host: "localhost"})
	if err != nil {
		return nil, err
	}
	t.Dial = "unix/" + socket
	t.origin = "" // so that no URL that a script chooses leads to it
	t.Transport.Socket = socket
	t.Transport.Named = false // it is not dialed by a host name
	return t, nil
}

// cleanBasePath normalizes the escaped path of a target's URL. An empty path stays empty.
func cleanBasePath(path string) string {
	if path == "" {
		return ""
	}
	path = urlpath.Clean("/" + strings.TrimLeft(path, "/"))
	for strings.Contains(path, "//") { // a URL that is written by hand may have doubled slashes
		path = strings.ReplaceAll(path, "//", "/")
	}
	return path
}

// newTarget turns a URL into a Target with the settings of s.
func (s *Service) newTarget(u *url.URL) (*Target, error) {
	t := &Target{
		Host: u.Host,
		Transport: TransportKey{
			HTTP2:          s.Resource.HTTP2Only,
			HTTP2Window:    resource.HTTP2WindowOf(s.Resource),
			ConnectTimeout: time.Duration(s.Resource.ConnectTimeout),
		},
		path:  cleanBasePath(u.EscapedPath()),
		query: u.RawQuery,
	}

	t.Scheme = "http"
	port := "80"
	switch strings.ToLower(u.Scheme) {
	case "http", "ws":
	case "h2c":
		t.Transport.HTTP2 = true
	case "https", "wss":
		t.Scheme = "https"
		port = "443"
		t.Transport.TLS = true
		t.Transport.SkipVerify = s.Resource.TLSSkipVerify
		t.Transport.AltNames = strings.Join(s.Resource.SubjectAltNames, " ")
	default:
		return nil, fmt.Errorf("scheme %q is not http, https, h2c, ws or wss", u.Scheme)
	}

	host := u.Hostname()
	if host == "" || strings.ContainsAny(u.Host, "{}/ ") {
		return nil, fmt.Errorf("invalid host %q", u.Host)
	}
	if p := u.Port(); p != "" {
		port = p
	}

	t.Dial = net.JoinHostPort(host, port)
	t.origin = t.Dial
	_, parseErr := netip.ParseAddr(host)
	t.Transport.Named = parseErr != nil // a host name rather than an IP address
	return t, nil
}

// targetsForScriptURL returns the targets for a URL that a script has chosen. If the URL has the scheme, host and port
// of one of the service's URLs, discovered addresses or instances, the results are copies of the matching targets of p.
// They keep their health and credentials, but get the URL's path and query. Any other URL gets a single target, without
// health tracking or credentials.
func (s *Service) targetsForScriptURL(u *url.URL, p *pool) (targets []*Target, _ error) {
	chosen, err := s.newTarget(u)
	if err != nil {
		return nil, err
	}

	seen := map[string]bool{}
	for _, t := range p.targets {
		matches := t.origin == chosen.Dial || t.Dial == chosen.Dial
		if !matches || t.Scheme != chosen.Scheme || seen[t.Dial] {
			continue
		}
		seen[t.Dial] = true

		clone := *t
		clone.path = chosen.path
		clone.query = chosen.query
		clone.Transport.HTTP2 = chosen.Transport.HTTP2
		if t.Dial == chosen.Dial { // the URL names this very address, so its host applies, also for TLS
			clone.Host = chosen.Host
			clone.Transport.ServerName = ""
		}
		targets = append(targets, &clone)
	}

	if targets == nil {
		chosen.Transport.Scripted = true
		targets = []*Target{chosen}
	}
	return targets, nil
}

// nextTurn advances the counter for round robin, and returns its previous value, which is never negative. It returns 0
// if p has no choice of targets.
func (s *Service) nextTurn(p *pool) int {
	if len(p.targets) < 2 {
		return 0
	}
	return int((s.roundRobinTurn.Add(1) - 1) & math.MaxInt32)
}

// Stats counts the attempts to reach the upstreams of one service.
type Stats struct {
	// AttemptDurations is the time until the response headers or the failure.
	AttemptDurations telemetry.Durations
	// Failures counts attempts without a response, unless the client is to blame.
	Failures atomic.Uint64

	used  atomic.Bool   // an attempt has begun
	meter traffic.Meter // for targets without a tracker
}

// URLTargets returns a target for each of the service's URLs, before discovery. They must not be modified.
func (s *Service) URLTargets() []*Target { return s.targets }

// MayShareAddress reports whether two services have a URL with the same host and port. A list of instances may get any
// address at any time.
func (s *Service) MayShareAddress(other *Service) bool {
	if s.Resource.Instances != "" || other.Resource.Instances != "" {
		return true
	}

	dials := make(map[string]bool, len(s.targets))
	for _, t := range s.targets {
		dials[t.Dial] = true
	}
	return slices.ContainsFunc(other.targets, func(t *Target) bool { return dials[t.Dial] })
}

// ResourceKeys returns the resource keys of the service and of the secrets of its credentials.
func (s *Service) ResourceKeys() []resource.Key {
	return append(CredentialKeys(s.Resource), s.Resource.Key())
}

// CredentialKeys returns the resource keys of the secrets for a service's credential and client certificate.
func CredentialKeys(s *resource.Service) (keys []resource.Key) {
	if s.Credential == nil && s.ClientCertificate == "" {
		return nil
	}

	for _, name := range [...]string{resource.CredentialOf(s).Secret, s.ClientCertificate} {
		if name != "" {
			keys = append(keys, resource.Key{Kind: "secret", Namespace: s.Namespace, Name: name})
		}
	}
	return keys
}
