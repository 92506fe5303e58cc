package hook

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// upstreamResponse is the response that a responseModifier works on. The body is buffered only if the script reads it.
// Reading does not consume the body: the client still receives it.
type upstreamResponse struct {
	resp *http.Response
	// originalBody is nil if the body will be passed to [ResponseModifierRun.DeliverBody] instead.
	originalBody io.ReadCloser
	// originalStatus, contentEncoding and originalHeaders hold the values from the upstream's original response.
	originalStatus  int
	contentEncoding []string
	originalHeaders bodyHeaders
	restoreHeader   func(http.Header) // see ResponseModifierRun.RestoreHeadersWith; may be nil
	limit           int64             // on the size of a buffered body, in bytes

	types           BodyTypes
	contentType     string           // the type of the whole body, or "" if it is unknown
	partialResponse *partialResponse // nil if the response is whole

	load           *bodyLoad    // the result of reading originalBody; nil until a script needs the body
	bodyWaiters    []func()     // called on the VM's event loop once the body is loaded
	settleDelivery func(func()) // resumes the hook that is waiting for DeliverBody
	decoded        []byte
	isDecoded      bool // decoded is valid

	replacementBody   []byte        // the script's replacement body
	replacementStream io.ReadCloser // the body of a returned Response, if it can be read without the VM
	bodyReplaced      bool          // the script has replaced the body

	bodyWasRead bool // the script has asked for the body
	textReads
}

// bodyLoad is the result of reading a whole response body into memory. raw and err are valid once done is closed.
type bodyLoad struct {
	done chan struct{}
	raw  []byte
	err  error
}

func newUpstreamResponse(resp *http.Response, limit int64, types BodyTypes) *upstreamResponse {
	return &upstreamResponse{
		resp:            resp,
		originalBody:    resp.Body,
		limit:           limit,
		types:           types,
		contentType:     resp.Header.Get("Content-Type"),
		originalStatus:  resp.StatusCode,
		originalHeaders: bodyHeadersOf(resp.Header),
		contentEncoding: resp.Header["Content-Encoding"],
	}
}

// ErrUpstreamBody is the cause when a script reads an upstream response body that is truncated. It is not the
// script's fault.
var ErrUpstreamBody = errors.New("the upstream's body was truncated")

// brokenBodyError wraps both ErrUpstreamBody and the underlying error.
type brokenBodyError struct{ err error }

func (b *brokenBodyError) Error() string   { return "read the upstream's body: " + b.err.Error() }
func (b *brokenBodyError) Unwrap() []error { return []error{ErrUpstreamBody, b.err} }

// wasSetByScript reports whether status differs from the one that the upstream sent, which means that a script set it.
func (up *upstreamResponse) wasSetByScript(status int) bool { return status != up.originalStatus }

// loadIfArrived reports whether up.content can be called without waiting for the body. If the whole body has arrived
// but has not been read yet, it reads it.
func (up *upstreamResponse) loadIfArrived() bool {
	if up.bodyReplaced || !bodyAllowed(up.originalStatus) {
		return true
	}

	if up.load == nil {
		body, ok := up.originalBody.(httpmsg.ArrivalReporter)
		if !ok || !body.Arrived() {
			return false
		}
		l := &bodyLoad{done: make(chan struct{})}
		l.read(up.originalBody, up.resp.ContentLength, up.limit)
		up.load = l
	}

	select {
	case <-up.load.done:
		return true
	default:
		return false
	}
}

// startLoad reads the body into up.load on a new goroutine, which then calls finished. Call it only if up.load is nil.
func (up *upstreamResponse) startLoad(f *frame, finished func()) {
	l := &bodyLoad{done: make(chan struct{})}
	up.load = l
	size := up.resp.ContentLength
	limit := up.limit
	src := f.vm.BodiesFor(size).Reader(up.originalBody)
	go func() {
		l.read(src, size, limit)
		finished()
	}()
}

