package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/urlpath"
)

// Service finds what sends requests of scripts to a service, as those of its routes are sent: with its
// balancing, retries, health checks, timeouts and TLS. Its policies do not run. The URLs of the requests
// begin with base. The scripts of a canary have the services of the candidate.
func (g *Gateway) Service(ctx context.Context, namespace, name string) (base *url.URL, to http.RoundTripper, _ error) {
	s, err := g.callable(ctx, namespace, name)
	if err != nil {
		return nil, nil, err
	}
	p := &Plan{route: new(resource.Route), service: s, names: Names{Namespace: namespace, Service: name}}
	p.headers = planHeaders{namespace: []string{namespace}, service: []string{name}}
	base = &url.URL{Scheme: s.targets[0].Scheme, Host: s.targets[0].Host}
	urlpath.Set(base, strings.TrimSuffix(s.targets[0].path, "/"))
	return base, &caller{gateway: g, plan: p}, nil
}

// callable finds a service that the gateway itself is to send requests to.
func (g *Gateway) callable(ctx context.Context, namespace, name string) (*service, error) {
	t := g.table.Load()
	if tried, ok := ctx.Value(trialKey{}).(*Trial); ok {
		t = tried.table
	}
	if t == nil || g.options.Load().Scripted == nil {
		return nil, errors.New("services are not available here")
	}
	view := change.ViewOf(ctx)
	view.Use(resource.Key{Kind: "service", Namespace: namespace, Name: name})
	n := t.namespaces[namespace]
	if n == nil || n.services[name] == nil {
		var others []string
		if n != nil {
			others = slices.Sorted(maps.Keys(n.services))
		}
		return nil, fmt.Errorf("there is no service %q in the namespace %s%s", name, namespace, resource.Hint(name, "available:", others))
	}
	if view != nil {
		view.Use(n.services[name].keys()...)
	}
	return n.services[name], nil
}

// caller sends requests to a service.
type caller struct {
	gateway *Gateway
	plan    *Plan
	like    *Exchange // whose path and host requests get; nil for those of scripts
}

// exchange readies r for the service.
func (c *caller) exchange(r *http.Request) *Exchange {
	x := c.gateway.exchange(r.Context(), Match{Plan: c.plan}, &Trace{Names: c.plan.names})
	x.traced = traced(r.Context())
	if c.like != nil {
		x.match, x.rewritten, x.host = c.like.match, c.like.rewritten, c.like.host
	} else {
		x.match.path = strings.TrimPrefix(r.URL.EscapedPath(), strings.TrimSuffix(c.plan.service.targets[0].path, "/"))
	}
	return x
}

// RoundTrip implements [http.RoundTripper].
func (c *caller) RoundTrip(r *http.Request) (*http.Response, error) {
	r = withTraceContext(r)
	x, fw := c.exchange(r), c.gateway.options.Load().Scripted
	if sender, ok := fw.(Sender); ok && x.Proxied() == nil && sender.CanSend(r) {
		return c.send(sender, x, r)
	}
	a := arrive(r)
	// Or what is sent on would wait for ever for a script that does not read it.
	unread := context.AfterFunc(r.Context(), func() { _ = a.body.CloseWithError(context.Cause(r.Context())) })
	go a.serve(func() error {
		defer unread()
		if r.Body != nil {
			defer r.Body.Close() //nolint:errcheck // a round tripper must close it, and all of it that matters has been read
		}
		return c.plan.forward(a, r, x, fw)
	})
	select {
	case <-a.begun:
		return a.res, nil
	case err := <-a.failed:
		return nil, c.failure(err)
	}
}

// failure is the error of a request without a response.
func (c *caller) failure(err error) error {
	if status, ok := errors.AsType[*StatusError](err); ok {
		err = status.Err
	}
	if strings.HasPrefix(err.Error(), "service "+c.plan.service.res.Name) {
		return err
	}
	return fmt.Errorf("service %s: %w", c.plan.service.res.Name, err)
}

// Sender is a [Forwarder] that can return the response to a simple request, instead of writing it. That saves a
// goroutine and a pipe.
type Sender interface {
	// CanSend reports whether Send accepts r.
	CanSend(r *http.Request) bool
	// Send sends r as its exchange says, and calls done when the response has ended.
	Send(r *http.Request, done func()) (*http.Response, error)
}

// send is RoundTrip with a [Sender].
func (c *caller) send(sender Sender, x *Exchange, r *http.Request) (*http.Response, error) {
	own := r.WithContext(context.WithValue(r.Context(), exchangeKey{}, x))
	var res *http.Response
	err := x.prepare(own)
	if err == nil {
		res, err = sender.Send(own, x.finish)
	}
	if err != nil && x.fallBack(own) {
		res, err = sender.Send(own, x.finish)
	}
	if err != nil {
		x.finish()
		return nil, c.failure(cmp.Or(x.err, err))
	}
	res.Status, res.Request = statusLine(res.StatusCode), r
	return res, nil
}

func statusLine(status int) string { return strconv.Itoa(status) + " " + http.StatusText(status) }

// arrival makes a response of what a handler writes, while it still does.
type arrival struct {
	header http.Header
	res    *http.Response // once begun is closed
	body   *io.PipeWriter
	begun  chan struct{}
	failed chan error // why there is no response
}

func arrive(r *http.Request) *arrival {
	body, w := io.Pipe()
	return &arrival{
		header: http.Header{}, body: w, begun: make(chan struct{}), failed: make(chan error, 1),
		res: &http.Response{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Body: body, Request: r},
	}
}

// serve runs the handler.
func (a *arrival) serve(handler func() error) {
	err := io.ErrUnexpectedEOF // if it panics, as the reverse proxy does when an answer breaks off
	defer func() {
		if x := recover(); x != nil && x != http.ErrAbortHandler { //nolint:errorlint // it is compared as it is thrown
			err = fmt.Errorf("panic: %v", x)
		}
		if a.res.StatusCode == 0 && err != nil {
			a.failed <- err
			return
		}
		a.WriteHeader(http.StatusOK)
		_ = a.body.CloseWithError(err) // it cannot fail; nil is the end
	}()
	err = handler()
}

// Header implements [http.ResponseWriter].
func (a *arrival) Header() http.Header { return a.header }

// WriteHeader implements [http.ResponseWriter].
func (a *arrival) WriteHeader(status int) {
	if a.res.StatusCode != 0 || status >= 100 && status <= 199 {
		return
	}
	a.res.StatusCode, a.res.Status = status, statusLine(status)
	a.res.Header, a.res.ContentLength = a.header.Clone(), contentLength(a.header)
	close(a.begun)
}

// Write implements [http.ResponseWriter].
func (a *arrival) Write(p []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	return a.body.Write(p)
}

// FlushError is what [http.ResponseController] calls: everything is read at once.
func (*arrival) FlushError() error { return nil }
