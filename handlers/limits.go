package handlers

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
)

// Limits are the resource limits of modules.
type Limits struct {
	// Maximum time that a script may run without yielding. Time spent on JSON parsing, hashing, ciphers and TextDecoder
	// is not counted for inputs of 32 KiB or more. For JSON, this covers up to eight times the `body` limit until the
	// script next yields. Default: 100ms.
	CPU caddy.Duration `json:"cpu,omitempty"`

	// Maximum duration of one hook, not counting waits for its own client or service. It restarts with each chunk of
	// the response that the script sends. Default: 30s.
	Timeout caddy.Duration `json:"timeout,omitempty"`

	// Maximum memory that one hook call may add to the heap, in bytes. The same limit applies to the total size of the
	// large bodies that all hooks hold. Default: 256 MiB.
	Heap uint64 `json:"heap,omitempty"`

	// Maximum number of concurrent virtual machines for one route or handler. The limit for all routes together is
	// about four times this number. Default: 1024.
	VMs int `json:"vms,omitempty"`

	// Maximum size of a body that a script reads, in bytes. Default: 10 MiB.
	Body int64 `json:"body,omitempty"`
}

// Check reports all invalid limits.
func (l *Limits) Check() error {
	if l == nil {
		return nil
	}

	var errs []error
	for _, limit := range [...]struct {
		name     string
		negative bool
	}{{"cpu", l.CPU < 0}, {"timeout", l.Timeout < 0}, {"vms", l.VMs < 0}, {"body", l.Body < 0}} {
		if limit.negative {
			errs = append(errs, fmt.Errorf("limits: %s must not be negative", limit.name))
		}
	}
	return errors.Join(errs...)
}

// Over returns base, overridden by the limits that are set.
func (l *Limits) Over(base js.Limits) js.Limits {
	if l != nil {
		base.CPU = cmp.Or(time.Duration(l.CPU), base.CPU)
		base.Timeout = cmp.Or(time.Duration(l.Timeout), base.Timeout)
		base.Heap = cmp.Or(l.Heap, base.Heap)
		base.VMs = cmp.Or(l.VMs, base.VMs)
		base.Body = cmp.Or(l.Body, base.Body)
	}
	return base
}

// Set parses the Caddyfile value of one limit, and reports whether the name is known.
func (l *Limits) Set(name, value string) (known bool, err error) {
	switch name {
	case "cpu":
		l.CPU, err = parsePositiveDuration(value)
	case "timeout":
		l.Timeout, err = parsePositiveDuration(value)
	case "heap":
		const minWithoutUnit = 1 << 20
		l.Heap, err = options.ParseSize(value, minWithoutUnit)
	case "vms":
		if l.VMs, err = strconv.Atoi(value); err != nil || l.VMs < 1 {
			err = fmt.Errorf("must be a positive integer, not %q", value)
		}
	case "body":
		const minWithoutUnit = 1 << 10
		var n uint64
		n, err = options.ParseSize(value, minWithoutUnit)
		l.Body = int64(n) //nolint:gosec // bounded by ParseSize
	default:
		return false, nil
	}
	return true, err
}

// EachLimit calls set for each line of a limits block, and rejects a limit that is given twice. names lists the valid
// names, for the error about an unknown one.
func EachLimit(d *caddyfile.Dispenser, set func(name, value string) (known bool, err error), names string) error {
	var seenLimits Once
	for nesting := d.Nesting(); d.NextBlock(nesting); {
		if err := seenLimits.Check(d); err != nil {
			return err
		}

		name := d.Val()
		value, ok := duration.JoinArgs(d.RemainingArgs())
		if !ok {
			return d.ArgErr()
		}

		known, err := set(name, value)
		switch {
		case !known:
			return d.Errf("unrecognized limit %q; available: %s", name, names)
		case err != nil:
			return d.Errf("limits: %s: %v", name, err)
		}
	}
	return nil
}

// parsePositiveDuration reads a duration such as 100ms.
func parsePositiveDuration(text string) (caddy.Duration, error) {
	span, err := duration.Parse(text)
	if err != nil || span <= 0 {
		return 0, fmt.Errorf("must be a duration such as 100ms, not %q", text)
	}
	return caddy.Duration(span), nil
}
