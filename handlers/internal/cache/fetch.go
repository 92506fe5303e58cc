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
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// fetch is a request that the cache forwards. Its response streams to the client, and is stored if allowed.
type fetch struct {
	caddyhttp.ResponseWriterWrapper // wraps the client's writer

	cache      *Cache
	key        cacheKey
	subject    string  // the user's subject before the request was forwarded
	staleEntry *entry  // the stale entry that this request refreshes, or nil
	flight     *flight // the identical requests that wait for this response; nil if none can
	state      *request.State
	fwdReason  string // the fwd parameter of Cache-Status, such as "uri-miss"

	credentialsHash uint64 // of the request's cookies and credentials, or 0 if it has none
	endsWithClient  bool   // even if the response is being stored

	r                      *http.Request      // the client's request
	requestHeader          http.Header        // the headers of r, before later steps edit them
	requestTime            time.Time          // when the request was forwarded
	invalidated            atomic.Bool        // whether the URL has been invalidated since then
	uncacheableCountBefore uint32             // how often the request had been marked uncacheable before forwarding
	cancel                 context.CancelFunc // cancels the forwarded request
	outlivesClient         atomic.Bool        // the response is being stored, so it continues if the client leaves

	validating  bool       // whether the request was given the validators of the stale entry
	requestBody *bodyProbe // the request body, if its length is unknown

	header      draftHeader // the response header, held back until its disposition is decided
	status      int         // 0 until the disposition is decided
	disposition disposition
	entry       *entry // the entry being built, while the disposition is storing
	body        *relay // collects its body and sends it to the client

	// isTaken is set by whichever comes first: this fetch's response, or the entry of another fetch of the flight. That
	// one goes to the client.
	isTaken  atomic.Bool
	withheld withheldBody // while the disposition is withholding

	forwardedCtx context.Context // ends with the fetch, which may outlive its client
	claim        *memory.Claim   // for the collected body; nil while that is small
}

// disposition says where a response goes.
type disposition int

const (
	passThrough disposition = iota // to the client alone
	storing                        // to the client and into the cache
	useStored                      // the client gets what was stored before
	withholding                    // to the client only if no other fetch of the flight brings an entry
)

// run forwards the request with f as its response writer, and responds to the client. If there is a stale entry with a
// validator (ETag or Last-Modified), it asks the upstream whether that entry is still current.
func (f *fetch) run(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	f.ResponseWriter = w
	f.r = r
	f.requestHeader = r.Header.Clone()
	f.header = newDraftHeader(w.Header())
	f.state.SetField(logField, cacheMiss)
	f.uncacheableCountBefore = f.state.UncacheableCount()
	f.requestTime = clock.Now()

	// Register the fetch, so that an invalidation in the meantime keeps its response from being stored.
	f.cache.store.pendingFetches.add(f.key.slot, &f.invalidated)
	defer f.cache.store.pendingFetches.remove(f.key.slot, &f.invalidated)

	f.validating = f.staleEntry != nil && f.staleEntry.hasValidator()
	if f.validating {
		f.addValidators(r.Header)
	}

	// The forwarded request may outlive the client, so only onClientGone decides whether to cancel it. insideFetchKey
	// keeps the request from waiting for itself if it reaches this cache again.
	detached := context.WithValue(context.WithoutCancel(r.Context()), insideFetchKey{f.cache}, true)
	ctx, cancel := context.WithCancel(detached)
	f.forwardedCtx = ctx
	f.cancel = cancel
	defer cancel()
	f.flight.add(f)
	defer context.AfterFunc(r.Context(), f.onClientGone)()
	defer f.endResponse() // also after a panic

	out := r.WithContext(ctx)
	// If the length of the body is unknown, find out whether it has content, on which the response may depend.
	if r.ContentLength < 0 && r.Body != nil {
		f.requestBody = &bodyProbe{ReadCloser: r.Body}
		out.Body = f.requestBody
	}

	verdictBefore := verdictOf(f.state)
	err := f.forward(next, out)

	// Undo the validators, and what later steps have done to the request header.
	clear(r.Header)
	maps.Copy(r.Header, f.requestHeader)

	if f.status == 0 {
		f.withholdIfNeeded(statusOfUnwritten(err))
	}
	if f.disposition == withholding {
		return f.finishWithheld(err, verdictBefore)
	}
	return f.finish(err)
}

// endResponse takes the fetch out of its flight. If a body is being collected, it waits until the client has been sent
// all of it, and passes on the trailers.
func (f *fetch) endResponse() {
	f.flight.remove(f)
	if f.body != nil {
		f.body.end()
		<-f.body.done
		maps.Copy(f.ResponseWriter.Header(), f.header.trailers())
	}
}

