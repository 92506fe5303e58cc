package hook

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/abort"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
)

// responseWatch keeps a Worker's call open while a body that it has passed on unchanged is sent, so that the listeners
// of request.signal can run if the client leaves. The body itself bypasses the VM and its limits.
//
// Otherwise, the call behaves as if it had ended. Once its ctx.waitUntil work is done, its timers do not run. From then
// on, or from when that work would have timed out, the call is parked: the watch stops if a request needs its place.
// The response then continues unwatched.
type responseWatch struct {
	// These belong to the VM's goroutine.
	bg      *backgroundWork
	renewal *time.Timer // nil once the watch has stopped
	began   time.Time
	unpark  func() // nil unless the call is parked

	// These belong to the request's goroutine.
	runOnEventLoop func(func())
	client         io.Writer
	writeFailed    bool
}

// watchResponse arranges for request.signal to be aborted if the client leaves during answer, whose body needs no
// VM. It does nothing unless the script listens to that signal.
func (f *frame) watchResponse(answer *fetch.Answer) {
	bg := f.background
	if bg == nil || answer.Body == nil || answer.IsInMemory() {
		return
	}
	hasListeners := func(signal *goja.Object) bool { return abort.HasListeners(f.vm, signal) }
	if !slices.ContainsFunc(bg.signals, hasListeners) {
		return
	}

	w := &responseWatch{bg: bg, began: time.Now(), runOnEventLoop: js.Subscribe(f.vm)}
	w.renewTimeout()

	bg.responseWatch = w
	f.scope.responseWatch = w
}

// renewTimeout keeps the call from timing out until the response has ended, however long the body is silent.
func (w *responseWatch) renewTimeout() {
	vm := w.bg.f.vm
	const yielded = true
	vm.RestartTimeLimits(yielded)

	if time.Since(w.began) >= vm.Limits().Timeout { // only the watch keeps the call open
		w.park()
	}

	runOnEventLoop := js.Subscribe(vm)
	w.renewal = time.AfterFunc(vm.Limits().Timeout/4, func() {
		runOnEventLoop(func() {
			if w.isActive() {
				w.renewTimeout()
			}
		})
	})
}

// isActive reports whether the call still waits for the end of the response. w may be nil.
func (w *responseWatch) isActive() bool { return w != nil && w.renewal != nil }

// stop lets the call finish. Its ctx.waitUntil work goes on, within the timeout. w may be nil.
func (w *responseWatch) stop() {
	if w.isActive() {
		w.renewal.Stop()
		w.renewal = nil
		w.endParking()
	}
}

func (w *responseWatch) park() {
	if w.unpark == nil {
		w.unpark = js.Park(w.bg.f.vm, w.stop)
	}
}

func (w *responseWatch) endParking() {
	if w.unpark != nil {
		w.unpark()
		w.unpark = nil
	}
}

// wait waits until the watch has stopped, or until the script has passed another promise to ctx.waitUntil.
func (w *responseWatch) wait() error {
	w.park()
	defer w.endParking()

	promises := len(w.bg.promises)
	err := w.bg.run.WaitWithoutTimers(func() bool { return !w.isActive() || len(w.bg.promises) > promises })
	if err != nil {
		w.stop()
	}
	return err
}

// Write implements [io.Writer]. A failed write can show that the client has left before the request's context does.
func (w *responseWatch) Write(data []byte) (int, error) {
	n, err := w.client.Write(data)
	w.writeFailed = err != nil && !errors.Is(err, http.ErrContentLength)
	return n, err
}

// end stops the watch when the response has ended. If the client has left, the listeners run, unless the call is over.
func (w *responseWatch) end(clientLeft bool) {
	w.runOnEventLoop(func() {
		w.stop()
		if clientLeft {
			w.bg.abortSignals()
		}
	})
}

// sendWatchedAnswer is sendAnswer for a response that the Worker's call waits for.
func (s *Scope) sendWatchedAnswer(answer *fetch.Answer) error {
	w := s.responseWatch
	clientLeft := false
	defer func() { w.end(clientLeft) }() // even a panic must free the VM

	err := s.sendAnswer(answer)
	clientLeft = err != nil && (w.writeFailed || s.r.Context().Err() != nil)
	return err
}
