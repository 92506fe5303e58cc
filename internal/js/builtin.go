package js

import (
	"strconv"
	"time"

	"github.com/dop251/goja"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/js/builtin"
	"github.com/dgate-io/caddy-dgate/internal/js/inspect"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/js/regex"
)

// RangeError is an error that Throw turns into a JavaScript RangeError.
type RangeError = builtin.RangeError

// installBuiltins sets up the VM's realm. originals is goja's own global object.
func (vm *VM) installBuiltins(originals *goja.Object) error {
	return vm.realm.Install(builtin.Config{
		Host:        builtinHost{vm},
		Runtime:     vm.rt,
		Originals:   originals,
		Script:      vm.prog.Script,
		Regexes:     vm.prog.regexes,
		UTC:         vm.prog.isWorker,
		HeapLimit:   vm.limits.Heap,
		StackLimit:  vm.limits.Stack,
		Interrupted: &vm.interrupted,
	})
}

// exportOfBuiltin returns the export that creates a global of package builtin in a VM's realm.
func exportOfBuiltin(global builtin.Global) Export {
	return Export{global.Name, func(vm *VM) goja.Value { return global.New(&vm.realm) }}
}

// builtinHost implements [builtin.Host] with a VM's limits and log.
type builtinHost struct{ *VM }

func (h builtinHost) StopIfInterrupted()        { h.stopIfInterrupted() }
func (h builtinHost) BeforeAllocating(size int) { h.beforeAllocating(size) }
func (h builtinHost) ArrayLimit() int64         { return h.watchdogSlot.arrayLimit() }
func (h builtinHost) CPUUsed() time.Duration    { return h.watchdogSlot.cpuUsed() }
func (h builtinHost) HasLoaded() bool           { return h.hooks != nil }
func (h builtinHost) IsGlobal(name string) bool { return h.isGlobal(name) }
func (h builtinHost) JSONCodec() *jsjson.Codec  { return h.codec() }
func (h builtinHost) Warn(message string)       { WarnOnce(h.VM, message) }

// StopForHeapLimit stops the script as the watchdog does when the heap has grown too much.
func (h builtinHost) StopForHeapLimit() {
	h.watchdogSlot.interrupt(Heap)
	h.stopIfInterrupted()
}

// StopForMatchLimit stops the script because a match exceeded the named limit.
func (h builtinHost) StopForMatchLimit(limit string) {
	if h.watchdogSlot.interrupt(CPU) {
		h.exceededMatchLimit = limit
	}
	h.stopIfInterrupted()
}

// CheckNodeMemory reads the node's memory only if the watchdog has seen it half full, because it is called often.
func (h builtinHost) CheckNodeMemory() {
	if h.watchdogSlot.watchdog.isHalfFull.Load() {
		h.stopUnlessNodeHasMemory(0)
	}
}

// WarnAboutPattern logs the warning, if any, for a pattern that was built at run time. It logs at most once per
// program. The pattern may contain a secret, so the log shows its position instead of its text.
func (h builtinHost) WarnAboutPattern(pattern regex.OriginalPattern) {
	if h.prog.patternWarned.Load() || h.prog.inTrialRun {
		return
	}
	if warning := regex.Warning(pattern); warning != "" && !h.prog.patternWarned.Swap(true) {
		located := &Error{Message: warning}
		h.setErrorPosition(located, h.rt.CaptureCallStack(maxFrames, nil))
		h.Logger().Warn(located.Error())
	}
}

// WarnOfUnknownLocale logs that Intl has no data for a locale. It does so only once for each program.
func (h builtinHost) WarnOfUnknownLocale(locale goja.Value) {
	h.prog.unknownLocaleWarning.Do(func() {
		quoted := strconv.Quote(inspect.Truncate(locale.String(), builtin.MaxQuoted))
		h.Logger().Warn(
			"Intl has no data for the locale "+quoted+"; falling back to English",
			zap.String("module", h.prog.entryName),
		)
	})
}
