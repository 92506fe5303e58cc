package script

import (
	"cmp"
	"errors"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// MaxLimits are the highest limits that a module may set for itself. Zero means no maximum, for commands that check or
// test modules without knowing the operator's configuration.
type MaxLimits struct{ CPU, Timeout time.Duration }

// ApplyModuleLimits returns base with the limits that a module sets. It lowers those above the maximum, which may have
// been higher when the module was stored, or on the node that checked it.
func (m MaxLimits) ApplyModuleLimits(base js.Limits, wanted resource.ModuleLimits) js.Limits {
	base.CPU = cmp.Or(atMost(wanted.CPU, m.CPU), base.CPU)
	base.Timeout = cmp.Or(atMost(wanted.Timeout, m.Timeout), base.Timeout)
	return base
}

// Check returns an error for each limit that ApplyModuleLimits would lower.
func (m MaxLimits) Check(wanted resource.ModuleLimits) error {
	check := func(name string, limit resource.Duration, maximum time.Duration) error {
		if atMost(limit, maximum) == time.Duration(limit) {
			return nil
		}
		return resource.Invalid(
			"limits."+name, limit.String(),
			"must be at most %s: lower it, or raise max_%s in the limits of the dgate option", maximum, name,
		)
	}
	return errors.Join(check("cpu", wanted.CPU, m.CPU), check("timeout", wanted.Timeout, m.Timeout))
}

// atMost returns limit, lowered to maximum unless that is 0.
func atMost(limit resource.Duration, maximum time.Duration) time.Duration {
	if maximum == 0 {
		return time.Duration(limit)
	}
	return min(time.Duration(limit), maximum)
}
