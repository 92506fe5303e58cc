package handlers

import (
	"context"
	"crypto/x509"
	"net/http"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/streamwatch"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// certificateWatch ends a stream when its client certificate is revoked, or its domain stops trusting the CA.
type certificateWatch struct {
	streamwatch.Watch
	gateway  *gateway.Gateway
	host     string
	port     int // see [gateway.PortOf]
	chain    []*x509.Certificate
	admitted time.Time
	checked  *router.Domains // those with which the last check has passed

	out request.Writer // the request's writer, which is here to save an allocation
}

// newCertificateWatch returns the watch for a request, or nil if its domain has verified no certificate.
func (h *Gateway) newCertificateWatch(route *routedRequest, r *http.Request) *certificateWatch {
	if route.Match.Client == nil || len(r.TLS.PeerCertificates) == 0 { // a module test only describes a certificate
		return nil
	}

	return &certificateWatch{
		gateway:  h.app.Gateway(),
		host:     route.host,
		port:     gateway.PortOf(h.namespaceSelector(r), r),
		chain:    r.TLS.PeerCertificates,
		admitted: route.began,
	}
}

// Follow implements [streamwatch.Credential].
func (c *certificateWatch) Follow(s *streamwatch.Stream) { s.EndOnRevocation(c.recheck) }

func (c *certificateWatch) recheck(context.Context) error {
	domains := c.gateway.Table().Domains
	if domains == c.checked {
		return nil
	}
	c.checked = domains

	domain := domains.OnPort(c.port).Find(resource.CanonicalHost(c.host))
	return domain.Verifier().Recheck(c.chain, domains.RevocationsFor(domain), c.admitted)
}

// serveRouteUntilRevoked is serveRoute for a stream that must end with its client certificate.
func (h *Gateway) serveRouteUntilRevoked(route *routedRequest, w http.ResponseWriter, r *http.Request) (err error) {
	if route.watch != nil {
		r = route.watch.Begin(w, r, route.watch)
		w = route.watch
		defer route.watch.Finish(&err)
	}
	return h.serveRoute(route, w, r)
}
