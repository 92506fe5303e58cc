// Package performance implements the global performance: a monotonic clock, without marks or measures.
package performance

import (
	"sync"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Global returns the global performance.
func Global() js.Global {
	return js.Global{Name: "performance", New: func(vm *js.VM) goja.Value {
		return vm.NewLazyObject([]js.Export{
			native.Function("now", 0, func(vm *js.VM, _ goja.FunctionCall) goja.Value {
				if vm.Replaying() { // a replayed request has a fixed clock
					return vm.Runtime().ToValue(inMilliseconds(vm.Now().Sub(timeOrigin()).Abs()))
				}
				return vm.Runtime().ToValue(inMilliseconds(time.Since(timeOrigin())))
			}),
			{Name: "timeOrigin", New: func(vm *js.VM) goja.Value {
				return vm.Runtime().ToValue(inMilliseconds(time.Duration(timeOrigin().UnixNano())))
			}},
		})
	}}
}

// timeOrigin returns performance.timeOrigin: the time at which any script in this process first used performance.now or
// performance.timeOrigin.
var timeOrigin = sync.OnceValue(time.Now)

// inMilliseconds converts d to milliseconds, with microsecond precision.
func inMilliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
