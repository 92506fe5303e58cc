package builtin

import (
	"math"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// newLocalDate creates the Date constructor for the realm's time zone.
func newLocalDate(r *Realm) goja.Value {
	if !r.isUTC {
		return NewDate(time.Local)(r)
	}

	r.makeDateMethodsUTC(r.Original("Date").Get("prototype").(*goja.Object))
	return NewDate(time.UTC)(r)
}

// makeDateMethodsUTC replaces the methods of Date's prototype that depend on local time, because goja always takes
// that from the node. proto is an ordinary object, so setting its properties cannot fail.
func (r *Realm) makeDateMethodsUTC(proto *goja.Object) {
	_ = proto.Set("getDay", proto.Get("getUTCDay"))
	for _, part := range [...]string{"FullYear", "Month", "Date", "Hours", "Minutes", "Seconds", "Milliseconds"} {
		_ = proto.Set("get"+part, proto.Get("getUTC"+part))
		_ = proto.Set("set"+part, proto.Get("setUTC"+part))
	}

	// define defines a getter, and its result for an invalid date.
	getTime := jsval.NativeFunc(proto.Get("getTime"))
	define := func(name string, invalid any, get func(time.Time) any) {
		_ = r.defineMethod(proto, name, 0, func(call goja.FunctionCall) goja.Value {
			millis := getTime(call).ToFloat()
			if math.IsNaN(millis) {
				return r.rt.ToValue(invalid)
			}
			return r.rt.ToValue(get(time.UnixMilli(int64(millis)).UTC()))
		})
	}
	define("getTimezoneOffset", math.NaN(), func(time.Time) any { return 0 })
	define("getYear", math.NaN(), func(t time.Time) any { return t.Year() - 1900 })

	const date, clock = "Mon Jan 02 2006", "15:04:05 GMT-0700 (MST)" // as goja writes them
	define("toString", "Invalid Date", func(t time.Time) any { return t.Format(date + " " + clock) })
	define("toDateString", "Invalid Date", func(t time.Time) any { return t.Format(date) })
	define("toTimeString", "Invalid Date", func(t time.Time) any { return t.Format(clock) })
}
