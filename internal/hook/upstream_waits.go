package hook

import (
	"cmp"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// serviceName returns the name of the service that the request goes to, or "" if it has none.
func (s *Scope) serviceName() string {
	if s.info.Service == nil {
		return s.info.State.Decisions().Service
	}
	return cmp.Or(s.info.State.Decisions().Service, s.info.Service.Name)
}

// NoteWaitForUpstream records that vm is kept for responseModifier until the upstream responds. vm may be nil.
func (s *Scope) NoteWaitForUpstream(vm *js.VM) {
	if name := s.serviceName(); vm != nil && name != "" {
		js.WaitsOf(vm).Begin(js.Dependency{Name: "service " + name, Setting: "its requestTimeout"})
	}
}

// noteWaitForBody records that responseModifier waits for the upstream's body, until end is called.
func (f *frame) noteWaitForBody() (end func()) {
	name := f.scope.serviceName()
	if name == "" {
		return func() {}
	}

	body := js.Dependency{Name: "service " + name, Setting: "its proxy.transport.read_timeout"}
	waits := js.WaitsOf(f.vm)
	waits.Begin(body)
	return func() { waits.End(body) }
}