func (l *bodyLoad) read(src io.Reader, size, limit int64) {
	l.raw, l.err = readAll(src, size, limit)
	close(l.done)
}

// beforeRead prepares for a script that reads the body. It throws if the module's export `bodies` does not cover the
// response's type. A script always reads the whole body, so a partial response, such as a 206, gets the status and
// headers of the whole one.
func (up *upstreamResponse) beforeRead(f *frame) {
	up.bodyWasRead = true
	if up.bodyReplaced {
		return
	}

	if up.types.DeclaredPatterns != nil { // checking them needs the Content-Type of the whole response
		up.partialResponse.fetchMissingHeaders() // does nothing if up.partialResponse is nil
	}
	if !up.types.allows(up.contentType) {
		err := f.cache.rt.NewTypeError(
			"cannot read a body of type %q: add the type to the module's export bodies, or check Content-Type first",
			mediaType(up.contentType),
		)
		f.vm.Must(err.Set("code", "ERR_UNDECLARED_BODY")) // HTMLRewriter tests for it
		panic(err)
	}

	if up.partialResponse != nil {
		up.partialResponse.showAsWhole()
	}
}

// read returns a promise that resolves to the result of calling convert on the decoded response body.
func (up *upstreamResponse) read(f *frame, convert func([]byte) (goja.Value, error)) goja.Value {
	up.beforeRead(f)
	promise, resolve, reject := f.vm.NewPromise()

	complete := func(site js.CallSite) {
		data, err := up.content(f)
		if err != nil {
			reject(f.vm.ErrorAt(site, err))
			return
		}
		v, err := convert(data)
		if err != nil {
			reject(f.vm.ErrorAt(site, err))
			return
		}
		resolve(v)
	}

	if up.loadIfArrived() {
		complete(nil) // the script is still running, so an error gets its stack
		return promise
	}

	site := f.vm.CallSite()
	up.bodyWaiters = append(up.bodyWaiters, func() { complete(site) })
	if up.load == nil || len(up.bodyWaiters) == 1 { // otherwise an earlier call has already arranged it
		up.wakeWaitersWhenLoaded(f)
	}
	return promise
}

// wakeWaitersWhenLoaded arranges for wakeWaiters to run once the body is loaded, and starts the load if necessary.
func (up *upstreamResponse) wakeWaitersWhenLoaded(f *frame) {
	// Pending keeps the script's call alive until settle is called. settle runs a function on the VM's event loop.
	resume := f.vm.Pending()
	endWait := f.noteWaitForBody()
	settle := func(fn func()) {
		endWait()
		resume(fn)
	}

	switch {
	case up.originalBody == nil: // the body will come through ResponseModifierRun.DeliverBody
		up.load = &bodyLoad{done: make(chan struct{})}
		up.settleDelivery = settle
	case up.load == nil:
		up.startLoad(f, func() { settle(up.wakeWaiters) })
	default: // readSync has already started the read
		reading := up.load
		go func() {
			<-reading.done
			settle(up.wakeWaiters)
		}()
	}
}

// wakeWaiters completes the promises that wait for the body.
func (up *upstreamResponse) wakeWaiters() {
	waiters := up.bodyWaiters
	up.bodyWaiters = nil
	for _, complete := range waiters {
		complete()
	}
}

// readSync is the synchronous form of read: it blocks the script until the response body has arrived, and returns
// the decoded body. It throws on failure.
func (up *upstreamResponse) readSync(f *frame) []byte {
	up.beforeRead(f)
	if !up.loadIfArrived() {
		up.blockUntilLoaded(f)
	}

	data, err := up.content(f)
	f.vm.Must(err)
	return data
}

