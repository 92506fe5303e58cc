package cache

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
)

// fetch is a request that the cache forwards. Its response streams to the client, and is stored if allowed.
type fetch struct {
	caddyhttp.ResponseWriterWrapper // of the client
	cache                           *Cache
	key                             cacheKey
	subject                         string  // of the user, before the request was passed on
	old                             *entry  // the stale entry that this request refreshes, or nil
	flight                          *flight // who waits for the response; nil if nobody can
	state                           *request.State
	why                             string // the fwd parameter of Cache-Status, such as "uri-miss"

	r           *http.Request // of the client
	sent        http.Header   // the headers of r, before later steps edit them
	asked       time.Time
	invalidated *atomic.Bool       // whether the URL was invalidated since
	personal    uint32             // state.Personal() before the request was forwarded
	cancel      context.CancelFunc // cancels the forwarded request
	needed      atomic.Bool        // the response is being stored, so it continues if the client leaves

	validating bool   // whether the request has the validators of old
	content    *probe // the request body, if its length is unknown

	header      draft // of the response, until it is decided what becomes of it
	status      int   // 0 until then
	disposition disposition
	entry       *entry // the entry being built, while the disposition is storing
	body        *relay // collects its body and sends it to the client
}

// disposition says where a response goes.
type disposition int

const (
	passThrough disposition = iota // to the client alone
	storing                        // to the client and into the cache
	useStored                      // the client gets what was stored before
)

// run forwards the request and responds to the client.
func (q *fetch) run(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	q.ResponseWriter, q.r, q.sent, q.header = w, r, r.Header.Clone(), newDraft(w.Header())
	q.state.SetField(logField, cacheMiss)
	q.personal = q.state.Personal()
	q.asked = clock.Now()
	q.invalidated = new(atomic.Bool)
	if q.flight != nil {
		q.invalidated = &q.flight.invalidated
	}
	q.cache.store.pending.add(q.key.slot, q.invalidated)
	defer q.cache.store.pending.remove(q.key.slot, q.invalidated)
	q.validating = q.old != nil && q.old.hasValidator()
	if q.validating {
		q.addValidators(r.Header)
	}
	ctx, cancel := context.WithCancel(context.WithValue(context.WithoutCancel(r.Context()), within{q.cache}, true))
	q.cancel = cancel
	defer cancel()
	defer context.AfterFunc(r.Context(), q.left)()
	defer func() {
		q.flight.release() // unless it has completed
		if q.body != nil {
			q.body.end()
			<-q.body.sent
			maps.Copy(w.Header(), q.header.trailers())
		}
	}()
	out := r.WithContext(ctx)
	if r.ContentLength < 0 && r.Body != nil {
		q.content = &probe{ReadCloser: r.Body}
		out.Body = q.content
	}
	err := next.ServeHTTP(q, out)
	clear(r.Header)
	maps.Copy(r.Header, q.sent)
	return q.finish(err)
}

// addValidators adds the validators of the stale entry to the request.
func (q *fetch) addValidators(h http.Header) {
	for _, name := range validators {
		delete(h, name)
	}
	if tag := q.old.header["Etag"]; tag != nil {
		h["If-None-Match"] = tag[:1:1]
	}
	if date := q.old.header["Last-Modified"]; date != nil {
		h["If-Modified-Since"] = date[:1:1]
	}
}

// left is called when the client is gone. It cancels the upstream request, unless the response is being stored or other
// requests wait for it.
func (q *fetch) left() {
	if !q.needed.Load() && (q.flight == nil || q.flight.waiting.Load() == 0) {
		q.cancel()
	}
}

// Header implements [http.ResponseWriter].
func (q *fetch) Header() http.Header {
	if q.status != 0 && q.disposition == passThrough {
		return q.ResponseWriter.Header() // for trailers
	}
	return q.header.Header
}

// WriteHeader implements [http.ResponseWriter]. It decides what becomes of the response.
func (q *fetch) WriteHeader(status int) {
	if q.status != 0 {
		return
	}
	if status < 200 && status != http.StatusSwitchingProtocols {
		q.inform(status)
		return
	}
	q.status = status
	now := clock.Now()
	if (q.validating && status == http.StatusNotModified) || q.staleIfError(status, now) {
		q.disposition = useStored
		return
	}
	how := "dgate; fwd=" + q.why
	q.entry = q.newEntry(now)
	q.supersede(status)
	if q.entry != nil {
		q.disposition = storing
		q.needed.Store(true)
		how += "; stored"
	}
	if q.entry == nil || !q.entry.isFresh(now) { // the others need not wait for the body
		if q.flight != nil && q.entry == nil && status < 500 {
			q.cache.store.markUncacheable(q.key, now)
		}
		q.flight.release()
	}
	q.pass()
	header := q.ResponseWriter.Header()
	header["Cache-Status"] = append(header["Cache-Status"], how)
	q.ResponseWriter.WriteHeader(status)
	if q.disposition == storing {
		q.body = newRelay(q.ResponseWriter)
	} else if q.r.Context().Err() != nil {
		q.cancel() // it went on for others only
	}
}