// addValidators adds the validators of the stale entry to the request.
func (f *fetch) addValidators(h http.Header) {
	for _, name := range validatorHeaders {
		delete(h, name)
	}

	// The full slice expressions keep an append from writing into the entry, which other requests share.
	if tag := f.staleEntry.header["Etag"]; tag != nil {
		h["If-None-Match"] = tag[:1:1]
	}
	if date := f.staleEntry.header["Last-Modified"]; date != nil {
		h["If-Modified-Since"] = date[:1:1]
	}
}

// Header implements [http.ResponseWriter].
func (f *fetch) Header() http.Header {
	if f.status != 0 && f.disposition == passThrough {
		return f.ResponseWriter.Header() // for trailers
	}
	return f.header.Header
}

// WriteHeader implements [http.ResponseWriter]. It decides whether the response is withheld, replaced by the stale
// entry, stored while it is sent, or only passed on.
func (f *fetch) WriteHeader(status int) {
	if f.status != 0 {
		return
	}
	if status < 200 && status != http.StatusSwitchingProtocols {
		f.writeInterim(status)
		return
	}

	f.status = status
	f.withholdIfNeeded(status)
	if f.disposition == withholding {
		return
	}

	now := clock.Now()
	if (f.validating && status == http.StatusNotModified) || f.mayServeStale(status, now) {
		f.disposition = useStored
		return
	}

	f.entry = f.newEntryIfStorable(now)
	f.removeSuperseded(status) // drops stored entries that this response shows to be outdated

	if f.entry != nil {
		f.disposition = storing
		f.outlivesClient.Store(!f.endsWithClient)
		if f.isPersonal(f.entry) {
			f.announcePersonal(now)
		}
	} else if f.flight != nil && status < http.StatusInternalServerError {
		// The response is uncacheable, so for a while, requests for this key should not wait for each other.
		f.cache.store.pauseCollapsing(f.key, now)
	}

	if f.entry != nil && f.entry.isFresh(now) {
		f.flight.noteProgress(f)
	} else {
		f.endWithoutEntry(status) // the waiting requests need not wait for the body
	}
	f.sendHeader()

	if f.disposition == storing {
		f.body = newRelay(f.ResponseWriter)
	} else if f.r.Context().Err() != nil {
		f.cancel() // the request was kept running only for the waiting requests
	}
}

// endWithoutEntry tells the flight that a response with this status brings no entry. After a failure, another fetch may
// still bring one. Any other response shows that there is nothing to share.
func (f *fetch) endWithoutEntry(status int) {
	if isFailure(status) {
		f.flight.remove(f)
	} else {
		f.flight.releaseWaiters(f)
	}
}

// sendHeader sends the status and the header of the response to the client.
func (f *fetch) sendHeader() {
	cacheStatus := "dgate; fwd=" + f.fwdReason
	if f.disposition == storing {
		cacheStatus += "; stored"
	}

	f.copyHeaderToClient()
	header := f.ResponseWriter.Header()
	header["Cache-Status"] = append(header["Cache-Status"], cacheStatus)
	f.ResponseWriter.WriteHeader(f.status)
}

// writeInterim forwards an interim (1xx) response, and then restores the client's response header.
func (f *fetch) writeInterim(status int) {
	header := f.ResponseWriter.Header()
	before := maps.Clone(header)
	f.copyHeaderToClient()
	f.ResponseWriter.WriteHeader(status)
	clear(header)
	maps.Copy(header, before)
}

// copyHeaderToClient replaces the client's response header with a copy of the draft.
func (f *fetch) copyHeaderToClient() {
	header := f.ResponseWriter.Header()
	clear(header)
	maps.Copy(header, f.header.Clone())
}

// ensureHeader writes the status 200 if no final status has been written.
func (f *fetch) ensureHeader() {
	if f.status == 0 {
		f.WriteHeader(http.StatusOK)
	}
}

// Write implements [http.ResponseWriter].
func (f *fetch) Write(p []byte) (int, error) {
	f.ensureHeader()
	if f.disposition == storing && !f.makeRoom(len(p)) {
		f.stopStoring()
	}

	switch f.disposition {
	case storing:
		f.flight.noteProgress(f)
		f.body.write(p)
	case withholding:
		return f.withheld.write(p)
	case passThrough:
		return f.ResponseWriter.Write(p)
	}
	return len(p), nil
}

// makeRoom reports whether n more bytes of the body fit into an entry, and into the node's memory.
func (f *fetch) makeRoom(n int) bool {
	size := len(f.body.data) + n
	switch {
	case policy.Size(size) > f.cache.MaxBody:
		// The response is uncacheable, so for a while, requests for this key should not wait for each other.
		f.cache.store.pauseCollapsing(f.key, clock.Now())
		return false
	case size <= memory.SmallBody:
		return true
	case f.claim == nil:
		f.claim = f.state.NewClaim(f.forwardedCtx, "cache")
		return f.claim.TryGrow(size)
	}
	return f.claim.TryGrow(n)
}