// blockUntilLoaded blocks the script until the body is loaded, and starts the load if necessary. It throws if the
// script's context ends first, or if the body will only be delivered later.
func (up *upstreamResponse) blockUntilLoaded(f *frame) {
	if up.originalBody == nil {
		f.vm.ThrowType("the body has not arrived yet: use await upstream.readBody()")
	}
	if up.load == nil {
		up.startLoad(f, func() {})
	}

	ctx := f.vm.Context()
	endWait := f.noteWaitForBody()
	f.vm.RunBlocking(func() { // the wait does not count as CPU time
		defer endWait()
		select {
		case <-up.load.done:
		case <-ctx.Done():
		}
	})
	if ctx.Err() != nil {
		f.vm.Throw(fmt.Errorf("read the upstream's body: %w", context.Cause(ctx)))
	}
}

// content returns the script's replacement body if there is one, and otherwise the upstream's decoded body. The body
// must be loaded.
func (up *upstreamResponse) content(f *frame) ([]byte, error) {
	switch {
	case up.bodyReplaced:
		return up.replacementBody, nil
	case !bodyAllowed(up.originalStatus) && up.load == nil: // also a 101, whose upgraded connection is never read
		return nil, nil
	case errors.Is(up.load.err, errBodyLimit):
		return nil, bodyTooLargeError("upstream", up.limit)
	case up.load.err != nil:
		return nil, &brokenBodyError{up.load.err}
	}
	return up.decodeBody(f, up.load.raw)
}

// decodeBody returns the upstream's whole body, decoded. raw is the body of its first response, which may be partial.
func (up *upstreamResponse) decodeBody(f *frame, raw []byte) (_ []byte, err error) {
	if up.isDecoded {
		return up.decoded, nil
	}

	if up.partialResponse != nil {
		raw, err = up.partialResponse.wholeBody(raw)
		if err != nil {
			return nil, err
		}
	}

	data, err := f.decompressResponse(raw, up.contentEncoding, up.limit)
	switch {
	case errors.Is(err, errBodyLimit):
		return nil, bodyTooLargeError("upstream", up.limit)
	case err != nil:
		return nil, &brokenBodyError{err}
	}

	up.decoded = data
	up.isDecoded = true
	return data, nil
}

// write replaces the body for a script, and the Content-Type unless contentType is "". It keeps the other headers of
// the whole response.
func (up *upstreamResponse) write(f *frame, data []byte, contentType string) {
	up.refuseLoss(f.vm, data)
	js.ClaimOutput(f.vm, len(data))

	up.partialResponse.fetchMissingHeaders()
	up.replaceBody(data)
	if contentType != "" {
		up.resp.Header.Set("Content-Type", contentType)
	}
}

// replaceBody makes data the response body, and updates the headers. If the final status allows no body,
// prepareForSending discards data.
func (up *upstreamResponse) replaceBody(data []byte) {
	resp := up.resp
	up.replacementBody = data
	up.bodyReplaced = true
	if up.isDecoded && up.partialResponse == nil {
		// The hook may go on for long, so this does not wait for releaseOriginal.
		up.load.raw = nil
		up.decoded = nil
	}

	resp.ContentLength = int64(len(data))
	resp.TransferEncoding = nil
	resp.Uncompressed = false
	resp.Trailer = nil
	resp.Header.Del("Trailer")
	resp.Header.Del("Content-Encoding")
	resp.Header["Content-Length"] = []string{strconv.Itoa(len(data))}
}

