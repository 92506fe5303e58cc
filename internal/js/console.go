package js

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/dop251/goja"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/internal/js/inspect"
)

const (
	// maxLines is the maximum number of lines that one hook call may write to the console.
	maxLines = 1000
	// maxLoggedBytes is the maximum number of bytes that one hook call may write to the console.
	maxLoggedBytes = 256 << 10
)

var consoleMethods = map[string]func(c *console, args []goja.Value){
	"log":    func(c *console, args []goja.Value) { c.log(zapcore.InfoLevel, args) },
	"info":   func(c *console, args []goja.Value) { c.log(zapcore.InfoLevel, args) },
	"debug":  func(c *console, args []goja.Value) { c.log(zapcore.DebugLevel, args) },
	"warn":   func(c *console, args []goja.Value) { c.log(zapcore.WarnLevel, args) },
	"error":  func(c *console, args []goja.Value) { c.log(zapcore.ErrorLevel, args) },
	"trace":  (*console).trace,
	"dir":    (*console).dir,
	"dirxml": (*console).dir,
	"table":  (*console).dir,
	"assert": (*console).assert,

	"count":      (*console).count,
	"countReset": func(c *console, args []goja.Value) { delete(c.counts, labelOf(args)) },

	"time":    (*console).startTimer,
	"timeLog": (*console).logElapsed,
	"timeEnd": (*console).endTimer,

	"group":          (*console).group,
	"groupCollapsed": (*console).group,
	"groupEnd":       func(c *console, _ []goja.Value) { c.indent = strings.TrimSuffix(c.indent, "  ") },
}

// console is the console state of a VM. It is reset for each call.
type console struct {
	vm          *VM
	call        uint64 // the value of vm.callNumber to which this state belongs
	lines       int
	bytes       int
	indent      string
	counts      map[string]int
	timerStarts map[string]time.Time
}

type consoleKey struct{}

// newConsole creates the global console object. Its methods format their arguments like Node's util.format and write to
// the VM's logger. Output beyond the per-call limits is dropped, so that logging in a loop cannot fill the disk.
func newConsole(vm *VM) goja.Value {
	var methods []Export
	for _, name := range consoleNames {
		methods = append(methods, Export{name, newConsoleMethod(name)})
	}
	return vm.NewLazyObject(methods)
}

// Console returns the methods of console as exports, for use as a host module.
func Console() []Export {
	var methods []Export
	for _, name := range consoleNames {
		methods = append(methods, Export{name, func(vm *VM) goja.Value {
			return vm.rt.Get("console").(*goja.Object).Get(name)
		}})
	}
	return methods
}

var consoleNames = []string{
	"log", "info", "debug", "warn", "error", "trace", "dir", "dirxml", "table", "assert",
	"count", "countReset", "time", "timeLog", "timeEnd", "group", "groupCollapsed", "groupEnd",
}

// newConsoleMethod returns a function that creates the named method of console.
func newConsoleMethod(name string) func(*VM) goja.Value {
	return func(vm *VM) goja.Value {
		return vm.NewFunction(name, 0, func(call goja.FunctionCall) goja.Value {
			c := vm.CachedValue(consoleKey{}, func(vm *VM) any { return &console{vm: vm} }).(*console)
			if c.call != vm.callNumber {
				*c = console{vm: vm, call: vm.callNumber}
			}
			consoleMethods[name](c, call.Arguments)
			return goja.Undefined()
		})
	}
}

func (c *console) log(level zapcore.Level, args []goja.Value) {
	c.write(level, func() string { return c.vm.Format(args) })
}

// write logs the text that the line function returns. The function is called only if the level is enabled. The line
// that exceeds a per-call limit is replaced by a warning, and later ones are dropped.
func (c *console) write(level zapcore.Level, line func() string) {
	if c.lines > maxLines {
		return
	}

	entry := c.vm.log.Check(level, "")
	if entry == nil { // the level is disabled
		return
	}

	entry.Message = line()
	if c.indent != "" {
		entry.Message = c.indent + strings.ReplaceAll(entry.Message, "\n", "\n"+c.indent)
	}

	c.lines++
	c.bytes += len(entry.Message)
	if c.lines > maxLines || c.bytes > maxLoggedBytes {
		c.lines = maxLines + 1 // drops all further output
		warning := fmt.Sprintf(
			"console output is limited to %d lines and %d KiB per call; the rest is dropped",
			maxLines, maxLoggedBytes>>10,
		)
		c.vm.log.Warn(warning, c.vm.consoleFields()...)
		return
	}
	entry.Write(c.vm.consoleFields()...)
}