// stopStoring stops storing a body for which there is no room. The client still gets all of it.
func (f *fetch) stopStoring() {
	f.entry = nil
	f.removeSuperseded(f.status)
	f.flight.releaseWaiters(f)
	f.outlivesClient.Store(false)

	f.body.end()
	<-f.body.done
	f.body = nil
	if f.claim != nil {
		f.claim.Release()
	}

	f.disposition = passThrough
	if f.r.Context().Err() != nil {
		f.cancel()
	}
}

// ReadFrom implements [io.ReaderFrom].
func (f *fetch) ReadFrom(r io.Reader) (int64, error) {
	f.ensureHeader()
	if f.disposition == passThrough {
		return f.ResponseWriterWrapper.ReadFrom(r)
	}
	return io.Copy(struct{ io.Writer }{f}, r) // hides ReadFrom, which io.Copy would call again
}

// FlushError is what [http.ResponseController] calls.
func (f *fetch) FlushError() error {
	f.ensureHeader()
	switch f.disposition {
	case storing:
		f.body.flush()
	case passThrough:
		return http.NewResponseController(f.ResponseWriter).Flush()
	}
	return nil
}

// finish stores the response or serves the stored one, after the later handlers have returned err. A new response is
// stored only if its body is complete and it has no trailers. finish returns err, unless it serves the stored response
// instead.
func (f *fetch) finish(err error) error {
	now := clock.Now()
	switch {
	case f.status == 0: // the handlers have written nothing
		if err != nil && f.mayServeStale(request.StatusOf(err), now) {
			return f.serveStale(now, request.StatusOf(err))
		}
		if err != nil && f.r.Context().Err() == nil {
			f.removeSuperseded(request.StatusOf(err))
		}
		f.endWithoutEntry(statusOfUnwritten(err))
		f.copyHeaderToClient()

	case f.disposition == useStored && f.status != http.StatusNotModified: // the upstream has failed
		return f.serveStale(now, f.status)

	case f.disposition == useStored: // the upstream has confirmed the stale entry
		return f.serveRevalidated(now)

	case f.disposition == storing && f.header.trailers() != nil:
		f.flight.releaseWaiters(f)

	case f.disposition == storing && err == nil:
		// The body is complete unless it is shorter or longer than announced.
		if length := f.header.Get("Content-Length"); length == "" || length == strconv.Itoa(len(f.body.data)) {
			f.entry.body = bytes.Clone(f.body.data) // without the spare capacity of the buffer
			f.storeAndShare(f.entry, now)
		}
	}
	return err
}

// serveRevalidated serves the stale entry after a 304 from the upstream, and renews or discards it in the store.
func (f *fetch) serveRevalidated(now time.Time) error {
	// response is for this client. refreshed is the entry for other clients, or nil if the headers of the 304
	// forbid storing it.
	response, refreshed := f.cache.freshenFrom304(
		f.staleEntry, f.requestHeader, f.header.editsSinceCache().header, f.requestTime, now,
	)
	if refreshed == nil {
		f.discardStale()
	} else if !f.isClientSpecific() && f.isSafeForKeyUsers(refreshed) { // other clients with this key may get it
		refreshed.timeToHeader = f.staleEntry.timeToHeader // keep the latency of a full response; a 304 is quicker
		if f.isPersonal(refreshed) {
			f.announcePersonal(now)
		}
		f.storeAndShare(refreshed, now)
	}

	f.flight.releaseWaiters(f) // the others need not wait for this client
	return response.serve(f.ResponseWriter, f.r, now, "dgate; fwd=stale; fwd-status=304")
}

// storeAndShare stores an entry and hands it to the waiting requests.
func (f *fetch) storeAndShare(e *entry, now time.Time) {
	e.fetchedAnonymously = f.credentialsHash == 0
	k := f.key.withCredentials(0)
	personal := f.isPersonal(e)
	if personal {
		k = f.key.withCredentials(f.credentialsHash)
	} else if common, ok := f.cache.allUsersKey(k); ok && e.suitsAllUsers() {
		k = common // with share_public, all authenticated users have this key in common
	}

	// A stale entry under a narrower key is not replaced by put. One under a wider key still serves other clients.
	if f.staleEntry != nil && k != f.key && !personal {
		f.discardStale()
	}

	f.cache.store.noteGrowth(f.state)
	f.cache.store.put(k, e, f.staleEntry, &f.invalidated, now)
	if e.isFresh(now) {
		f.flight.complete(f, e, cacheHit)
	} else {
		f.flight.releaseWaiters(f)
	}
}

// serveStale serves the stale entry after an upstream failure.
func (f *fetch) serveStale(now time.Time, status int) error {
	f.flight.complete(f, f.staleEntry, cacheStale)
	f.state.SetField(logField, cacheStale)
	return f.staleEntry.serve(f.ResponseWriter, f.r, now, "dgate; fwd=stale; fwd-status="+strconv.Itoa(status))
}

var _ io.ReaderFrom = (*fetch)(nil)
