package hook

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strconv"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// respond sends v if it is a Response. A script-generated body is pumped before the hook ends, and the header waits
// for its first chunk, so that an earlier error fails the hook and can get a proper error response. Any other body is
// left to SendRest.
func (f *frame) respond(v goja.Value) error {
	s := f.s
	a, err := fetch.AnswerOf(s.r.Context(), v)
	if a == nil && err == nil {
		f.warnUnused(v)
	}
	if a == nil || err != nil {
		return err
	}
	if s.wrote {
		if a.Body != nil {
			_ = a.Body.Close() // the body is discarded
		}
		return errors.New("the hook returned a response after it had sent one")
	}
	h := s.w.Header()
	for name, values := range a.Header {
		if name == "Set-Cookie" {
			values = append(h[name], values...)
		}
		h[name] = values
	}
	s.status = a.Status
	switch {
	case a.Body != nil:
		s.writeHead(a.Status, a.Size)
		s.rest = &rest{a.Body, a.Size}
	case a.Scripted() && s.r.Method != http.MethodHead && bodyAllowed(a.Status):
		f.pumped = a.Pump(f.vm, f.piece)
	default:
		s.writeHead(a.Status, -1)
	}
	return nil
}

// warnUnused logs a warning, once per VM, if requestHandler sent nothing and returned a value that is not a Response,
// such as an object meant to be sent as JSON.
func (f *frame) warnUnused(v goja.Value) {
	answered := f.s.wrote || f.s.status != 0
	if f.hook != RequestHandler || answered || f.c.unused || goja.IsUndefined(v) || goja.IsNull(v) || f.responseObj != nil && v.SameAs(f.responseObj) {
		return
	}
	f.c.unused = true
	f.vm.Logger().Warn("requestHandler returned a value that is not a Response, and nothing was sent: return Response.json(…), or call ctx.response().json(…)")
}

// pump waits until a script-generated body has been sent. It returns an error only if nothing was sent yet; later
// errors are reported by SendRest, since the hook itself has succeeded.
func (f *frame) pump(r *js.Run) error {
	_, err := r.Await(f.pumped)
	f.pumped = nil
	switch {
	case err == nil:
		f.s.writeHeader(http.StatusOK) // in case the body was empty
	case !f.s.wrote:
		return err
	default:
		f.s.broken = err
	}
	return nil
}

// piece writes and flushes one chunk of a script-generated body.
func (f *frame) piece(data []byte) error {
	f.s.writeHeader(http.StatusOK)
	var err error
	f.vm.Blocking(func() {
		if _, err = f.s.w.Write(data); err == nil {
			_ = http.NewResponseController(f.s.w).Flush() // flushing may be unsupported
		}
	})
	if err == nil && len(data) > 0 {
		f.vm.Progress(true)
	}
	if errors.Is(err, http.ErrBodyNotAllowed) {
		return nil
	}
	return err
}

// SendRest sends the body of a returned Response, if that needs no script. It is called last, after the VM has been
// released, and may block for as long as the client and the body's source take. An error means that the client
// received a truncated response; this includes script-generated bodies.
func (s *Scope) SendRest() error {
	if s.rest == nil {
		return s.broken
	}
	rest := s.rest
	s.rest = nil
	defer func() { _ = rest.body.Close() }() // Read reports the errors that matter
	var to io.Writer = s.w
	if rest.size < 0 {
		to = Flushing{s.w}
	}
	n, err := io.Copy(to, rest.body)
	switch {
	case errors.Is(err, http.ErrBodyNotAllowed): // the status or method allows no body
		return nil
	case err == nil && n < rest.size && s.r.Method != http.MethodHead:
		return io.ErrUnexpectedEOF
	}
	return err
}

// Flushing flushes after each write, because a body of unknown length may be an event stream.
type Flushing struct{ http.ResponseWriter }

// Write implements [io.Writer].
func (f Flushing) Write(p []byte) (int, error) {
	n, err := f.ResponseWriter.Write(p)
	if err == nil {
		_ = http.NewResponseController(f.ResponseWriter).Flush() // flushing may be unsupported
	}
	return n, err
}

// replaceWith replaces the upstream response with the Response that a responseModifier returned. A script-generated
// body is buffered first, up to the body limit.
func (up *upstream) replaceWith(f *frame, run *js.Run, v goja.Value) error {
	var a *fetch.Answer
	var made bytes.Buffer
	var pumped goja.Value
	err := run.Do(func() error {
		var err error
		a, err = fetch.AnswerOf(f.s.r.Context(), v)
		f.vm.Must(err)
		if a != nil && a.Scripted() {
			pumped = a.Pump(f.vm, func(data []byte) error {
				if up.limit > 0 && int64(made.Len()+len(data)) > up.limit {
					return tooLarge("response", up.limit)
				}
				made.Write(data)
				return nil
			})
		}
		return nil
	})
	if a == nil || err != nil {
		return err
	}
	if pumped != nil {
		if _, err := run.Await(pumped); err != nil {
			return err
		}
	}
	h := up.resp.Header
	clear(h)
	if up.keep != nil {
		up.keep(h)
	}
	for name, values := range a.Header {
		if name != "Content-Encoding" || up.encoding == nil { // a value copied from the upstream's headers no longer applies
			h[name] = values
		}
	}
	up.setStatus(a.Status)
	up.replace(made.Bytes())
	up.stream = a.Body
	if a.Body != nil {
		up.resp.ContentLength = a.Size
	}
	return nil
}

// setLength sets Content-Length, or removes it if length is negative (unknown).
func setLength(h http.Header, length int64) {
	if length < 0 {
		delete(h, "Content-Length")
		return
	}
	h["Content-Length"] = []string{strconv.FormatInt(length, 10)}
}
