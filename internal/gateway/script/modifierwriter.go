package script

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// modifierWriter is the response writer of the next handler if there is a responseModifier or an errorHandler hook.
// responseModifier starts when the header is written. The body is buffered only if the hook reads it.
type modifierWriter struct {
	runner              *Runner
	w                   http.ResponseWriter
	hasResponseModifier bool

	state             writerState
	status            int         // the status that next has written
	headersBeforeNext savedHeader // the headers before next, which a Response of the hook keeps
	refusalHeader     http.Header // a copy of the header if a guard has refused the request, or nil

	nextRequest *http.Request
	run         *hook.ResponseModifierRun // the unfinished run of responseModifier, or nil
	cancel      context.CancelCauseFunc   // cancels nextRequest
	isInNext    bool                      // next has not returned yet
	dropTimer   *time.Timer               // cancels nextRequest; nil unless dropping
	stopTimeout func() bool               // stops watching the hook's timeout; nil unless holding

	res        *http.Response // the response of run
	framing    framing        // of res, before the hook
	held       []byte         // the body so far, for run
	lateHeader http.Header    // gets what next sets while its response is held: trailers
	err        error          // of responseModifier
	mustAbort  bool           // the client has only a part of the response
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

// errReplaced ends a response that the hook has replaced.
var errReplaced = fmt.Errorf("%w: responseModifier has replaced it", httpmsg.ErrDiscarded)

// errTimeUp ends the next handler when the hook is stopped while it waits for the body.
var errTimeUp = errors.New("responseModifier was stopped while it waited for the body")

// hasBegun reports whether the response to the client has started.
func (sw *modifierWriter) hasBegun() bool { return sw.state == passing || sw.state == dropping }

// serve calls next, and completes responseModifier once the body has ended. The error is that of next, or of the hook.
// If the client has got only a part of the response, it aborts the connection.
func (sw *modifierWriter) serve(next Next) error {
	defer sw.abandonUnfinishedHook()

	err := sw.callNext(next)
	if err == nil && sw.state == postponed {
		err = sw.startPostponedHook()
	}

	switch {
	case sw.state == failed:
		return sw.err
	case sw.mustAbort:
		panic(http.ErrAbortHandler)
	case sw.state == dropping:
		return nil // the client has the hook's response
	case err != nil:
		return err
	case sw.state == untouched && sw.hasResponseModifier:
		sw.WriteHeader(http.StatusOK)
	}

	if sw.state == holding {
		sw.run.DeliverBody(sw.held)
		sw.finishHookAndSend()
	}
	// Sending the modified response may have broken off too.
	if sw.mustAbort {
		panic(http.ErrAbortHandler)
	}
	return sw.err
}

// abandonUnfinishedHook ends a run of responseModifier that has no response to modify, because next has failed or
// panicked.
func (sw *modifierWriter) abandonUnfinishedHook() {
	if sw.run == nil {
		return
	}
	sw.stopWatchingTimeout()
	sw.run.Abandon()
	sw.runner.releaseVMIfBusy()
	sw.runner.endHook(nil)
}

// callNext calls next with a context that ends when the hook is stopped. The reverse proxy panics if it cannot read or
// write a whole body. If the hook has discarded that body, the panic must not close the connection.
func (sw *modifierWriter) callNext(next Next) error {
	ctx, cancel := context.WithCancelCause(sw.runner.req.Context())
	defer cancel(nil)
	sw.cancel = cancel
	sw.isInNext = true
	sw.runner.keepVM(cancel)

	defer func() {
		sw.isInNext = false
		if sw.dropTimer != nil {
			sw.dropTimer.Stop()
		}

		if sw.state == holding && context.Cause(ctx) == errTimeUp { //nolint:errorlint // it is compared as it was given
			sw.finishHookAndSend()
		}
		if sw.state != failed && sw.state != dropping {
			return
		}
		panicValue := recover()
		if panicValue != nil && panicValue != http.ErrAbortHandler { //nolint:errorlint // compared as it is thrown
			panic(panicValue)
		}
	}()

	sw.nextRequest = sw.runner.req.WithContext(ctx)
	return next(sw, sw.nextRequest)
}

// Header implements [http.ResponseWriter].
func (sw *modifierWriter) Header() http.Header {
	if sw.lateHeader != nil {
		return sw.lateHeader
	}
	return sw.w.Header()
}

// WriteHeader implements [http.ResponseWriter]. It starts or postpones responseModifier, unless there is none, the
// connection is upgraded, or the client has left.
func (sw *modifierWriter) WriteHeader(status int) {
	switch {
	case sw.state != untouched:
	case status >= 100 && status <= 199 && status != http.StatusSwitchingProtocols:
		sw.w.WriteHeader(status) // informational: the final response follows
	case !sw.hasResponseModifier, sw.upgrades(status),
		status == httpmsg.StatusClientClosed && sw.runner.req.Context().Err() != nil:
		sw.state = passing
		sw.runner.releaseVM() // the rest can take long
		sw.w.WriteHeader(status)
	case sw.runner.repeater.HeadersIncomplete(status, sw.w.Header()):
		// The headers do not describe the whole body, as in a 304 or some range responses. See startPostponedHook.
		sw.state = postponed
		sw.status = status
		sw.lateHeader = http.Header{}
	default:
		sw.startHook(status)
	}
}

// upgrades reports whether the connection switches protocols.
func (sw *modifierWriter) upgrades(status int) bool {
	successful := status >= 200 && status <= 299
	return status == http.StatusSwitchingProtocols || (sw.runner.req.Method == http.MethodConnect && successful)
}

// startHook starts responseModifier for a response with the given status. If the hook waits for the body, the writer
// goes into the state holding.
func (sw *modifierWriter) startHook(status int) {
	runner := sw.runner
	header := sw.w.Header()
	sw.status = status
	sw.res = sw.newResponse(status, header) //nolint:bodyclose // its body holds no connection
	sw.framing = framingOf(header)

	if err := runner.borrowVM(); err != nil {
		sw.fail(err)
		return
	}
	// The response may come from a guard, a step that admits only some clients. The hook may reword such a refusal, but
	// not replace it with content.
	const isError = false
	if runner.state.Admission.NoteIfRefusal(status, isError) {
		sw.refusalHeader = header.Clone()
		runner.scope.RestrictAfterRefusal(runner.vm, status)
	}

	runner.beginHook(hook.ResponseModifier)
	sw.run = runner.scope.StartResponseModifier(runner.vm, sw.res, runner.bodies, runner.repeater)
	sw.run.RestoreHeadersWith(sw.headersBeforeNext.addTo)
	sw.run.Wait() // until the hook has finished, or needs the body

	switch {
	case sw.run.Done():
		sw.finishHookAndSend()
	case isEventStream(header):
		sw.run.FailBodyReads(errEventStream)
		sw.finishHookAndSend()
	default:
		sw.state = holding
		sw.lateHeader = http.Header{}
		sw.stopTimeout = context.AfterFunc(runner.vm.Context(), func() { sw.cancel(errTimeUp) })
	}
}

// newResponse returns the response of next as the hook sees it, without a body.
func (sw *modifierWriter) newResponse(status int, header http.Header) *http.Response {
	req := sw.runner.req
	return &http.Response{
		Status:        strings.TrimSpace(strconv.Itoa(status) + " " + http.StatusText(status)),
		StatusCode:    status,
		Proto:         req.Proto,
		ProtoMajor:    req.ProtoMajor,
		ProtoMinor:    req.ProtoMinor,
		Header:        header,
		ContentLength: httpmsg.ContentLength(header),
		Request:       sw.nextRequest,
	}
}

// stopWatchingTimeout stops the hook's timeout from canceling next, and reports whether that was in time.
func (sw *modifierWriter) stopWatchingTimeout() bool {
	stop := sw.stopTimeout
	sw.stopTimeout = nil
	return stop == nil || stop()
}

// finishHookAndSend waits for the hook, and sends the modified response.
func (sw *modifierWriter) finishHookAndSend() {
	run := sw.run
	inTime := sw.stopWatchingTimeout()
	sw.run = nil
	err := run.Finish()
	if err == nil && !inTime { // the hook finished just after next was canceled, so the body is incomplete
		err = errTimeUp
	}

	err = sw.runner.handleHookResult(err)
	// A hook that has tried to turn a refusal into content is overruled, and does not fail.
	overruled := sw.refusalHeader != nil && errors.Is(err, hook.ErrRefused)
	if err != nil && !overruled {
		sw.fail(err)
		return
	}

	sw.runner.releaseVM()
	if sw.runner.scope.HasStartedResponse() { // the hook has sent its own response
		sw.dropRest()
		return
	}
	sw.sendModifiedResponse(run, overruled)
}

// sendModifiedResponse sends the response as the finished run has left it, or a guard's refusal unchanged if the hook
// is overruled. What next writes afterward is dropped if the hook has replaced the body, and passed on otherwise.
func (sw *modifierWriter) sendModifiedResponse(run *hook.ResponseModifierRun, overruled bool) {
	res := sw.res
	header := sw.w.Header()
	bodyReplaced := run.BodyReplaced() || res.Body == http.NoBody
	if overruled {
		clear(header)
		maps.Copy(header, sw.refusalHeader)
		res = &http.Response{StatusCode: sw.status}
		bodyReplaced = false
	}
	if bodyReplaced {
		sw.held = nil // so that a slow client does not keep both bodies in memory
	}

	// The hook must not change the headers that delimit the body, such as Content-Length.
	sw.framing.restore(header, res, bodyReplaced)
	httpwriter.PreventSniffingByEncode(sw.w, res.StatusCode, sw.w.Header())
	sw.w.WriteHeader(res.StatusCode)
	switch {
	case res.Body != nil:
		isOfUnknownLength := bodyReplaced && res.ContentLength < 0
		sw.send(res.Body, isOfUnknownLength)
	case !bodyReplaced && len(sw.held) > 0: // the hook has finished without reading the body
		const flush = false
		sw.send(io.NopCloser(bytes.NewReader(sw.held)), flush)
	}

	if bodyReplaced {
		sw.dropRest()
		return
	}

	maps.Copy(header, sw.lateHeader)
	sw.state = passing
	sw.lateHeader = nil
	sw.held = nil
}

// dropGrace is how long next may take for a body that the hook has replaced. Most arrive in that time, and keep their
// connection to the upstream usable.
const dropGrace = 100 * time.Millisecond

// dropRest discards what next still writes. The client's response ends only when next returns, so that must be soon.
func (sw *modifierWriter) dropRest() {
	sw.state = dropping
	sw.lateHeader = http.Header{}
	if sw.isInNext {
		sw.dropTimer = time.AfterFunc(dropGrace, func() { sw.cancel(errReplaced) })
	}
}

// send writes a body to the client. flush is for one of unknown length, which may be a stream of events.
func (sw *modifierWriter) send(body io.ReadCloser, flush bool) {
	defer body.Close() //nolint:errcheck // reading reports the errors that matter
	to := io.Writer(sw.w)
	if flush {
		to = hook.FlushingWriter{ResponseWriter: sw.w}
	}
	if _, err := io.Copy(to, body); err != nil && !errors.Is(err, http.ErrBodyNotAllowed) {
		sw.mustAbort = true
	}
}

// fail records the failure of the hook. Nothing has been sent.
func (sw *modifierWriter) fail(err error) {
	if errors.Is(err, hook.ErrBodyTooLarge) { // the response's body, so the status is not 413
		err = &httpmsg.StatusError{Status: http.StatusInternalServerError, Err: err}
	}
	sw.state = failed
	sw.err = err
	sw.lateHeader = http.Header{}
	sw.held = nil
}

// Write implements [http.ResponseWriter]. The state decides whether p is sent, buffered for the hook, or dropped.
func (sw *modifierWriter) Write(p []byte) (int, error) {
	if sw.state == untouched {
		sw.WriteHeader(http.StatusOK)
	}

	switch sw.state {
	case postponed:
		sw.held = append(sw.held, p...)
		if len(sw.held) > maxPostponed {
			return len(p), sw.startPostponedHook()
		}
	case holding:
		sw.hold(p)
	case dropping:
		if isEventStream(sw.w.Header()) { // the stream would otherwise never end
			return 0, errReplaced
		}
	case failed:
		// Returning the error ends a long body early. If p is the whole body, an error would only make the proxy log an
		// aborted response.
		if int64(len(p)) != sw.res.ContentLength {
			return 0, sw.err
		}
	default:
		return sw.w.Write(p)
	}
	return len(p), nil
}

// maxPostponed is how much of a postponed response is buffered before the hook starts anyway.
const maxPostponed = 64 << 10

// startPostponedHook starts the hook on a postponed response. It is postponed because the hook may repeat the request
// as soon as it reads a header, and by then next should have returned and released its locks and connections.
func (sw *modifierWriter) startPostponedHook() (err error) {
	body := sw.held
	trailers := sw.lateHeader
	sw.held = nil
	sw.lateHeader = nil

	sw.startHook(sw.status)
	if len(body) > 0 {
		_, err = sw.Write(body)
	}
	maps.Copy(sw.Header(), trailers)
	return err
}

// hold buffers a part of the body for the hook. Beyond the limit the hook's read fails; if it handles that, the body
// goes to the client unchanged.
func (sw *modifierWriter) hold(p []byte) {
	limit := sw.runner.maxBody()
	if sw.held == nil {
		expectedSize := max(sw.res.ContentLength, int64(len(p)))
		sw.held = make([]byte, 0, memory.Preallocation(min(expectedSize, limit)))
	}

	sw.held = append(sw.held, p...)
	sw.runner.vm.Bodies().Reserve(len(p)) // counts toward the memory budget for bodies
	switch {
	case int64(len(sw.held)) > limit:
		sw.run.DeliverBody(sw.held) // it exceeds the limit, so the hook's read fails
		sw.finishHookAndSend()
	case sw.run.ResumeAndCheckDone(): // the hook has finished without the rest of the body
		sw.finishHookAndSend()
	}
}

// ReadFrom implements [io.ReaderFrom], so that the server can send files without copying them.
func (sw *modifierWriter) ReadFrom(r io.Reader) (int64, error) {
	if sw.state == untouched {
		sw.WriteHeader(http.StatusOK)
	}
	if sw.state == passing {
		return io.Copy(sw.w, r)
	}
	return io.Copy(struct{ io.Writer }{sw}, r)
}

// FlushError is for [http.ResponseController].
func (sw *modifierWriter) FlushError() error {
	if sw.state == untouched {
		sw.WriteHeader(http.StatusOK)
	}
	if sw.state != passing {
		return nil
	}
	return http.NewResponseController(sw.w).Flush()
}

// Flush implements [http.Flusher].
func (sw *modifierWriter) Flush() { _ = sw.FlushError() } // Flush cannot return an error

// Hijack implements [http.Hijacker].
func (sw *modifierWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buf, err := http.NewResponseController(sw.w).Hijack()
	if err == nil && sw.state == untouched {
		sw.state = passing
		sw.runner.releaseVM()
	}
	return conn, buf, err
}

// Unwrap is for [http.ResponseController].
func (sw *modifierWriter) Unwrap() http.ResponseWriter { return sw.w }

// isEventStream reports whether a response has server-sent events.
func isEventStream(h http.Header) bool {
	typ, _, err := mime.ParseMediaType(h.Get("Content-Type"))
	return err == nil && typ == "text/event-stream"
}

var (
	_ http.ResponseWriter = (*modifierWriter)(nil)
	_ io.ReaderFrom       = (*modifierWriter)(nil)
	_ http.Flusher        = (*modifierWriter)(nil)
	_ http.Hijacker       = (*modifierWriter)(nil)
)
