package script

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"mime"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// siteWriter is the writer of the next handler if there is a responseModifier or an errorHandler. responseModifier
// starts when the header is written. The body is buffered only if the hook reads it.
type siteWriter struct {
	runner   *Runner
	w        http.ResponseWriter
	modifies bool // there is a responseModifier

	state   writerState
	status  int                     // that next has written
	earlier savedHeader             // the headers before next, which a Response of the hook keeps
	refusal http.Header             // a copy of the header if the response is a refusal, or nil
	asked   *http.Request           // the request of next
	run     *hook.ResponseRun       // not finished, or nil
	cancel  context.CancelCauseFunc // ends next
	watch   func() bool             // stops waiting for the hook's time to be up; nil if nothing is held back
	res     *http.Response          // the response of run
	framing framing                 // of res, as it came
	held    []byte                  // the body so far, for run
	late    http.Header             // the headers that next sets while its response is held: trailers
	err     error                   // of responseModifier
	broken  bool                    // the client has a partial response, which must be aborted
}

// writerState says where the output of next goes.
type writerState uint8

const (
	untouched writerState = iota // nothing has been written
	passing                      // to the client
	postponed                    // it is held back, and the hook has not started
	holding                      // it is held back for the hook
	dropping                     // nowhere: the hook has responded
	failed                       // nowhere: the hook has failed
)

// errEventStream is why the body of an event stream cannot be read.
var errEventStream = errors.New(
	"an event stream cannot be buffered: its headers can be changed, but not its body; use a Worker to transform it",
)

// errReplaced ends an event stream that the hook has replaced.
var errReplaced = errors.New("the response was replaced by responseModifier")

// errTimeUp ends the next handler when the hook times out waiting for its body.
var errTimeUp = errors.New("responseModifier timed out waiting for the body")

// begun reports whether the response to the client has started.
func (s *siteWriter) begun() bool { return s.state == passing || s.state == dropping }

// serve calls next. The error is that of next, or of the hook.
func (s *siteWriter) serve(next Next) error {
	defer func() {
		if s.run != nil { // next has failed or panicked: there is no response to modify
			s.unwatch()
			s.run.Abandon()
			s.runner.detach()
			s.runner.ended(nil)
		}
	}()
	err := s.call(next)
	if err == nil && s.state == postponed {
		err = s.resume()
	}
	switch {
	case s.state == failed:
		return s.err
	case s.broken:
		panic(http.ErrAbortHandler)
	case s.state == dropping:
		return nil // the client has the hook's response
	case err != nil:
		return err
	case s.state == untouched && s.modifies:
		s.WriteHeader(http.StatusOK)
	}
	if s.state == holding {
		s.run.Deliver(s.held)
		s.finish()
	}
	if s.broken {
		panic(http.ErrAbortHandler)
	}
	return s.err
}

// call calls next with a context that ends when the hook times out. The reverse proxy panics if it cannot read or write
// a whole body. If the hook has discarded that body, the panic must not close the connection.
func (s *siteWriter) call(next Next) error {
	ctx, cancel := context.WithCancelCause(s.runner.r.Context())
	defer cancel(nil)
	s.cancel = cancel
	defer func() {
		if s.state == holding && context.Cause(ctx) == errTimeUp { //nolint:errorlint // it is compared as it was given
			s.finish()
		}
		if s.state != failed && s.state != dropping {
			return
		}
		if x := recover(); x != nil && x != http.ErrAbortHandler { //nolint:errorlint // it is compared as it is thrown
			panic(x)
		}
	}()
	s.asked = s.runner.r.WithContext(ctx)
	return next(s, s.asked)
}

// Header implements [http.ResponseWriter].
func (s *siteWriter) Header() http.Header {
	if s.late != nil {
		return s.late
	}
	return s.w.Header()
}

