package builtin

import (
	"math"

	"github.com/dop251/goja"
)

// Global is a global variable that this package limits, corrects or adds.
type Global struct {
	Name string
	// New creates the value. It is called when a script first reads the variable.
	New func(*Realm) goja.Value
}

// Globals returns the globals that take the place of goja's own.
func Globals() []Global {
	globals := []Global{
		{"DataView", newDataView},
		{"Date", newLocalDate},
		{"Iterator", newIterator},
		{"Symbol", newSymbol},
		{"Math", newMath},
		{"BigInt", newBigInt},
		{"Intl", newIntl},
		{"WeakRef", newWeakRef},
		{"FinalizationRegistry", newFinalizationRegistry},
		{"Reflect", newReflect},
		{"RegExp", newRegExp},
		{"Proxy", newProxy},
	}

	for _, name := range [...]string{"encodeURI", "encodeURIComponent", "escape"} {
		globals = append(globals, Global{name, newEncode(name)})
	}
	for _, name := range errorNames {
		globals = append(globals, Global{name, newErrorClass(name)})
	}
	for _, name := range bufferNames {
		globals = append(globals, Global{name, newBuffer(name)})
	}
	return globals
}

// Original returns one of goja's original globals, even if the script has replaced it.
func (r *Realm) Original(name string) *goja.Object {
	obj, _ := r.originals.Get(name).(*goja.Object)
	return obj
}

// newMath returns Math with a log10 that is exact for powers of ten, on which code that counts digits relies.
func newMath(r *Realm) goja.Value {
	obj := r.Original("Math")
	_ = r.defineMethod(obj, "log10", 1, func(call goja.FunctionCall) goja.Value {
		x := call.Argument(0).ToFloat()
		log := math.Log10(x)
		if n := math.Round(log); math.Pow10(int(n)) == x {
			log = n
		}
		return r.rt.ToValue(log)
	})
	return obj
}

// newDataView returns the DataView constructor. It first initializes the BigInt global, because DataView methods can
// return BigInt values.
func newDataView(r *Realm) goja.Value {
	r.rt.Get("BigInt")
	return r.Original("DataView")
}