// consoleFields returns the log fields that identify the running hook, its route and its request.
func (vm *VM) consoleFields() []zap.Field {
	fields := vm.logFields(vm.Scope())
	if vm.run.hook != "" {
		fields = append(fields, zap.String("hook", vm.run.hook))
	}
	return fields
}

// LoggedScope is a scope that identifies itself in the log entries of its call.
type LoggedScope interface {
	// LogFields returns the fields for an entry. ctx is the context of the call.
	LogFields(ctx context.Context) []zap.Field
}

// logFields returns the fields of a scope, which may be nil, and the field that names the route which has borrowed the
// VM. "dgate-cli tail --route" selects entries by it. Top-level code, scheduled runs and the scripts of sites have no
// route.
func (vm *VM) logFields(scope any) (fields []zap.Field) {
	if vm.borrowerLoans != nil && vm.borrowerLoans.route != "" {
		fields = append(fields, zap.String("route", vm.borrowerLoans.route))
	}
	if logged, ok := scope.(LoggedScope); ok {
		fields = append(fields, logged.LogFields(vm.ctx)...)
	}
	return fields
}

// trace logs its arguments and a stack trace.
func (c *console) trace(args []goja.Value) {
	c.write(zapcore.DebugLevel, func() string {
		stack := c.vm.newError("Error", "").Get("stack").String()
		_, stack, _ = strings.Cut(cleanStack(stack), "\n") // drop the message line
		_, stack, _ = strings.Cut(stack, "\n")             // drop the frame of console.trace
		return strings.TrimRight("Trace"+prefixIfAny(": ", c.vm.Format(args))+"\n"+stack, "\n")
	})
}

func (c *console) dir(args []goja.Value) {
	c.write(zapcore.InfoLevel, func() string {
		if len(args) == 0 {
			return "undefined"
		}
		return c.vm.Inspect(args[0])
	})
}

// assert logs its other arguments if the first is missing or falsy.
func (c *console) assert(args []goja.Value) {
	if len(args) == 0 || !args[0].ToBoolean() {
		c.write(zapcore.ErrorLevel, func() string {
			return "Assertion failed" + prefixIfAny(": ", c.vm.Format(args[min(1, len(args)):]))
		})
	}
}

func (c *console) count(args []goja.Value) {
	label := labelOf(args)
	if c.counts == nil {
		c.counts = map[string]int{}
	}
	c.counts[label]++
	c.write(zapcore.InfoLevel, func() string { return fmt.Sprintf("%s: %d", label, c.counts[label]) })
}

func (c *console) startTimer(args []goja.Value) {
	if c.timerStarts == nil {
		c.timerStarts = map[string]time.Time{}
	}
	c.timerStarts[labelOf(args)] = time.Now()
}

func (c *console) endTimer(args []goja.Value) {
	c.logElapsed(args[:min(1, len(args))]) // only the label
	delete(c.timerStarts, labelOf(args))
}

// logElapsed logs the time since console.time was called with the label.
func (c *console) logElapsed(args []goja.Value) {
	label := labelOf(args)
	start, ok := c.timerStarts[label]
	if !ok {
		c.write(zapcore.WarnLevel, func() string {
			return fmt.Sprintf("no console.time timer with the label %q", label)
		})
		return
	}

	d := time.Since(start)
	c.write(zapcore.InfoLevel, func() string {
		return fmt.Sprintf("%s: %.3fms", label, float64(d.Microseconds())/1000) +
			prefixIfAny(" ", c.vm.Format(args[min(1, len(args)):]))
	})
}

// maxIndent is the maximum indentation of console groups.
const maxIndent = 40

func (c *console) group(args []goja.Value) {
	if len(args) > 0 {
		c.log(zapcore.InfoLevel, args)
	}
	if len(c.indent) < maxIndent {
		c.indent += "  "
	}
}

func labelOf(args []goja.Value) string {
	if len(args) == 0 || goja.IsUndefined(args[0]) {
		return "default"
	}
	return inspect.Truncate(args[0].String(), 1000)
}

// prefixIfAny returns separator + text, or "" if text is empty.
func prefixIfAny(separator, text string) string {
	if text == "" {
		return ""
	}
	return separator + text
}