// WriteHeader implements [http.ResponseWriter].
func (s *siteWriter) WriteHeader(status int) {
	switch {
	case s.state != untouched:
	case status >= 100 && status <= 199 && status != http.StatusSwitchingProtocols:
		s.w.WriteHeader(status) // informational: the final response follows
	case !s.modifies, s.upgrades(status), status == httpmsg.StatusClientClosed && s.runner.r.Context().Err() != nil:
		s.state = passing
		s.runner.release() // the rest can take long
		s.w.WriteHeader(status)
	case s.runner.repeater.Opaque(status, s.w.Header()):
		s.state = postponed
		s.status = status
		s.late = http.Header{}
	default:
		s.modify(status)
	}
}

// upgrades reports whether the connection switches protocols.
func (s *siteWriter) upgrades(status int) bool {
	successful := status >= 200 && status <= 299
	return status == http.StatusSwitchingProtocols || (s.runner.r.Method == http.MethodConnect && successful)
}

// modify starts the hook.
func (s *siteWriter) modify(status int) {
	v, header := s.runner, s.w.Header()
	s.status = status
	s.res = &http.Response{
		Status: strings.TrimSpace(strconv.Itoa(status) + " " + http.StatusText(status)), StatusCode: status,
		Proto: v.r.Proto, ProtoMajor: v.r.ProtoMajor, ProtoMinor: v.r.ProtoMinor,
		Header: header, ContentLength: httpmsg.ContentLength(header), Request: s.asked,
	}
	s.framing = framingOf(header)
	if err := v.borrow(); err != nil {
		s.fail(err)
		return
	}
	if v.state.Admission.Refused(status, false) {
		s.refusal = header.Clone()
		v.scope.Refuse(v.vm, status)
	}
	v.begin(hook.ResponseModifier)
	s.run = v.scope.StartResponseModifier(v.vm, s.res, v.bodies, v.repeater)
	s.run.Keep(s.earlier.addTo)
	s.run.Wait()
	switch {
	case s.run.Done():
		s.finish()
	case eventStream(header):
		s.run.Refuse(errEventStream)
		s.finish()
	default:
		s.state = holding
		s.late = http.Header{}
		s.watch = context.AfterFunc(v.vm.Context(), func() { s.cancel(errTimeUp) })
	}
}

// unwatch reports whether next is still within the hook's timeout.
func (s *siteWriter) unwatch() bool {
	stop := s.watch
	s.watch = nil
	return stop == nil || stop()
}

// finish waits for the hook, and sends the modified response.
func (s *siteWriter) finish() {
	run, inTime := s.run, s.unwatch()
	s.run = nil
	err := run.Finish()
	if err == nil && !inTime { // it settled just after next was canceled, so the body is incomplete
		err = errTimeUp
	}
	err = s.runner.returned(err)
	overruled := s.refusal != nil && errors.Is(err, hook.ErrRefused)
	if err != nil && !overruled {
		s.fail(err)
		return
	}
	s.runner.release()
	if s.runner.scope.Answered() { // the hook has sent its own response
		s.state = dropping
		s.late = http.Header{}
		return
	}
	res, header := s.res, s.w.Header()
	replaced := run.Replaced() || res.Body == http.NoBody
	if overruled { // the client gets the refusal as it was written
		clear(header)
		maps.Copy(header, s.refusal)
		res = &http.Response{StatusCode: s.status}
		replaced = false
	}
	s.framing.restore(header, res, replaced)
	s.w.WriteHeader(res.StatusCode)
	switch {
	case res.Body != nil:
		s.send(res.Body, replaced && res.ContentLength < 0)
	case !replaced && len(s.held) > 0: // the hook has settled without it
		s.send(io.NopCloser(bytes.NewReader(s.held)), false)
	}
	if replaced {
		s.state = dropping
		s.late = http.Header{}
		return
	}
	maps.Copy(header, s.late)
	s.state = passing
	s.late = nil
	s.held = nil
}

// send sends a body. One of unknown length may be a stream of events.
func (s *siteWriter) send(body io.ReadCloser, flush bool) {
	defer body.Close() //nolint:errcheck // reading reports the errors that matter
	to := io.Writer(s.w)
	if flush {
		to = hook.Flushing{ResponseWriter: s.w}
	}
	if _, err := io.Copy(to, body); err != nil && !errors.Is(err, http.ErrBodyNotAllowed) {
		s.broken = true
	}
}

