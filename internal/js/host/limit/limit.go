// Package limit implements the module "dgate/limit": rate limits that scripts apply themselves. As with the rate-limit
// policy, the limits are cluster-wide.
package limit

import (
	"math"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// Module returns the module "dgate/limit".
func Module(limiter *ratelimit.Limiter) js.Module {
	return js.Module{Name: "dgate/limit", Exports: []js.Export{
		native.Function("take", 3, func(vm *js.VM, call goja.FunctionCall) goja.Value {
			return take(vm, limiter, call)
		}),
	}}
}

// take implements take(key, limit, window, burst | options), which counts a request under key and returns
// {allowed, remaining, retryAfter}. retryAfter is in seconds.
func take(vm *js.VM, limiter *ratelimit.Limiter, call goja.FunctionCall) goja.Value {
	key := call.Argument(0)
	if !goja.IsString(key) || key.String() == "" {
		vm.ThrowType("take: expected a key, a non-empty string, got %s", native.TypeName(key))
	}

	limit := integerArg(vm, "limit", call.Argument(1), 1, ratelimit.MaxLimit)
	opts := readOptions(vm, call.Argument(3), limit)
	rule, windowName := newRule(vm, limit, call.Argument(2), opts)

	claim := ratelimit.Claim{
		Key:  ratelimit.NewKey("dgate/limit", native.RequireNamespace(vm, "take"), windowName, key.String()),
		Rule: rule,
		Cost: opts.cost,
	}
	// A cost of zero only asks whether one more request would be allowed.
	if opts.cost == 0 {
		claim.Cost = 1
		claim.Mode = ratelimit.ModePeek
	}

	// A rehearsal replays requests against the old and the new configuration and reports the differences. Record the
	// arguments of take, so that a changed limit is reported. The responses alone may not differ: a rehearsal's
	// counters start at zero, so the replayed requests may reach neither limit.
	if run := rehearsal.RunOf(vm.Context()); run != nil {
		run.RecordEffect(rehearsal.Effect{
			Kind:  "dgate/limit calls",
			Value: []any{key.String(), limit, windowName, opts.burst, opts.cost, opts.timezone},
		})
	}

	decision := rehearsal.DecideOrReplay(vm.Context(), limiter, &claim)
	result := vm.Runtime().NewObject()
	native.Set(vm, result, "allowed", vm.Runtime().ToValue(decision.Pass))
	native.Set(vm, result, "remaining", vm.Runtime().ToValue(decision.Left))
	native.Set(vm, result, "retryAfter", vm.Runtime().ToValue(retryAfterSeconds(decision)))
	return result
}

// retryAfterSeconds returns the time until the limit allows another request, which is 0 if it does now.
func retryAfterSeconds(decision ratelimit.Decision) float64 {
	switch {
	case decision.More == ratelimit.Never:
		return math.Inf(1)
	case decision.Left == 0 || !decision.Pass:
		return math.Ceil(decision.More.Seconds())
	}
	return 0
}

// options holds the optional arguments of take.
type options struct {
	burst, cost int
	timezone    string
}

// readOptions parses the last argument of take, which is either an options object or the burst size as a number.
func readOptions(vm *js.VM, v goja.Value, limit int) options {
	o := options{cost: 1}
	object, ok := v.(*goja.Object)
	if !ok {
		if !native.IsNullish(v) {
			o.burst = integerArg(vm, "burst", v, 1, limit)
		}
		return o
	}

	for _, name := range object.Keys() {
		value := object.Get(name)
		if name != "burst" && name != "cost" && name != "timezone" {
			vm.ThrowType("take: unknown option %.100q; there are burst, cost and timezone", name)
		}
		if native.IsNullish(value) {
			continue // the option keeps its default
		}

		switch name {
		case "burst":
			o.burst = integerArg(vm, name, value, 1, limit)
		case "cost":
			o.cost = integerArg(vm, name, value, 0, ratelimit.MaxLimit)
		case "timezone":
			o.timezone = value.String()
		}
	}
	return o
}

// newRule returns the rate limit rule for the window argument, and the window's name for use in the counter key. It
// throws if the window is invalid or does not suit the options.
func newRule(vm *js.VM, limit int, window goja.Value, o options) (ratelimit.Rule, string) {
	if goja.IsString(window) && ratelimit.IsCalendarPeriod(window.String()) {
		calendar, err := ratelimit.LoadCalendar(window.String(), o.timezone)
		if err != nil {
			vm.ThrowType("take: the timezone %s", err)
		}
		if o.burst != 0 {
			vm.ThrowType(`take: a burst needs a sliding window, such as "1m"`)
		}
		return calendar.Rule(limit), window.String()
	}

	length := parseWindow(window)
	if length < ratelimit.MinWindow || length > ratelimit.MaxWindow {
		vm.ThrowType(
			`take: the window must be "day", "week", "month", or from 1 second to 31 days: a number of seconds, or a string such as "1m"`,
		)
	}
	if o.timezone != "" {
		vm.ThrowType(`take: a timezone needs the window "day", "week" or "month"`)
	}
	return ratelimit.NewRule(limit, o.burst, length), length.String()
}

// integerArg returns an integer argument, and throws if it is out of range.
func integerArg(vm *js.VM, name string, v goja.Value, least, most int) int {
	n := v.ToFloat()
	isInteger := goja.IsNumber(v) && n == math.Trunc(n)
	if !isInteger || n < float64(least) || n > float64(most) {
		vm.ThrowType("take: the %s must be an integer from %d to %d", name, least, most)
	}
	return int(n)
}

// parseWindow parses a number of seconds or a duration string. It returns 0 for anything else.
func parseWindow(v goja.Value) time.Duration {
	if goja.IsNumber(v) {
		return time.Duration(min(max(v.ToFloat(), 0), 2*ratelimit.MaxWindow.Seconds()) * float64(time.Second))
	}
	d, _ := duration.Parse(v.String()) // 0 if invalid
	return d
}
