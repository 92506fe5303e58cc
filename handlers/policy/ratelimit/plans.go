package ratelimit

import (
	"encoding/json"
	"errors"
	"math"
	"reflect"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
)

// PlanLimit is the limit of a plan in rate-limit: a number, or [Unlimited].
type PlanLimit int

// Unlimited is the limit of a plan whose use is counted and billed, but never rejected. It is not 0 or -1, because
// those are errors that users make.
const Unlimited PlanLimit = math.MinInt

// unlimitedText is how users write [Unlimited].
const unlimitedText = "unlimited"

// MarshalJSON implements [json.Marshaler].
func (p PlanLimit) MarshalJSON() ([]byte, error) {
	if p == Unlimited {
		return json.Marshal(unlimitedText)
	}
	return json.Marshal(int(p))
}

// UnmarshalJSON implements [json.Unmarshaler].
func (p *PlanLimit) UnmarshalJSON(data []byte) error {
	var text string
	if json.Unmarshal(data, &text) == nil && text == unlimitedText {
		*p = Unlimited
		return nil
	}

	err := json.Unmarshal(data, (*int)(p))
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		typeErr.Type = reflect.TypeFor[PlanLimit]() // so that the message offers both forms
	}
	return err
}

// planLimitOption is like [options.Int], and also accepts "unlimited".
func planLimitOption(d *caddyfile.Dispenser, to *PlanLimit) func() error {
	return func() error {
		if d.CountRemainingArgs() == 1 {
			d.NextArg()
			if d.Val() == unlimitedText {
				*to = Unlimited
				return nil
			}
			d.Prev()
		}
		return options.Int(d, (*int)(to))()
	}
}

// planOption returns the parser of the subdirective plan, which adds to plans. limitOption parses the plan's limit.
func planOption[Limit any](
	d *caddyfile.Dispenser, plans *map[string]Limit, limitOption func(*caddyfile.Dispenser, *Limit) func() error,
) func() error {
	return func() error {
		var plan string
		if !d.Args(&plan) {
			return d.ArgErr()
		}
		if _, ok := (*plans)[plan]; ok {
			return d.Errf("duplicate limit for plan %s", plan)
		}

		var limit Limit
		if err := limitOption(d, &limit)(); err != nil {
			return err
		}

		if *plans == nil {
			*plans = map[string]Limit{}
		}
		(*plans)[plan] = limit
		return nil
	}
}
