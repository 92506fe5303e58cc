// Package effects records whether a request may have been executed. The policy idempotency puts a [Log] into the
// request's context, and the proxy, fetch and the writes of documents report to it.
package effects

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
)

// Log is the record of one request. Its methods may be called concurrently, and on nil.
//
// If the request is proxied, what its hooks have done before that does not count, because they have only prepared it,
// as by fetching a token. Otherwise a module or a step has served it, and all that they have done counts.
type Log struct {
	isProxied               atomic.Bool
	beforeProxy, sinceProxy atomic.Int32 // the operations that may have had an effect
	hasLostResponse         atomic.Bool
}

type logKey struct{}

// inUse spares a process that has never had a Log the search for one.
var inUse atomic.Bool //nolint:gochecknoglobals // it changes no result

// WithLog returns a context with a new Log.
func WithLog(ctx context.Context) (context.Context, *Log) {
	if !inUse.Load() {
		inUse.Store(true)
	}
	log := new(Log)
	return context.WithValue(ctx, logKey{}, log), log
}

// Of returns the Log of a context, or nil.
func Of(ctx context.Context) *Log {
	if !inUse.Load() {
		return nil
	}
	log, _ := ctx.Value(logKey{}).(*Log)
	return log
}

// IsRefusal reports whether a response says that its request has not been executed. retryOn is that of the service that
// has sent it, if any.
func IsRefusal(res *http.Response, retryOn []int) bool {
	switch res.StatusCode {
	case http.StatusTemporaryRedirect, http.StatusPermanentRedirect, http.StatusUnauthorized,
		http.StatusTooManyRequests:
		return true
	case http.StatusServiceUnavailable:
		// The timeouts of Express, Fastify and net/http send a bare 503 while the handler goes on.
		return res.Header.Get("Retry-After") != "" || slices.Contains(retryOn, res.StatusCode)
	}
	return false
}

// Operation is something that may have an effect.
type Operation struct{ count *atomic.Int32 }

// Begin records an operation.
func (l *Log) Begin() Operation {
	if l == nil {
		return Operation{}
	}

	count := &l.beforeProxy
	if l.isProxied.Load() {
		count = &l.sinceProxy
	}
	count.Add(1)
	return Operation{count}
}

// HadNoEffect takes the operation out of its Log. It must not be called twice.
func (o Operation) HadNoEffect() {
	if o.count != nil {
		o.count.Add(-1)
	}
}

// NoteProxied records that the request has got to the proxy, whether or not an upstream is available.
func (l *Log) NoteProxied() {
	if l != nil {
		l.isProxied.Store(true)
	}
}

// NoteLostResponse records an attempt that an upstream may have got, and to which it has not responded.
func (l *Log) NoteLostResponse() {
	if l != nil {
		l.Begin()
		l.hasLostResponse.Store(true)
	}
}

// IsProxied reports whether [Log.NoteProxied] has been called.
func (l *Log) IsProxied() bool { return l != nil && l.isProxied.Load() }

// HasLostResponse reports whether [Log.NoteLostResponse] has been called.
func (l *Log) HasLostResponse() bool { return l != nil && l.hasLostResponse.Load() }

// MayBeExecuted reports whether the request may have had an effect.
func (l *Log) MayBeExecuted() bool {
	switch {
	case l == nil:
		return false
	case l.isProxied.Load():
		return l.sinceProxy.Load() > 0
	}
	return l.beforeProxy.Load() > 0
}
