package hook

import (
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// ResponseModifier runs the responseModifier hook on a whole response.
func (s *Scope) ResponseModifier(vm *js.VM, resp *http.Response) error {
	return s.StartResponseModifier(vm, resp, BodyTypes{}, nil).Finish()
}
