// Package headers exposes an http.Header to scripts in two ways: as the standard Headers class, and as the objects of
// the original DGate's API, which return "" instead of null for a missing header. Hooks get those unless their module
// has edition 2027. Both are live views; nothing is copied. The package does not decide which headers may be changed or
// sent.
//
// headers.go has the [View] behind both, class.go the methods of Headers, and methods.go those of the original's API.
// host.go makes a request's Host look like a header. cache.go validates and converts names and values.
package headers

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// AccessChecker controls a script's access to a [View]. CheckAccess is called before each access, and throws if the
// View may no longer be used.
type AccessChecker interface{ CheckAccess() }

// AppendWatcher is an [AccessChecker] that is notified when a script has appended a value to a header. Package hook
// implements it. Other checkers are not notified.
type AppendWatcher interface {
	NoteAdded(to *View, name, value string)
}

// Watcher is notified when a script is about to use the headers of a [View] that was made by Open.
type Watcher interface {
	BeforeRead()
	BeforeWrite(name string)
}

// SetWatcher extends a [Watcher], so that it can distinguish a script's own values from those that it has read and
// writes back.
type SetWatcher interface {
	// AfterGet is called when a script has read the values of a header, or has made a copy that includes them.
	AfterGet(name string)
	// AfterSet is called when a script has replaced all values of a header.
	AfterSet(name string, values []string)
}

// View is the JavaScript object for one http.Header. Its zero value is ready for Open.
type View struct {
	// Watcher may be nil.
	Watcher Watcher
	// IsFromClient is true for the headers of the client's request, and for copies of them as a whole.
	IsFromClient bool
	// Edited is true once a script has set, added or deleted a header.
	Edited bool

	isStandard bool // whether obj is an instance of the standard Headers class
	cache      *cache
	checker    AccessChecker
	obj        *goja.Object
	header     http.Header
}

var _ goja.DynamicObject = (*View)(nil)

// Open binds the View to h and returns its JavaScript object. Only the first call uses vm and checker; later calls
// reuse the object. checker may be nil.
//
// If the VM's program has standard objects, the object is a Headers. Unlike that of [View.OpenStandard], it takes no
// properties with symbols or descriptors, which saves a Proxy for each request.
func (v *View) Open(vm *js.VM, checker AccessChecker, h http.Header) *goja.Object {
	if v.obj == nil {
		v.cache = cacheOf(vm)
		v.checker = checker
		v.isStandard = vm.Program().StandardObjects()
		v.obj = vm.Runtime().NewDynamicObject(v)
		vm.Must(v.obj.SetPrototype(v.cache.prototype()))
	}
	v.header = h
	return v.obj
}

// AreFromClient reports whether v is a [View] that is marked as IsFromClient.
func AreFromClient(v goja.Value) bool {
	view, ok := native.GoData[*View](v)
	return ok && view.IsFromClient
}

// checkAccess throws if the script may no longer use v.
func (v *View) checkAccess() {
	if v.checker != nil {
		v.checker.CheckAccess()
	}
}

// headerForReading returns the headers, after notifying the Watcher that a script is about to read them.
func (v *View) headerForReading() http.Header {
	if v.Watcher != nil {
		v.Watcher.BeforeRead()
	}
	return v.header
}

// readValues returns the values of one header, and notifies the watchers that a script reads them.
func (v *View) readValues(name string) []string {
	if owner := v.separateHostOwner(name); owner != nil { // name is Host, which net/http keeps outside v.header
		return []string{owner.Host()}
	}
	v.noteRead(name)
	return v.headerForReading()[name]
}

// has reports whether a header is present.
func (v *View) has(name string) bool {
	values, ok := v.headerForReading()[name]
	if v.wrapsServerHeader() { // there, a name without values only keeps net/http from adding its own
		return len(values) > 0 || v.separateHostOwner(name) != nil
	}
	return ok
}

// set replaces the values of a header, or the host of a request.
func (v *View) set(name string, values []string) {
	if owner := v.separateHostOwner(name); owner != nil {
		owner.SetHost(strings.Join(values, ", "))
		return
	}
	v.replace(name, values)
}

// replace replaces the values of a header in v.header.
func (v *View) replace(name string, values []string) {
	v.noteChange(name)
	v.header[name] = values
	if watcher, ok := v.Watcher.(SetWatcher); ok {
		watcher.AfterSet(name, values)
	}
}

// add appends a value to a header.
func (v *View) add(name, value string) {
	if v.separateHostOwner(name) != nil {
		v.cache.vm.ThrowType(`headers.append: a request has only one host; use headers.set("host", value)`)
	}

	v.noteChange(name)
	v.header[name] = append(v.header[name], value)
	if watcher, ok := v.checker.(AppendWatcher); ok {
		watcher.NoteAdded(v, name, value)
	}
}

// ForwardedScope is the scope of a hook that remembers which X-Forwarded-* headers of the client its script has read.
// Package hook implements it. Other scopes are not notified.
type ForwardedScope interface {
	NoteForwarded(name string)
}

// noteRead notifies a [SetWatcher] that a script reads the value of a header. If that is an X-Forwarded-* header of the
// client, it also notifies the call's scope.
func (v *View) noteRead(name string) {
	if watcher, ok := v.Watcher.(SetWatcher); ok {
		watcher.AfterGet(name)
	}

	if !v.IsFromClient || !strings.HasPrefix(name, "X-Forwarded-") {
		return
	}
	if scope, ok := v.cache.vm.Scope().(ForwardedScope); ok {
		scope.NoteForwarded(name)
	}
}

