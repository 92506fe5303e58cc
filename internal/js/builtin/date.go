package builtin

import (
	"math"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

const (
	millisPerDay = 24 * 60 * 60 * 1000
	maxTimeValue = 8.64e15 // the range of a Date, in milliseconds on either side of 1970
)

// NewDate returns a function that creates the Date constructor for a time zone. It replaces goja's constructor, which
// accepts invalid date strings and does not follow ECMA-262 around daylight saving transitions.
func NewDate(zone *time.Location) func(*Realm) goja.Value {
	return func(r *Realm) goja.Value {
		original := r.Original("Date")
		proto := original.Get("prototype").(*goja.Object)

		bindZone := func(fn func(float64, *time.Location) float64) func(goja.FunctionCall) goja.Value {
			return func(call goja.FunctionCall) goja.Value {
				return r.rt.ToValue(fn(call.Argument(0).ToFloat(), zone))
			}
		}

		parse := r.newFunction("parse", 1, func(call goja.FunctionCall) goja.Value {
			return r.rt.ToValue(parseDate(r.ToString(call.Argument(0)).String(), zone))
		})

		// host holds what date.js needs from Go. host, class and proto are ordinary objects, so setting their
		// properties cannot fail.
		host := r.rt.NewObject()
		_ = host.Set("Original", original)
		_ = host.Set("parse", parse)
		_ = host.Set("instant", bindZone(toUTC))
		_ = host.Set("wall", bindZone(toLocalTime))

		exports := r.runPolyfill("date.js", host).(*goja.Object)
		class := exports.Get("Date").(*goja.Object)

		// The three flags say whether a property is writable, configurable and enumerable.
		_ = class.DefineDataProperty("length", original.Get("length"), goja.FLAG_FALSE, goja.FLAG_TRUE, goja.FLAG_FALSE)
		_ = class.DefineDataProperty("prototype", proto, goja.FLAG_FALSE, goja.FLAG_FALSE, goja.FLAG_FALSE)
		_ = class.DefineDataProperty("parse", parse, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)
		for _, name := range [...]string{"now", "UTC"} {
			_ = class.DefineDataProperty(name, original.Get(name), goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)
		}
		_ = proto.DefineDataProperty("constructor", class, goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_FALSE)

		for _, name := range [...]string{"toLocaleString", "toLocaleDateString", "toLocaleTimeString"} {
			_ = r.defineMethod(proto, name, 0, localePolyfill.method(r, name))
		}

		// Date's built-in setHours etc. are correct only if the zone's UTC offset never changes.
		if start, end := time.Unix(0, 0).In(zone).ZoneBounds(); !start.IsZero() || !end.IsZero() {
			r.replaceDateSetters(proto, exports)
		}
		return class
	}
}

// replaceDateSetters replaces the setters of Date's prototype with those from the exports of date.js, and keeps their
// original lengths.
func (r *Realm) replaceDateSetters(proto, exports *goja.Object) {
	for _, part := range [...]string{"FullYear", "Month", "Date", "Hours", "Minutes", "Seconds", "Milliseconds"} {
		newSetter := jsval.NativeFunc(exports.Get("setter"))
		setter := newSetter(goja.FunctionCall{Arguments: []goja.Value{r.rt.ToValue(part)}})
		arity := int(jsval.Integer(proto.Get("set" + part).(*goja.Object).Get("length")))
		_ = r.defineMethod(proto, "set"+part, arity, jsval.NativeFunc(setter)) // proto is an ordinary object
	}
}

// toLocalTime converts a time value to local time in zone, in milliseconds since 1970-01-01 00:00 local time.
func toLocalTime(t float64, zone *time.Location) float64 {
	if !(math.Abs(t) <= maxTimeValue+2*millisPerDay) { // also true for NaN
		return math.NaN()
	}
	_, offset := time.UnixMilli(int64(t)).In(zone).Zone()
	return t + float64(offset)*1000
}

// toUTC is the inverse of toLocalTime. As ECMA-262 requires, a repeated or skipped local time uses the offset before
// the transition.
func toUTC(wall float64, zone *time.Location) float64 {
	withOffsetAt := func(t float64) float64 { return wall - (toLocalTime(t, zone) - t) }
	before := withOffsetAt(wall - millisPerDay)
	after := withOffsetAt(wall + millisPerDay)
	if toLocalTime(before, zone) != wall && toLocalTime(after, zone) == wall {
		return after
	}
	return before
}
