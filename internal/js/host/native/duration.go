package native

import (
	"math"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/duration"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// Duration reads a time: a number of seconds or the text of a duration.
func Duration(vm *js.VM, what string, v goja.Value) time.Duration {
	switch {
	case goja.IsNumber(v):
		seconds := v.ToFloat()
		if math.IsNaN(seconds) {
			vm.ThrowType("%s() requires a number of seconds or a duration like \"200ms\", got NaN", what)
		}
		return time.Duration(min(max(seconds, 0), math.MaxInt32) * float64(time.Second))
	case goja.IsString(v):
		d, err := duration.Parse(v.String())
		if err != nil {
			vm.ThrowType("%s(): %q is not a duration, expected one like \"200ms\" or a number of seconds", what, v.String())
		}
		return d
	}
	vm.ThrowType("%s() requires a number or string as a first argument, got %s", what, TypeName(v))
	return 0
}