// inform forwards an interim (1xx) response.
func (q *fetch) inform(status int) {
	header := q.ResponseWriter.Header()
	before := maps.Clone(header)
	q.pass()
	q.ResponseWriter.WriteHeader(status)
	clear(header)
	maps.Copy(header, before)
}

// pass gives the headers to the client.
func (q *fetch) pass() {
	header := q.ResponseWriter.Header()
	clear(header)
	maps.Copy(header, q.header.Clone())
}

func (q *fetch) begin() {
	if q.status == 0 {
		q.WriteHeader(http.StatusOK)
	}
}

// Write implements [http.ResponseWriter].
func (q *fetch) Write(p []byte) (int, error) {
	q.begin()
	if q.disposition == storing && policy.Size(len(q.body.data)+len(p)) > q.cache.MaxBody {
		q.stopStoring()
	}
	switch q.disposition {
	case storing:
		q.body.write(p)
	case passThrough:
		return q.ResponseWriter.Write(p)
	}
	return len(p), nil
}

// stopStoring stops storing a body that has become too large. The client still gets all of it.
func (q *fetch) stopStoring() {
	q.cache.store.markUncacheable(q.key, clock.Now())
	q.entry = nil
	q.supersede(q.status)
	q.flight.release()
	q.needed.Store(false)
	q.body.end()
	<-q.body.sent
	q.body = nil
	q.disposition = passThrough
	if q.r.Context().Err() != nil {
		q.cancel()
	}
}

// ReadFrom implements [io.ReaderFrom].
func (q *fetch) ReadFrom(r io.Reader) (int64, error) {
	q.begin()
	if q.disposition == passThrough {
		return q.ResponseWriterWrapper.ReadFrom(r)
	}
	return io.Copy(struct{ io.Writer }{q}, r)
}

// FlushError is what [http.ResponseController] calls.
func (q *fetch) FlushError() error {
	q.begin()
	switch q.disposition {
	case storing:
		q.body.flush()
	case passThrough:
		return http.NewResponseController(q.ResponseWriter).Flush()
	}
	return nil
}

// finish ends the response. err is that of the handlers that follow.
func (q *fetch) finish(err error) error {
	now := clock.Now()
	switch {
	case q.status == 0:
		if err != nil && q.staleIfError(request.StatusOf(err), now) {
			return q.stale(now, request.StatusOf(err))
		}
		if err != nil && q.r.Context().Err() == nil {
			q.supersede(request.StatusOf(err))
		}
		q.pass()
	case q.disposition == useStored && q.status != http.StatusNotModified:
		return q.stale(now, q.status)
	case q.disposition == useStored:
		response, e := q.cache.renewed(q.old, q.sent, q.header.edits().header, q.asked, now)
		if e == nil {
			q.discardOld()
		} else if !q.guarded() && q.mayStore(e) {
			e.fetchTime = q.old.fetchTime // a 304 is quicker than a miss
			q.complete(e, now)
		}
		q.flight.release() // the others need not wait for this client
		return response.serve(q.ResponseWriter, q.r, now, "dgate; fwd=stale; fwd-status=304")
	case q.disposition == storing && err == nil && q.header.trailers() == nil:
		if length := q.header.Get("Content-Length"); length == "" || length == strconv.Itoa(len(q.body.data)) {
			q.entry.body = bytes.Clone(q.body.data) // without the spare capacity of the buffer
			q.complete(q.entry, now)
		}
	}
	return err
}

// complete stores an entry and hands it to the waiting requests.
func (q *fetch) complete(e *entry, now time.Time) {
	k := q.key
	if common, ok := q.cache.commonKey(k); ok && e.suitsAllUsers() {
		k = common
		if q.old != nil {
			q.discardOld() // it is under the user's own key, where put does not replace it
		}
	}
	q.cache.store.put(k, e, q.old, q.invalidated, now)
	if e.isFresh(now) {
		q.flight.complete(e, cacheHit)
	}
}

// stale serves the stale entry after an upstream failure.
func (q *fetch) stale(now time.Time, status int) error {
	q.flight.complete(q.old, cacheStale)
	q.state.SetField(logField, cacheStale)
	return q.old.serve(q.ResponseWriter, q.r, now, "dgate; fwd=stale; fwd-status="+strconv.Itoa(status))
}

var _ io.ReaderFrom = (*fetch)(nil)
