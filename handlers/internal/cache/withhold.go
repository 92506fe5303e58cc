package cache

import (
	"errors"
	"net/http"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// The client of a fetch may get the entry of another fetch of its flight. Its own response is withheld for that in two
// cases: the entry came first, or the response is a failure while an earlier fetch still runs.
//
// Such a failure is kept in case no entry comes. The request cannot be forwarded again instead, because later handlers
// have left their marks on it, such as a rewritten URL.

// errIncomplete is the error of a withheld response whose body has broken off, or is too large to keep.
var errIncomplete = errors.New("the body of the failed response could not be kept")

// isFailure reports whether a status says nothing about the resource, so that another fetch may do better.
func isFailure(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests ||
		status == statusClientLeft
}

// statusOfUnwritten returns the status of a request whose handlers have written nothing, and returned err.
func statusOfUnwritten(err error) int {
	if err == nil {
		return http.StatusOK
	}
	return request.StatusOf(err)
}

// overtakeWith cancels the fetch, if its client can get e instead. It is called on the goroutine of another fetch.
func (f *fetch) overtakeWith(e *entry) {
	if f.isTaken.Load() || !e.matches(f.requestHeader, f.header.earlier) {
		return
	}

	isFirst := f.isTaken.CompareAndSwap(false, true)
	if isFirst {
		f.cancel()
	}
}

// withholdIfNeeded decides whether a response with this status is withheld. If not, it can no longer be overtaken.
func (f *fetch) withholdIfNeeded(status int) {
	if isFailure(status) && f.flight.awaitsEarlierFetch(f) && !f.mayServeStale(status, clock.Now()) {
		f.disposition = withholding
		return
	}

	wasOvertaken := f.isTaken.Swap(true)
	if wasOvertaken {
		f.disposition = withholding
	}
}

// forward calls next. The reverse proxy panics if it cannot copy a whole body. If that body is withheld, the panic must
// not close the client's connection.
func (f *fetch) forward(next caddyhttp.Handler, r *http.Request) error {
	defer func() {
		if f.disposition != withholding {
			return
		}

		problem := recover()
		if problem == http.ErrAbortHandler { //nolint:errorlint // as net/http compares it
			f.withheld.isIncomplete = true
		} else if problem != nil {
			panic(problem)
		}
	}()
	return next.ServeHTTP(f, r)
}

// finishWithheld waits for the flight, and serves its entry. If there is none for this client, it passes on the
// withheld response, or err. before is the verdict from before the request was forwarded.
func (f *fetch) finishWithheld(err error, before verdict) error {
	f.flight.remove(f)
	f.sleepUntilEnd(f.r, f.flight, f.flight.currentPace().hopeLeft())

	if e, result := f.flight.outcomeFor(f); e != nil && e.matches(f.requestHeader, f.header.earlier) {
		before.restore(f.state)
		return serveEntry(f.state, e, f.ResponseWriter, f.r, clock.Now(), result)
	}

	switch {
	case f.status == 0:
		f.copyHeaderToClient()
		return err
	case err != nil || f.withheld.isIncomplete:
		return caddyhttp.Error(f.status, errIncomplete)
	}

	f.sendHeader()
	_, err = f.ResponseWriter.Write(f.withheld.data)
	return err
}

// withheldBody is the body of a withheld response.
type withheldBody struct {
	data         []byte
	isIncomplete bool
}

func (b *withheldBody) write(p []byte) (int, error) {
	if len(b.data)+len(p) > memory.SmallBody {
		b.isIncomplete = true
		return 0, errIncomplete
	}
	b.data = append(b.data, p...)
	return len(p), nil
}

// verdict is the part of a request's state in which later handlers record a failure. A client that gets another fetch's
// entry has not failed, although its own fetch has, or was canceled.
type verdict struct {
	attempts  upstream.Attempts
	hookError error
	policy    string
	reason    string
}

func verdictOf(s *request.State) verdict {
	return verdict{attempts: s.Attempts, hookError: s.Script.FirstHookError, policy: s.CurrentPolicy, reason: s.Reason}
}

func (v verdict) restore(s *request.State) {
	s.Attempts = v.attempts
	s.Script.FirstHookError = v.hookError
	s.CurrentPolicy = v.policy
	s.Reason = v.reason
}
