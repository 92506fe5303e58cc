package rollout

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/google/uuid"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// maxRecordedBody is the size of the largest body that a rehearsal records.
const maxRecordedBody = 256 << 10

// recording holds a request as it arrived, the upstream's response, and the calls of its modules. A rehearsal replays
// them against a change, without affecting clients.
type recording struct {
	start       *rehearsal.Start
	request     *http.Request
	vars        map[string]any
	requestBody *request.BodyRecorder
	calls       *callRecord
	claim       *memory.Claim // of all bodies
	failedOver  bool          // whether a policy has sent the request to several services
	ended       time.Time

	mu           sync.Mutex // the upstream's response may arrive after the request has ended
	response     *http.Response
	responseBody *request.BodyRecorder
	err          error         // set if the round trip failed
	responded    time.Time     // when the last attempt got its result
	waited       time.Duration // how long the last attempt took
}

// newRecording starts recording a request and its upstream's response. index is the transaction index of the stored
// state that the replays read. It must be called before any step changes the request.
func newRecording(r *http.Request, state *request.State, index uint64) *recording {
	original := *r
	original.Header = r.Header.Clone()
	original.URL = new(url.URL)
	*original.URL = *r.URL

	rec := &recording{
		start:       &rehearsal.Start{Index: index, Time: time.Now(), Seed: rand.Text()},
		request:     &original,
		requestBody: request.RecordBody(&r.Body, maxRecordedBody),
	}

	rec.claim = state.NewClaim(r.Context(), "rehearsal")
	rec.requestBody.Claim = rec.claim
	rec.calls = newCallRecord(rec.claim)

	if vars, ok := r.Context().Value(caddyhttp.VarsCtxKey).(map[string]any); ok {
		rec.vars = maps.Clone(vars)
	}
	state.OnResult = rec.recordResponse
	return rec
}

// awaitTasks waits until the live request's tasks of ctx.waitUntil have ended, so that their calls are recorded.
// waitForTasks is nil if it has none.
func awaitTasks(waitForTasks func() (failed bool)) {
	if waitForTasks == nil {
		return
	}

	ended := make(chan struct{})
	go func() {
		defer close(ended)
		waitForTasks() // the hook's timeout ends the wait
	}()
	select {
	case <-ended:
	case <-time.After(maxSettle):
	}
}

// recordResponse records the result of an attempt. The last attempt wins.
func (rec *recording) recordResponse(res *http.Response, err error) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.response = nil
	rec.responseBody = nil
	rec.err = err
	rec.waited = time.Since(cmp.Or(rec.responded, rec.start.Time))
	rec.responded = time.Now()
	if err != nil {
		return
	}

	copied := *res
	copied.Header = res.Header.Clone()
	rec.response = &copied
	rec.responseBody = request.RecordBody(&res.Body, maxRecordedBody)
	rec.responseBody.Claim = rec.claim
}

// replayRequest returns a copy of the recorded request.
func (rec *recording) replayRequest(ctx context.Context, run *rehearsal.Run, w http.ResponseWriter) *http.Request {
	r := rec.request
	out := r.Clone(run.AttachTo(ctx))
	data, complete := rec.requestBody.Bytes(r.ContentLength)
	out.Body = http.NoBody
	if httpmsg.HasBody(r) {
		out.Body = &replayBody{Reader: bytes.NewReader(data), fullyRecorded: complete, run: run}
	}

	server, _ := r.Context().Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server)
	return request.PrepareWithReplacer(replayReplacer(rec.start), out, w, server, rec.vars)
}

// replayResponse returns a copy of the upstream's response, or its error. Both are nil if no upstream was called.
func (rec *recording) replayResponse(run *rehearsal.Run, req *http.Request) (*http.Response, error) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if rec.response == nil {
		return nil, rec.err
	}

	res := *rec.response
	res.Header = res.Header.Clone()
	res.Request = req
	data, complete := rec.responseBody.Bytes(res.ContentLength)
	res.Body = &replayBody{Reader: bytes.NewReader(data), fullyRecorded: complete, run: run}
	return &res, nil
}

// timing returns how long the upstream took for the response header, and for the body.
func (rec *recording) timing() (header, body time.Duration) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.waited, rec.ended.Sub(rec.responded)
}

// replayBody is a recorded body, which may be incomplete.
type replayBody struct {
	*bytes.Reader
	fullyRecorded bool
	run           *rehearsal.Run
	wasRead       atomic.Bool
	atEnd         func() // called before the end is reported; may be nil
}

var errIncompleteBody = errors.New("the rehearsal did not record the whole body")

// Read implements [io.Reader].
func (b *replayBody) Read(p []byte) (int, error) {
	b.wasRead.Store(true)
	n, err := b.Reader.Read(p)
	if errors.Is(err, io.EOF) && !b.fullyRecorded {
		b.run.MarkUndecided("a body was not read completely, or is larger than 256 KiB")
		return n, errIncompleteBody
	}
	if errors.Is(err, io.EOF) && b.atEnd != nil {
		b.atEnd()
	}
	return n, err
}

// WriteTo implements [io.WriterTo]. It hides the method of the embedded reader, which would bypass the check in Read.
func (b *replayBody) WriteTo(w io.Writer) (int64, error) { return io.Copy(w, struct{ io.Reader }{b}) }

// Close implements [io.Closer].
func (*replayBody) Close() error { return nil }

// replayReplacer returns a replacer whose time and request id are the same in all replays of a request.
func replayReplacer(start *rehearsal.Start) *caddy.Replacer {
	repl := caddy.NewEmptyReplacer() // Caddy's global placeholders would win over later ones
	repl.Map(func(key string) (any, bool) {
		switch key {
		case "time.now":
			return start.Time, true
		case "time.now.http":
			return start.Time.UTC().Format(http.TimeFormat), true
		case "time.now.unix":
			return strconv.FormatInt(start.Time.Unix(), 10), true
		case "time.now.unix_ms":
			return strconv.FormatInt(start.Time.UnixMilli(), 10), true
		case "http.request.uuid":
			return uuid.NewSHA1(uuid.Nil, []byte(start.Seed)).String(), true
		}
		return nil, false
	})
	repl.Map(caddy.NewReplacer().Get)
	return repl
}
