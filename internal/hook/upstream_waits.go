package hook

import (
	"cmp"
	"context"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// serviceName returns the name of the service that the request goes to, or "" if it has none.
func (s *Scope) serviceName() string {
	if s.info.Service == nil {
		return s.info.State.Decisions().Service
	}
	return cmp.Or(s.info.State.Decisions().Service, s.info.Service.Name)
}

// IsOwnService implements [fetch.RoutedScope]. A message and background work are not part of the request to the
// service.
func (f *frame) IsOwnService(name string) bool {
	return !f.handlesMessage() && !f.background.onlyBackgroundRemains() && name == f.scope.serviceName()
}

// NoteBilledCall implements [fetch.BilledScope].
func (f *frame) NoteBilledCall(foundNoUpstream *atomic.Bool) {
	if !f.handlesMessage() && !f.background.onlyBackgroundRemains() && !f.scope.info.State.HasBilledCall() {
		f.scope.ensureExtras().billedCallFailed = foundNoUpstream
	}
}

// NoteWaitForUpstream records that vm is kept for responseModifier until the upstream responds. cancel ends the
// request to the upstream if vm has to give way; see [js.Keep].
func (s *Scope) NoteWaitForUpstream(vm *js.VM, cancel context.CancelCauseFunc) {
	js.Keep(vm, cancel)
	if name := s.serviceName(); name != "" {
		service := js.Dependency{Name: "service " + name, Setting: "its requestTimeout"}
		js.WaitsOf(vm).Begin(&js.Wait{Dependency: service})
	}
}

// noteWaitForBody records that responseModifier waits for the upstream's body, until end is called.
func (f *frame) noteWaitForBody() (end func()) {
	body := &js.Wait{IsOwn: true}
	if name := f.scope.serviceName(); name != "" {
		body.Dependency = js.Dependency{Name: "service " + name, Setting: "its proxy.transport.read_timeout"}
	}

	waits := js.WaitsOf(f.vm)
	waits.Begin(body)
	return func() { waits.End(body) }
}
