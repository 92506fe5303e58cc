package resource

import (
	"encoding/json"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

var serviceKind = Kind{
	Name:           "service",
	Plural:         "services",
	Aliases:        []string{"svc"},
	Scope:          InNamespace,
	AffectsRouting: true,
	MaxBody:        defaultMaxBody,
	Help:           "One or more upstream URLs that routes proxy to.",
	New:            func() Object { return &Service{Retries: 3} },
	Examples: map[string][]string{
		"create": {"users urls=http://10.0.0.1:8080,http://10.0.0.2:8080 retryTimeout=50ms"},
		"set":    {"users retries=5 requestTimeout=10s", "users retryOn=429,503 totalTimeout=20s"},
	},
	AlwaysCopiedToTestRuns: true,
}

// MaxURLs is how many upstreams one service may have.
const MaxURLs = 256

// MaxRetries is how often a service may try a request again.
const MaxRetries = 100

// Service is a group of upstream URLs that routes proxy to. Its fields are described by their help tags.
type Service struct {
	Name               string          `json:"name" dgate:"required" help:"Name of the service."`
	URLs               []string        `json:"urls" dgate:"required" help:"Upstreams, absolute URLs with scheme http, https, h2c, ws or wss, or Unix sockets such as unix:/run/app.sock. Several are used round robin."`
	Namespace          string          `json:"namespace" dgate:"default=default" help:"Namespace of the service."`
	Retries            int             `json:"retries" dgate:"default=3" help:"Number of retries. After connection errors, each URL is tried at most once. Other errors are retried on another upstream, and only for GET, HEAD, OPTIONS, PUT and DELETE requests without a body."`
	RetryTimeout       Duration        `json:"retryTimeout" label:"Retry delay" help:"Delay between attempts."`
	ConnectTimeout     Duration        `json:"connectTimeout" help:"Timeout for connecting to an upstream, and for the TLS handshake; 0 means 3s."`
	RequestTimeout     Duration        `json:"requestTimeout" help:"Timeout for receiving the response headers, per attempt; 0 means 15m, or no limit for gRPC calls or with totalTimeout."`
	TotalTimeout       Duration        `json:"totalTimeout,omitempty" help:"Timeout for receiving the response headers, for all attempts together; 0 means no limit."`
	RetryOn            []int           `json:"retryOn,omitempty" help:"Response statuses, such as 429 and 503, after which a request of any method is sent to the next URL."`
	Discovery          string          `json:"discovery,omitempty" dgate:"choices=dns|srv" help:"How to find upstreams from a URL's host: dns uses each of its addresses, and srv each of its SRV records."`
	DiscoveryMaxAge    Duration        `json:"discoveryMaxAge,omitempty" help:"How long an address from discovery stays in use after DNS has last confirmed it; at least 10s, and 0 means no limit. Set it where addresses are reused, as in Docker."`
	Instances          string          `json:"instances,omitempty" help:"Name of a list of addresses, which dgate-cli instance updates. The service must have one URL, whose host and port they replace."`
	Credential         json.RawMessage `json:"credential,omitempty" help:"Sends a secret upstream: {secret: name} as a bearer token, or {secret: name, header: X-Api-Key} as the bare value of that header."`
	IdentityHeaders    json.RawMessage `json:"identityHeaders,omitempty" help:"Headers that tell the upstream who is calling, such as {X-User: sub, X-Consumer: consumer}. Each value is the name of a verified claim, or one of consumer, plan, tags and key. For a claim that is a list, you can set the separator, as in {claim: groups, join: ','}. The client's own values are removed on every route."`
	ClientCertificate  string          `json:"clientCertificate,omitempty" help:"Name of a secret with a certificate and its private key in PEM, for mutual TLS."`
	SubjectAltNames    []string        `json:"subjectAltNames,omitempty" help:"DNS names or URIs, such as SPIFFE IDs. The upstream's certificate must have one of them, in place of the server name."`
	TLSSkipVerify      bool            `json:"tlsSkipVerify" label:"Skip TLS verification" help:"Do not verify the certificates of https upstreams."`
	HTTP2Only          bool            `json:"http2Only" label:"HTTP/2 only" help:"Speak only HTTP/2 to the upstreams: h2 over TLS, h2c without."`
	HTTP2Window        string          `json:"http2Window,omitempty" label:"HTTP/2 window" help:"How much of a response an upstream may send ahead of the client, over HTTP/2 or, on a busy node, HTTP/1.1, such as 512KiB; at most 4MiB. The default is a 2,048th of the node's memory, and at least 256KiB. A smaller window saves memory with slow clients, but slows downloads from distant upstreams."`
	PreserveHost       Toggle          `json:"preserveHost,omitzero" help:"Send the client's Host header upstream instead of the URL's. If unset, the namespace decides. A route can override it."`
	HideDGateHeaders   bool            `json:"hideDGateHeaders,omitempty" label:"Hide DGate headers" help:"Do not send X-DGate-* headers upstream."`
	LiteralPaths       bool            `json:"literalPaths,omitempty" help:"Set it if the upstream takes paths as sent, without decoding %2F, merging slashes or resolving dot segments. Turns off the checks for ambiguous paths, and forwards dot segments unless a guard depends on them."`
	DisableQueryParams bool            `json:"disableQueryParams,omitempty" label:"Drop query" help:"Drop the client's query parameters."`
	Tags               []string        `json:"tags,omitempty" help:"Free-form labels, visible to modules."`
	Proxy              json.RawMessage `json:"proxy,omitempty" dgate:"quiet" help:"A subset of Caddy's reverse_proxy JSON: load_balancing, health_checks, transport, headers, flush_interval, request_buffers, response_buffers, stream_timeout, stream_buffer_size, stream_close_delay. Overrides the other fields."`
	Use                json.RawMessage `json:"use,omitempty" dgate:"quiet" label:"Policies" help:"Policies and modules (middleware) applied to requests, in order: first the namespace's, then the route's, then the service's."`
	Meta               `json:"-"`
}

// Key implements [Object].
func (s *Service) Key() Key { return Key{Kind: "service", Namespace: s.Namespace, Name: s.Name} }

// SetKey implements [Object].
func (s *Service) SetKey(k Key) { s.Namespace, s.Name = k.Namespace, k.Name }

// Validate implements [Object]. It also normalizes the service: it removes duplicates from its lists, and brings its
// steps and proxy settings into canonical form.
func (s *Service) Validate() error {
	s.URLs = withoutDuplicates(s.URLs)
	s.Tags = withoutDuplicates(s.Tags)

	var noRoute *Route // the steps are not those of a route
	errs := slices.Concat(
		checkNameNamespaceAndTags(s.Name, s.Namespace, s.Tags),
		s.checkURLs(),
		s.checkRetriesAndTimeouts(),
		normalizeSteps(&s.Use, noRoute),
		s.checkAltNames(),
		s.checkIdentityHeaders(),
		[]error{s.checkInstances(), s.checkSockets()},
		s.normalizeProxy(),
		s.normalizeRetryOn(),
		s.checkAuth(),
		s.checkDiscovery(),
		[]error{s.checkDiscoveryMaxAge(), s.checkHTTP2Window()},
	)
	return errors.Join(errs...)
}

// checkURLs validates `urls`.
func (s *Service) checkURLs() (errs []error) {
	switch {
	case len(s.URLs) == 0:
		errs = append(errs, Invalid("urls", "", "are required"))
	case len(s.URLs) > MaxURLs:
		errs = append(errs, Invalid("urls", "", "must not be more than %d", MaxURLs))
	}
	for i, raw := range s.URLs {
		if problem := urlProblem(raw); problem != "" {
			errs = append(errs, Invalid(indexPath("urls", i), raw, "%s", problem))
		}
	}
	return errs
}

// checkRetriesAndTimeouts validates `retries` and the durations.
func (s *Service) checkRetriesAndTimeouts() (errs []error) {
	if s.Retries < 0 || s.Retries > MaxRetries {
		errs = append(errs, Invalid("retries", "", "must be from 0 to %d", MaxRetries))
	}

	durations := []struct {
		name  string
		value Duration
	}{
		{"retryTimeout", s.RetryTimeout},
		{"connectTimeout", s.ConnectTimeout},
		{"requestTimeout", s.RequestTimeout},
		{"totalTimeout", s.TotalTimeout},
	}
	for _, d := range durations {
		if d.value < 0 {
			errs = append(errs, Invalid(d.name, d.value.String(), "must not be negative"))
		}
	}
	return errs
}

// normalizeRetryOn validates `retryOn`, and sorts it if it is valid.
func (s *Service) normalizeRetryOn() (errs []error) {
	for i, status := range s.RetryOn {
		if status < 400 || status > 599 {
			errs = append(errs, Invalid(
				indexPath("retryOn", i), strconv.Itoa(status), "must be an error status, from 400 to 599",
			))
		}
	}
	if errs == nil {
		s.RetryOn = slices.Compact(slices.Sorted(slices.Values(s.RetryOn)))
	}
	return errs
}

// References implements [Object].
func (s *Service) References() []Reference {
	return append([]Reference{namespaceRef(s.Namespace)}, ModuleReferences(s)...)
}

// urlProblem returns what is wrong with an upstream URL, or "".
func urlProblem(raw string) string {
	u, err := url.Parse(raw)
	if err != nil {
		return "must be an absolute URL such as http://10.0.0.1:8080"
	}

	switch strings.ToLower(u.Scheme) {
	case "http", "https", "h2c", "ws", "wss":
		return networkURLProblem(u)
	case "unix":
		if SocketPathOf(raw) == "" {
			return "must have only the absolute path of a socket, as in unix:/run/app.sock"
		}
		return ""
	case "":
		if strings.HasPrefix(raw, "unix/") { // as Caddy spells it
			return "must be a URL, as in unix:/run/app.sock"
		}
		return "must begin with a scheme: http, https, h2c, ws or wss"
	default:
		port, _, _ := strings.Cut(u.Opaque, "/")
		// url.Parse reads host:port as a scheme and an opaque part.
		if _, err := strconv.ParseUint(port, 10, 16); err == nil {
			return "must begin with a scheme, as in http://" + u.Scheme + ":" + port
		}
		return "must have the scheme http, https, h2c, ws or wss"
	}
}

// networkURLProblem is [urlProblem] for a URL with a supported scheme other than unix.
func networkURLProblem(u *url.URL) string {
	switch {
	case u.Hostname() == "":
		return "must name a host"
	case strings.ContainsAny(u.Host, "{}"):
		return "must not have placeholders"
	case !isValidPort(u.Port()):
		return "must have a port from 1 to 65535"
	case u.User != nil:
		return "must not have a user or password"
	case u.Fragment != "":
		return "must not have a fragment"
	}
	return ""
}

// isValidPort reports whether port is empty, or a number from 1 to 65535.
func isValidPort(port string) bool {
	n, err := strconv.ParseUint(port, 10, 16)
	return port == "" || (err == nil && n > 0)
}
