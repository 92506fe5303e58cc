package fetch

import (
	"bytes"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// RequestScope is the scope of a hook, which recognizes its ctx.request(). Package hook implements it. In other scopes,
// no value stands for the incoming request.
type RequestScope interface {
	IsRequest(goja.Value) bool
	// RequestBody reads the body of ctx.request(), and throws if that fails.
	RequestBody() *IncomingBody
}

// IncomingBody is the body of a hook's ctx.request().
type IncomingBody struct {
	// Data is the body as scripts read it. It must not be modified.
	Data []byte
	// Headers has Content-Type, Content-Encoding and the digests.
	Headers []BodyHeader
}

// BodyHeader is a header that describes an [IncomingBody].
type BodyHeader struct {
	// Name is canonical.
	Name string
	// OnRequest is its value in ctx.request().headers, or nil.
	OnRequest []string
	// ForData is the value that is right for Data, or nil. It differs if the body was decoded, for example.
	ForData []string
}

// isIncomingRequest reports whether v is ctx.request(), which stands for the incoming request without being a Request.
func isIncomingRequest(vm *js.VM, v goja.Value) bool {
	scope, ok := vm.Scope().(RequestScope)
	return ok && scope.IsRequest(v)
}

// useIncomingBody gives r the body of ctx.request(). The scope must be a [RequestScope].
func (r *Request) useIncomingBody() {
	r.incoming = r.classes.vm.Scope().(RequestScope).RequestBody()
	r.body = &body{data: r.incoming.Data, shared: true}
}

// replaceBody sets the body to v, the property body of options. The coding and the digests that r has inherited from
// ctx.request() do not apply to another body. Headers in options are the script's choice, as when it has compressed v.
func (r *Request) replaceBody(callerName string, v goja.Value, options *goja.Object) {
	r.setBody(callerName, v)
	if r.incoming == nil || bytes.Equal(r.body.data, r.incoming.Data) {
		return
	}

	if native.IsNullish(options.Get("headers")) {
		for _, header := range r.incoming.Headers {
			if header.Name != "Content-Type" && r.hasHeaderValue(header.Name, header.ForData) {
				delete(r.header, header.Name)
			}
		}
	}
	r.incoming = nil
}

// correctIncomingHeaders makes the headers that were copied from ctx.request() describe the bytes that r sends. One
// with another value, such as a digest that the script has computed, stays.
func (r *Request) correctIncomingHeaders() {
	if r.incoming == nil {
		return
	}

	for _, header := range r.incoming.Headers {
		if !r.hasHeaderValue(header.Name, header.OnRequest) {
			continue
		}

		if header.ForData == nil {
			delete(r.header, header.Name)
		} else {
			r.header[header.Name] = slices.Clone(header.ForData)
		}
	}
}

// hasHeaderValue compares a header of r with values. A script that has copied the header may have joined its lines.
func (r *Request) hasHeaderValue(name string, values []string) bool {
	return strings.Join(r.header[name], ", ") == strings.Join(values, ", ")
}