// fail records the failure of the hook. Nothing has been sent.
func (s *siteWriter) fail(err error) {
	if errors.Is(err, hook.ErrBodyTooLarge) { // not the client's
		err = &httpmsg.StatusError{Status: http.StatusInternalServerError, Err: err}
	}
	s.state = failed
	s.err = err
	s.late = http.Header{}
	s.held = nil
}

// Write implements [http.ResponseWriter].
func (s *siteWriter) Write(p []byte) (int, error) {
	if s.state == untouched {
		s.WriteHeader(http.StatusOK)
	}
	switch s.state {
	case postponed:
		s.held = append(s.held, p...)
		if len(s.held) > maxPostponed {
			return len(p), s.resume()
		}
	case holding:
		s.hold(p)
	case dropping:
		if eventStream(s.w.Header()) {
			return 0, errReplaced
		}
	case failed:
		// An error ends a long body early. After a whole one, it would only make the proxy log an aborted response.
		if int64(len(p)) != s.res.ContentLength {
			return 0, s.err
		}
	default:
		return s.w.Write(p)
	}
	return len(p), nil
}

// maxPostponed is how much of an opaque response is buffered before the hook starts anyway.
const maxPostponed = 64 << 10

// resume starts the hook on a postponed response. The hook may repeat the request as soon as it reads a header, so it
// is better that next has returned, and has released its locks and connections.
func (s *siteWriter) resume() (err error) {
	body := s.held
	trailers := s.late
	s.held = nil
	s.late = nil
	s.modify(s.status)
	if len(body) > 0 {
		_, err = s.Write(body)
	}
	maps.Copy(s.Header(), trailers)
	return err
}

// hold buffers a part of the body for the hook. Beyond the limit the hook's read fails; if it handles that, the body
// goes to the client unchanged.
func (s *siteWriter) hold(p []byte) {
	limit := s.runner.maxBody()
	if s.held == nil {
		s.held = make([]byte, 0, min(max(s.res.ContentLength, int64(len(p))), limit, 1<<20))
	}
	s.held = append(s.held, p...)
	s.runner.vm.Bodies().Add(len(p))
	switch {
	case int64(len(s.held)) > limit:
		s.run.Deliver(s.held)
		s.finish()
	case s.run.Resume():
		s.finish()
	}
}

// ReadFrom implements [io.ReaderFrom], so that the server can send files without copying them.
func (s *siteWriter) ReadFrom(r io.Reader) (int64, error) {
	if s.state == untouched {
		s.WriteHeader(http.StatusOK)
	}
	if s.state == passing {
		return io.Copy(s.w, r)
	}
	return io.Copy(struct{ io.Writer }{s}, r)
}

// FlushError is for [http.ResponseController].
func (s *siteWriter) FlushError() error {
	if s.state == untouched {
		s.WriteHeader(http.StatusOK)
	}
	if s.state != passing {
		return nil
	}
	return http.NewResponseController(s.w).Flush()
}

// Flush implements [http.Flusher].
func (s *siteWriter) Flush() { _ = s.FlushError() } // it has no way to say

// Hijack implements [http.Hijacker].
func (s *siteWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buf, err := http.NewResponseController(s.w).Hijack()
	if err == nil && s.state == untouched {
		s.state = passing
		s.runner.release()
	}
	return conn, buf, err
}

// Unwrap is for [http.ResponseController].
func (s *siteWriter) Unwrap() http.ResponseWriter { return s.w }

// eventStream reports whether a response has server-sent events.
func eventStream(h http.Header) bool {
	typ, _, err := mime.ParseMediaType(h.Get("Content-Type"))
	return err == nil && typ == "text/event-stream"
}

var (
	_ http.ResponseWriter = (*siteWriter)(nil)
	_ io.ReaderFrom       = (*siteWriter)(nil)
	_ http.Flusher        = (*siteWriter)(nil)
	_ http.Hijacker       = (*siteWriter)(nil)
)