// prepareForSending sets resp.Body, and the headers that describe it, after the hook has ended. The body is the
// script's replacement, the buffered original if the script has read it, or else the untouched original. There is none
// if the final status allows none.
func (up *upstreamResponse) prepareForSending() {
	resp := up.resp
	isHead := resp.Request != nil && resp.Request.Method == http.MethodHead
	if !bodyAllowed(up.originalStatus) && !bodyAllowed(resp.StatusCode) {
		up.bodyReplaced = false // there is no body to replace
	}

	if up.bodyReplaced {
		up.describeReplacement(isHead)
	} else {
		up.originalHeaders.restoreLength(resp.Header)
	}

	bodyless := !bodyAllowed(resp.StatusCode)
	wasUpgrade := up.originalStatus == http.StatusSwitchingProtocols
	switch {
	case wasUpgrade && resp.StatusCode == http.StatusSwitchingProtocols:
		// The upgraded connection stays the body.
	case bodyless && bodyAllowed(up.originalStatus), wasUpgrade && !up.bodyReplaced:
		// The script has changed the status, so the original body no longer fits.
		up.closeOriginal()
		resp.Body = http.NoBody
		resp.ContentLength = 0
		resp.TransferEncoding = nil
		resp.Header.Del("Content-Length")
	case up.bodyReplaced:
		up.closeOriginal()
		up.releaseOriginal()
		resp.Body = up.takeReplacement(bodyless || isHead)
	case up.load != nil && up.originalBody != nil: // the script has read the body, or is still reading it
		resp.Body = &loadedBody{load: up.load, src: up.originalBody}
	case up.load != nil: // the body came through ResponseModifierRun.DeliverBody
		resp.Body = io.NopCloser(bytes.NewReader(up.load.raw))
	}
}

// describeReplacement makes the headers and the status of the response fit the script's replacement body.
func (up *upstreamResponse) describeReplacement(isHead bool) {
	resp := up.resp
	if isHead && up.load != nil && up.partialResponse == nil {
		// The script read the empty body of a HEAD response, so its replacement may differ in length from the one
		// that it would produce for a GET. Omit Content-Length rather than send a wrong value.
		resp.ContentLength = -1
	}

	up.originalHeaders.dropStale(resp.Header)
	setLength(resp.Header, resp.ContentLength)
	stillPartial := up.originalStatus == http.StatusPartialContent && resp.StatusCode == http.StatusPartialContent
	if stillPartial && resp.Header["Content-Range"] == nil {
		up.setStatus(http.StatusOK) // the script's body is complete, so 206 no longer applies
	}
}

// takeReplacement returns the script's replacement body as a reader. If discard is true, it closes any stream and
// returns an empty body.
func (up *upstreamResponse) takeReplacement(discard bool) io.ReadCloser {
	switch {
	case up.replacementStream != nil && discard:
		_ = up.replacementStream.Close() // nothing reads it
		return http.NoBody
	case up.replacementStream != nil:
		return up.replacementStream
	case discard || len(up.replacementBody) == 0:
		return http.NoBody
	}
	return io.NopCloser(bytes.NewReader(up.replacementBody))
}

// closeOriginal closes the original body.
func (up *upstreamResponse) closeOriginal() {
	if up.originalBody != nil {
		_ = up.originalBody.Close() // the body is discarded
	}
}

// releaseOriginal lets go of all that was read of a replaced body, so that a slow client does not keep both in memory.
// That includes a body that was too large or could not be decoded, and the range of a partial response.
func (up *upstreamResponse) releaseOriginal() {
	up.load = nil
	up.decoded = nil
}

// loadedBody forwards a response body that a script has read or is still reading. It returns the buffered bytes first.
// If buffering stopped at the size limit, it then streams the remainder from src.
type loadedBody struct {
	load *bodyLoad
	src  io.ReadCloser
	r    io.Reader
}

// Read implements io.Reader.
func (b *loadedBody) Read(p []byte) (int, error) {
	if b.r == nil {
		<-b.load.done
		switch buffered := bytes.NewReader(b.load.raw); {
		case b.load.err == nil:
			b.r = buffered
		case errors.Is(b.load.err, errBodyLimit):
			b.r = io.MultiReader(buffered, b.src)
		default:
			b.r = io.MultiReader(buffered, failedBody{b.src, b.load.err})
		}
	}
	return b.r.Read(p)
}

// Close implements io.Closer. It also aborts a read in progress.
func (b *loadedBody) Close() error { return b.src.Close() }
