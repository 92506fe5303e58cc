package auth

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
)

// checkInternalURL validates InternalURL. It may repeat the issuer's path, but cannot change it.
func (o *OIDC) checkInternalURL() error {
	if o.InternalURL == "" && o.SendIssuerHost {
		return errors.New("send_issuer_host needs internal_url: add that, or remove this option")
	}
	if o.InternalURL == "" {
		return nil
	}

	internal, err := url.Parse(o.InternalURL)
	if err != nil || !isWebURL(internal) || strings.ContainsAny(o.InternalURL, "@?#") {
		return errors.New("internal_url must be a scheme, a host and perhaps a port, such as http://keycloak:8080")
	}

	issuer, _ := url.Parse(o.Issuer) // it was validated
	if path := strings.TrimSuffix(internal.Path, "/"); path != "" && path != strings.TrimSuffix(issuer.Path, "/") {
		return errors.New("internal_url replaces only the scheme, host and port of issuer: remove its path")
	}
	return nil
}

// originMap moves URLs from one origin to another. The zero value moves none.
type originMap struct{ from, to *url.URL }

// newOriginMap returns the map between the origins of two valid URLs, or the zero value if one is empty.
func newOriginMap(from, to string) (m originMap) {
	if from != "" && to != "" {
		m.from, _ = url.Parse(from)
		m.to, _ = url.Parse(to)
	}
	return m
}

// apply moves u if it has the first origin, and reports whether it did.
func (m originMap) apply(u *url.URL) bool {
	if m.from == nil || !isSameOrigin(u, m.from) {
		return false
	}

	u.Scheme = m.to.Scheme
	u.Host = m.to.Host
	return true
}

// applyToText is like apply for a URL that is not yet parsed.
func (m originMap) applyToText(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return address
	}
	if moved := m.apply(u); moved {
		return u.String()
	}
	return address
}

func isSameOrigin(a, b *url.URL) bool {
	defaultPort := "80"
	if a.Scheme == "https" {
		defaultPort = "443"
	}
	samePort := cmp.Or(a.Port(), defaultPort) == cmp.Or(b.Port(), defaultPort)
	return a.Scheme == b.Scheme && samePort && strings.EqualFold(a.Hostname(), b.Hostname())
}

// internalTransport sends the requests for an issuer's origin to its internal URL.
type internalTransport struct {
	next           http.RoundTripper
	toInternal     originMap
	sendIssuerHost bool
}

// RoundTrip implements [http.RoundTripper].
func (t internalTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	if moved := t.toInternal.apply(r.URL); moved {
		r.Host = r.URL.Host
	}

	// This includes the endpoints that discovery has named by their internal URL.
	if t.sendIssuerHost && isSameOrigin(r.URL, t.toInternal.to) {
		issuer := t.toInternal.from
		r.Host = issuer.Host
		r.Header.Set("X-Forwarded-Host", issuer.Host)
		r.Header.Set("X-Forwarded-Proto", issuer.Scheme)
	}
	return t.next.RoundTrip(r)
}

// responseFilter passes each response through a function. go-oidc offers no other access to them.
type responseFilter struct {
	next   http.RoundTripper
	filter func(*http.Response) error
}

// withResponseFilter returns a copy of client with a [responseFilter].
func withResponseFilter(client *http.Client, filter func(*http.Response) error) *http.Client {
	filtered := *client
	filtered.Transport = responseFilter{next: client.Transport, filter: filter}
	return &filtered
}

// RoundTrip implements [http.RoundTripper].
func (t responseFilter) RoundTrip(r *http.Request) (*http.Response, error) {
	res, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if err := t.filter(res); err != nil {
		return nil, errors.Join(err, res.Body.Close())
	}
	return res, nil
}

// normalizeKeySet rewrites a response that has a key set, so that go-oidc gets the keys which the policy jwt would use.
// By itself, it rejects the whole set for one key that it cannot read. Other responses stay as they are.
func (p *provider) normalizeKeySet(res *http.Response) error {
	original := res.Body
	body, err := io.ReadAll(original) // the issuer's client limits its size
	if err != nil {
		return err
	}

	set, err := jwt.ParseKeySet(body)
	isKeySet := err == nil && (!set.IsEmpty() || set.Dropped != "")
	// A discovery document may list keys too.
	isDiscovery := gjson.GetBytes(body, "authorization_endpoint").Exists()
	if isKeySet && !isDiscovery {
		p.droppedKeys.Store(&set.Dropped)
		if body, err = set.Encode(); err != nil {
			return err
		}
	}

	res.Body = io.NopCloser(bytes.NewReader(body))
	return original.Close()
}
