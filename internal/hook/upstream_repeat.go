package hook

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// Repeater sends a request again without its range and conditions, for a hook that needs more of the body or headers
// than the response has.
type Repeater struct {
	request *http.Request
	next    func(http.ResponseWriter, *http.Request) error
	omit    []string
}

// NewRepeater returns a Repeater for a request for which [httpmsg.MayGetPartialResponse] is true. Call it before next
// gets r, which it may modify. omit names the response headers that earlier hooks have overridden.
func NewRepeater(r *http.Request, next func(http.ResponseWriter, *http.Request) error, omit []string) *Repeater {
	return &Repeater{request: r.Clone(r.Context()), next: next, omit: omit}
}

// isRange reports whether a response has only a range of the body. Some servers send one with status 200.
func (rp *Repeater) isRange(status int, h http.Header) bool {
	labeledAsRange := status == http.StatusPartialContent || (status == http.StatusOK && h["Content-Range"] != nil)
	return labeledAsRange && rp.request.Header["Range"] != nil
}

// HeadersIncomplete reports whether the headers of a response fail to describe the whole body: they lack its type, or
// have the type of an error page or of multiple ranges. rp may be nil.
func (rp *Repeater) HeadersIncomplete(status int, h http.Header) bool {
	if rp == nil {
		return false
	}
	switch status {
	case http.StatusNotModified, http.StatusPreconditionFailed, http.StatusRequestedRangeNotSatisfiable:
		return rp.canRepeat()
	}
	return rp.isRange(status, h) && (h.Get("Content-Type") == "" || h["Content-Range"] == nil)
}

// canRepeat reports whether the request can be sent again.
func (rp *Repeater) canRepeat() bool {
	r := rp.request
	return !httpmsg.HasBody(r) && (r.Method == http.MethodGet || r.Method == http.MethodHead)
}

// repeatedResponse is the response to a repeated request.
type repeatedResponse struct {
	status int
	header http.Header
	body   limitedBuffer
}

// send repeats the request with the given method, while the hook waits. It keeps up to limit bytes of the body. A
// longer body is not an error, but sets body.exceeded in the result.
func (rp *Repeater) send(vm *js.VM, method string, limit int64) (_ *repeatedResponse, err error) {
	if !rp.canRepeat() {
		return nil, errors.New("only GET and HEAD without a body can be repeated")
	}

	// The request needs the values of its own context, and ends when the hook is canceled.
	ctx, cancel := context.WithCancel(rp.request.Context())
	defer cancel()
	defer context.AfterFunc(vm.Context(), cancel)()
	r := rp.request.Clone(ctx)
	r.Method = method
	r.Body = http.NoBody
	r.ContentLength = 0

	for _, name := range httpmsg.PartialHeaders {
		delete(r.Header, name)
	}

	res := &repeatedResponse{body: limitedBuffer{limit: limit, budget: vm.Bodies()}}
	w := &httpwriter.Recorder{Discard: httpwriter.Discard{}, Body: &res.body}
	waits := js.WaitsOf(vm)
	vm.RunBlocking(func() { // the wait does not count as CPU time
		waits.Begin(ownWait)
		defer waits.End(ownWait)
		err = rp.serve(w, r)
	})
	err = errors.Join(err, ctx.Err())
	if err != nil && !res.body.exceeded {
		return nil, err
	}

	w.Flush()
	res.status = w.Status
	res.header = w.SentHeader
	for _, name := range rp.omit {
		delete(res.header, name)
	}
	return res, nil
}

// serve calls next. The reverse proxy panics if it cannot copy a whole body, which must not abort the client's
// response.
func (rp *Repeater) serve(w http.ResponseWriter, r *http.Request) (err error) {
	defer func() {
		if panicValue := recover(); panicValue == http.ErrAbortHandler { //nolint:errorlint // it is compared as it is thrown
			err = errors.New("the response broke off")
		} else if panicValue != nil {
			panic(panicValue)
		}
	}()
	return rp.next(w, r)
}

// repeatError returns the error of a hook that could not be given the whole response.
func repeatError(cause error) error {
	return &httpmsg.StatusError{
		Status: http.StatusBadGateway,
		Err:    &brokenBodyError{fmt.Errorf("repeat the request as a GET without range and conditions: %w", cause)},
	}
}

// limitedBuffer collects a body, and charges it to a hook's memory budget.
type limitedBuffer struct {
	data     []byte
	limit    int64 // 0 for none
	exceeded bool
	budget   *js.Bodies
}

// Write implements [io.Writer].
func (b *limitedBuffer) Write(p []byte) (int, error) {
	if b.limit > 0 && int64(len(b.data)+len(p)) > b.limit {
		b.exceeded = true
		return 0, errBodyLimit
	}

	b.budget.Reserve(len(p))
	b.data = append(b.data, p...)
	return len(p), nil
}
