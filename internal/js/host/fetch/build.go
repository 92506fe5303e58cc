package fetch

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/host/stream"
)

// build converts r to an http.Request with the context of x and the body b. The caller must own b exclusively; see
// [body.take]. to is the service that receives the request, or nil.
func (r *Request) build(x *exchange, b *body, to *service) *http.Request {
	target := *r.url
	target.Fragment = ""
	target.RawFragment = ""
	// The method and the URL are valid, so http.NewRequest would only parse the URL again.
	req := &http.Request{
		Method: r.method, URL: &target, Host: target.Host, Header: r.outgoing(),
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
	}
	if host := r.header.Get("Host"); host != "" && !r.c.isIncomingHost(host) {
		req.Host = host
	}
	switch {
	case b == nil:
	case b.size() == 0:
		req.Body = http.NoBody
	case b.stream != nil:
		req.Body, req.ContentLength = r.c.pipe(x, b), b.size()
	case b.src != nil:
		req.Body, req.ContentLength = b.reader(), b.size()
	default:
		req.GetBody = func() (io.ReadCloser, error) { return b.reader(), nil } // lets a redirect resend the body
		req.Body, req.ContentLength = b.reader(), b.size()
	}
	ctx := x.ctx
	if to != nil {
		ctx = context.WithValue(ctx, serviceKey{}, to)
	}
	return req.WithContext(ctx)
}

// pipe returns a Go reader from which net/http can read b.stream, the request body. If the stream fails, the fetch x is
// aborted with the stream's error.
func (c *classes) pipe(x *exchange, b *body) io.ReadCloser {
	vm := c.vm
	r, w := io.Pipe()
	context.AfterFunc(x.ctx, func() { _ = r.CloseWithError(context.Cause(x.ctx)) }) // unblocks reads by net/http
	// whether net/http has stopped reading r
	gone := false
	x.piping = true
	sent := stream.Each(vm, b.stream, func(data []byte) goja.Value {
		chunk := slices.Clone(data)
		return js.Async(vm, func(context.Context) (failed, err error) {
			_, failed = w.Write(chunk) // cannot block forever: r is closed when x.ctx is done
			return failed, nil
		}, func(vm *js.VM, failed error) goja.Value {
			gone = failed != nil
			if gone {
				vm.Throw(failed)
			}
			return goja.Undefined()
		})
	}, func() goja.Value {
		x.piping = false
		_ = w.Close() // closing a pipe cannot fail
		return goja.Undefined()
	})
	native.Catch(vm, sent, func(reason goja.Value) {
		x.piping = false
		if !gone {
			_ = w.CloseWithError(errAborted) // closing a pipe cannot fail
			x.abort(reason)
		}
	})
	return r
}

// outgoing returns a copy of r's headers for sending, without the headers that net/http controls.
func (r *Request) outgoing() http.Header {
	h := r.header.Clone()
	for _, name := range hopByHop {
		delete(h, name)
	}
	if r.upgrades() {
		h["Connection"], h["Upgrade"] = []string{"Upgrade"}, []string{"websocket"}
	}
	delete(h, "Host")
	delete(h, "Content-Length")
	if h.Get("Accept-Encoding") != "identity" {
		delete(h, "Accept-Encoding") // so that net/http requests and decodes gzip
	}
	if _, set := h["User-Agent"]; !set {
		h["User-Agent"] = []string{userAgent}
	}
	return h
}

// upgrades reports whether r is a WebSocket handshake and the running hook may upgrade its client's connection.
func (r *Request) upgrades() bool {
	scope, ok := r.c.vm.Scope().(interface{ MayUpgrade() bool })
	if !ok {
		return false
	}
	isHandshake := r.method == http.MethodGet && strings.EqualFold(r.header.Get("Upgrade"), "websocket")
	return isHandshake && scope.MayUpgrade()
}
