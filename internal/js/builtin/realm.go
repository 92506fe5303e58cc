package builtin

import (
	"sync/atomic"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/compiler"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
	"github.com/dgate-io/caddy-dgate/internal/js/regex"
)

// Host is the VM to which a [Realm] belongs. Its methods throw and stop the script by panicking, as native functions
// do.
type Host interface {
	// Throw throws a Go error, and ThrowType a TypeError.
	Throw(err error)
	ThrowType(format string, args ...any)

	// StopIfInterrupted stops the script if it has been interrupted.
	StopIfInterrupted()
	// StopForHeapLimit stops the script because it has exceeded the heap limit.
	StopForHeapLimit()
	// StopForMatchLimit stops the script because a regular expression match has exceeded the named limit.
	StopForMatchLimit(limit string)
	// BeforeAllocating stops the script if size more bytes would endanger the node.
	BeforeAllocating(size int)
	// CheckNodeMemory stops the script if the node is about to run out of memory.
	CheckNodeMemory()
	// ArrayLimit returns how many elements one call of a built-in may process. It is at least [MaxArrayLength].
	ArrayLimit() int64
	// CPUUsed returns the CPU time that the script has used since it last waited.
	CPUUsed() time.Duration

	// HasLoaded reports whether the top-level code has ended.
	HasLoaded() bool
	// IsGlobal reports whether name is a global that is created on first use.
	IsGlobal(name string) bool
	// JSONCodec returns the VM's JSON codec.
	JSONCodec() *jsjson.Codec

	// Warn tells the script's author about a likely mistake.
	Warn(message string)
	// WarnAboutPattern logs the warning, if any, for a pattern that was built at run time.
	WarnAboutPattern(pattern regex.OriginalPattern)
	// WarnOfUnknownLocale logs that Intl has no data for a locale.
	WarnOfUnknownLocale(locale goja.Value)
}

// Config is what a [Realm] gets from its VM.
type Config struct {
	Host    Host
	Runtime *goja.Runtime
	// Originals is goja's own global object, which scripts cannot reach.
	Originals *goja.Object

	// Script is the program that the VM will run, and Regexes is the same for all of its VMs.
	Script  *compiler.Script
	Regexes *SharedRegexes
	// UTC makes UTC the local time of Date and Intl, in place of the time zone of the node.
	UTC bool

	// HeapLimit is how many bytes a call may add to the heap, and StackLimit the maximum call depth.
	HeapLimit  uint64
	StackLimit int
	// Interrupted is true once the script must stop. Loops read it for each element, which is cheaper than asking Host.
	Interrupted *atomic.Bool
}

// Realm is the built-in objects of one VM, and the state of their limits. It is ready after [Realm.Install], and must
// not be copied from then on. Like the runtime, it is not safe for concurrent use.
type Realm struct {
	// These come from the Config.
	host        Host
	rt          *goja.Runtime
	originals   *goja.Object
	script      *compiler.Script
	regexes     *SharedRegexes
	isUTC       bool
	heapLimit   uint64
	stackLimit  int
	interrupted *atomic.Bool

	functionSource jsval.Func // the original Function.prototype.toString

	// These record what has been installed so far.
	lazyBuiltins           []*lazyBuiltins           // one per object with limited built-ins
	regexpConstructor      *goja.Object              // nil until regular expressions are used
	translation            *translationState         // nil until a regular expression is translated
	polyfills              map[polyfill]*goja.Object // the methods of each polyfill that has run
	interruptibleIterators map[*goja.Object]bool     // the prototypes that makeIteratorInterruptible has seen
	typedArraysLimited     bool                      // limitTypedArrayMethods has run
	transferLimited        bool                      // LimitArrayBufferTransfer has run

	// These belong to the running call.
	nativeDepth       int            // nesting depth of the built-ins that limitRecursion wraps
	arraysBeingJoined []*goja.Object // for detecting cycles
	heldWeakRefs      []*weakRef     // WeakRefs whose targets must stay alive until the call ends
}

// Install limits the built-ins of a runtime. It must be called before any script runs, and after the runtime's global
// object has been replaced by one that creates the [Globals].
func (r *Realm) Install(c Config) error {
	*r = Realm{
		host:        c.Host,
		rt:          c.Runtime,
		originals:   c.Originals,
		script:      c.Script,
		regexes:     c.Regexes,
		isUTC:       c.UTC,
		heapLimit:   c.HeapLimit,
		stackLimit:  c.StackLimit,
		interrupted: c.Interrupted,
	}
	return r.installLimits()
}