// cloneHeader returns a copy of v.header for a new View, which has no watcher.
func (v *View) cloneHeader() http.Header {
	if watcher, ok := v.Watcher.(SetWatcher); ok {
		for name := range v.header {
			watcher.AfterGet(name)
		}
	}
	return v.headerForReading().Clone()
}

// noteChange notifies the watcher that a script is about to set or delete a header, and returns name.
func (v *View) noteChange(name string) string {
	v.Edited = true
	if v.Watcher != nil {
		v.Watcher.BeforeWrite(name)
	}
	return name
}

// Get implements goja.DynamicObject. It returns the method named key, or else the values of the header key, joined with
// commas. A standard Headers object leaves its methods to the prototype. nil means that there is no such property.
func (v *View) Get(key string) goja.Value {
	v.checkAccess()
	if !v.isStandard {
		if fn := v.cache.members.Get(v.cache.vm, v.cache, key); fn != nil {
			v.cache.lastUsedView = v
			return fn
		}
	}

	if v.isMethod(key) {
		if v.wrapsServerHeader() {
			v.cache.lastUsedView = v // lets viewOf find v quickly in the call that follows
		}
		return nil // let goja find the method on the prototype
	}

	values := v.readValues(v.cache.canonicalName(key))
	switch len(values) {
	case 0:
		return nil
	case 1:
		return v.cache.vm.Runtime().ToValue(values[0])
	}
	return v.cache.vm.Runtime().ToValue(strings.Join(values, ", "))
}

// Set implements goja.DynamicObject: it sets a header.
func (v *View) Set(key string, val goja.Value) bool {
	v.checkAccess()
	if v.isMethod(key) {
		v.cache.vm.ThrowType("headers.%s is a method; use headers.set(%q, value)", key, key)
	}
	v.set(v.cache.checkName("headers", key), v.cache.toValues(val))
	return true
}

// Has implements goja.DynamicObject.
func (v *View) Has(key string) bool {
	v.checkAccess()
	if v.isMethod(key) {
		return !v.isStandard && v.cache.members.Has(key)
	}
	name := v.cache.canonicalName(key)
	return len(v.headerForReading()[name]) > 0 || v.separateHostOwner(name) != nil
}

// isMethod reports whether key names a method instead of a header.
func (v *View) isMethod(key string) bool {
	if native.IsObjectMember(key) {
		return true
	}
	if !v.isStandard {
		return v.cache.members.Has(key)
	}
	_, ok := webMethods[key]
	return ok
}

// Delete implements goja.DynamicObject.
func (v *View) Delete(key string) bool {
	v.checkAccess()
	delete(v.header, v.noteChange(v.cache.canonicalName(key)))
	return true
}

// Keys implements goja.DynamicObject. It returns the sorted header names. A standard Headers object has them in lower
// case, and for a request includes host. The objects of the original DGate's API have them as they are stored.
func (v *View) Keys() []string {
	v.checkAccess()

	h := v.headerForReading()
	names := make([]string, 0, len(h)+1) // one more for host
	for name, values := range h {
		switch {
		case !v.isStandard:
			names = append(names, name)
		case v.wrapsServerHeader() && !isRealHeader(name, values): // hide an entry that is only meant for net/http
		default:
			names = append(names, v.cache.lower(name))
		}
	}

	// net/http keeps a request's Host outside its header map, so the loop normally has not listed it.
	if owner := v.separateHostOwner(hostHeader); owner != nil {
		// The script may copy all listed headers to an outgoing request. Record the host, so that fetch can drop it.
		owner.NoteHostListed()
		if len(h[hostHeader]) == 0 {
			names = append(names, "host")
		}
	}

	slices.Sort(names)
	return names
}

// wrapsServerHeader reports whether v shows headers that the gateway has given to a hook, rather than those of a
// script's own Headers, Request or Response. Only the former have an AccessChecker.
func (v *View) wrapsServerHeader() bool { return v.checker != nil }

// isRealHeader is false for the entries of a server's http.Header that are not headers: a pseudo-header such as
// :protocol, and a name without values, which only keeps net/http from adding its own.
func isRealHeader(name string, values []string) bool {
	return len(values) > 0 && !strings.Contains(name, ":")
}

// forEachHeader calls fn for every header, sorted by name. It calls fn once per value for Set-Cookie, whose values
// cannot be joined.
func (v *View) forEachHeader(fn func(name, value string)) {
	for _, name := range v.Keys() {
		canonical := name
		if v.isStandard {
			canonical = v.cache.canonicalName(name)
		}
		if canonical == "Set-Cookie" {
			for _, value := range v.header[canonical] {
				fn(name, value)
			}
			continue
		}
		fn(name, strings.Join(v.readValues(canonical), ", "))
	}
}

// viewOf returns the View on which a JavaScript method was called. It throws if the receiver is not a View, or if the
// View's checker denies access.
func (c *cache) viewOf(this goja.Value) *View {
	if v := c.lastUsedView; v != nil && this == goja.Value(v.obj) {
		v.checkAccess()
		return v
	}

	v, ok := native.GoData[*View](this)
	if !ok {
		c.vm.ThrowType("this method must be called on headers, as in headers.get(name)")
	}
	v.checkAccess()
	return v
}
