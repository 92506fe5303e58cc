package fetch

import (
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/headers"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Response is the Go state of a JavaScript Response, from fetch or from the constructor. A hook may return one to send
// it to the client.
type Response struct {
	message
	status     int
	statusText string
	kind       string    // "basic" from fetch, "error" from Response.error, else "default"
	url        string    // the final URL of a fetched response; otherwise empty
	exchange   *exchange // the fetch that produced this response, or nil
}

var _ goja.DynamicObject = (*Response)(nil)

var (
	responseKeys = []string{"status", "statusText", "ok", "url", "redirected", "type", "headers", "bodyUsed"}
	fetchedKeys  = []string{
		"status", "statusText", "ok", "url", "redirected", "type", "headers", "bodyUsed", "_debug_time",
	}
)

// Get implements goja.DynamicObject.
func (r *Response) Get(key string) goja.Value {
	rt := r.classes.vm.Runtime()
	switch key {
	case "status":
		return rt.ToValue(r.status)
	case "statusText":
		return rt.ToValue(r.statusText)
	case "ok":
		return rt.ToValue(r.status >= 200 && r.status <= 299)
	case "url":
		return rt.ToValue(r.url)
	case "redirected":
		return rt.ToValue(r.exchange != nil && r.exchange.redirected)
	case "type":
		return rt.ToValue(r.kind)
	case "_debug_time":
		if r.exchange != nil {
			return rt.ToValue(r.exchange.duration.Seconds())
		}
	}
	return r.commonProperty(key)
}

// Keys implements goja.DynamicObject.
func (r *Response) Keys() []string {
	if r.exchange != nil {
		return fetchedKeys
	}
	return responseKeys
}

// Set implements goja.DynamicObject.
func (r *Response) Set(key string, _ goja.Value) bool {
	return r.rejectAssignment("response", r.Has(key), key)
}

// Has implements goja.DynamicObject.
func (r *Response) Has(key string) bool { return key == "body" || slices.Contains(r.Keys(), key) }

// Delete implements goja.DynamicObject.
func (r *Response) Delete(key string) bool { return !r.Has(key) }

// newResponse wraps x.resp, the response to a fetch, in a JavaScript Response.
func (c *classes) newResponse(x *exchange) goja.Value {
	resp := x.resp
	if resp.StatusCode == http.StatusServiceUnavailable {
		x.noteBilledCall(c.vm)
	}

	r := &Response{
		classes:    c,
		header:     resp.Header,
		status:     resp.StatusCode,
		statusText: reasonPhrase(resp),
		kind:       "basic",
		url:        resp.Request.URL.String(),
		exchange:   x,
	}

	switch {
	case r.status == http.StatusSwitchingProtocols:
		// Keep the connection open, because the hook may return this Response to its client.
	case resp.Body != http.NoBody && !slices.Contains(nullBodyStatuses, r.status):
		// The status is checked too, because a response from a service wraps even an empty body.
		r.body = &body{goReader: decodedSource(c.vm, x)}
		js.BufferIfUnreadAtEnd(c.vm, r.body.goReader)
	default:
		x.end() // there is no body to read, so release the connection
	}
	return c.responseClass().NewInstance(r)
}

// reasonPhrase returns the reason phrase of the status line.
func reasonPhrase(resp *http.Response) string {
	_, text, _ := strings.Cut(resp.Status, " ")
	return text
}

var responseStatic = map[string]native.Method[*classes]{
	"json":     {Arity: 1, Call: responseJSON},
	"redirect": {Arity: 1, Call: responseRedirect},
	"error": {Call: func(c *classes, _ goja.FunctionCall) goja.Value {
		return c.response.NewInstance(&Response{classes: c, header: make(http.Header), kind: "error"})
	}},
}

// responseFromOptions creates a response without a body from the options of the Response constructor. apiName, such as
// "Response.json", begins the messages of the errors that it throws.
func (c *classes) responseFromOptions(apiName string, options goja.Value) *Response {
	r := &Response{classes: c, header: make(http.Header), status: http.StatusOK, kind: "default"}
	if native.IsNullish(options) {
		return r
	}

	obj, ok := options.(*goja.Object)
	if !ok {
		c.vm.ThrowType("%s: expected an options object, got %s", apiName, native.TypeName(options))
	}

	if from, ok := native.GoData[*Response](obj); ok && from.status == http.StatusSwitchingProtocols {
		// Frameworks call new Response(body, response) to change the headers of a response. The copy must keep the
		// upgraded connection, which from.exchange holds.
		r.status = from.status
		r.exchange = from.exchange
	} else if v := obj.Get("status"); v != nil && !goja.IsUndefined(v) {
		r.status = c.statusArg(apiName, v)
	}

	if v := obj.Get("statusText"); v != nil && !goja.IsUndefined(v) {
		r.statusText = headers.ReplaceControlCharacters(v.String())
	}
	if v := obj.Get("headers"); !native.IsNullish(v) {
		r.header = headers.From(c.vm, apiName, v)
	}
	return r
}

// statusArg returns v as a response status, or throws a RangeError whose message begins with apiName.
func (c *classes) statusArg(apiName string, v goja.Value) int {
	n := v.ToFloat()
	if n != float64(int(n)) || n < 200 || n > 599 {
		c.throwRange(apiName + ": " + v.ToNumber().String() + " is not a status: expected an integer from 200 to 599")
	}
	return int(n)
}

func (c *classes) throwRange(text string) {
	c.vm.Throw(&js.RangeError{Message: text})
}

// nullBodyStatuses lists the status codes that allow no body.
var nullBodyStatuses = []int{
	http.StatusSwitchingProtocols, http.StatusNoContent, http.StatusResetContent, http.StatusNotModified,
}

// setContent sets r's body to v. It throws if v is not empty and r.status allows no body.
func (r *Response) setContent(apiName string, v goja.Value) {
	if native.IsNullish(v) {
		return
	}
	r.setBody(apiName, v)
	if slices.Contains(nullBodyStatuses, r.status) {
		if r.body.size() != 0 {
			r.classes.vm.ThrowType("%s: a response with status %d cannot have a body", apiName, r.status)
		}
		r.body = nil
	}
}

// responseJSON implements Response.json(data, options).
func responseJSON(c *classes, call goja.FunctionCall) goja.Value {
	data, err := c.vm.StringifyExactly(call.Argument(0))
	c.vm.Must(err)
	if data == nil {
		c.vm.ThrowType("Response.json: %s cannot be written as JSON", native.TypeName(call.Argument(0)))
	}

	r := c.responseFromOptions("Response.json", call.Argument(1))
	if _, hasType := r.header["Content-Type"]; !hasType {
		r.header["Content-Type"] = []string{"application/json"}
	}

	// The standard requires a TypeError here, but the response is valid without its body.
	if slices.Contains(nullBodyStatuses, r.status) {
		js.WarnOnce(
			c.vm,
			"Response.json: this status allows no body, so the JSON is not sent: use new Response(null, { status })",
		)
	}

	r.body = &body{data: data}
	return c.response.NewInstance(r)
}

var redirectStatuses = []float64{301, 302, 303, 307, 308}

// responseRedirect implements Response.redirect(url, status). The URL may be relative.
func responseRedirect(c *classes, call goja.FunctionCall) goja.Value {
	r := &Response{classes: c, status: http.StatusFound, kind: "default"}
	if v := call.Argument(1); !goja.IsUndefined(v) {
		n := v.ToFloat()
		if !slices.Contains(redirectStatuses, n) {
			c.throwRange(
				"Response.redirect: " + v.ToNumber().String() +
					" is not a redirect status: expected 301, 302, 303, 307 or 308",
			)
		}
		r.status = int(n)
	}

	target := call.Argument(0)
	if native.IsNullish(target) {
		c.vm.ThrowType("Response.redirect: expected a URL, got %s", native.TypeName(target))
	}

	location := target.String()
	if strings.ContainsFunc(location, func(char rune) bool { return char > unicode.MaxASCII }) {
		if u, err := parseURL(location); err == nil { // parsing converts a non-ASCII host to Punycode
			location = u.String()
		}
	}
	r.header = http.Header{"Location": {headers.EscapeLocation(location)}}
	return c.response.NewInstance(r)
}
