package caddymodule

import (
	"cmp"
	"errors"
	"fmt"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// Limits are the resource limits of modules. Unset limits have their defaults.
type Limits struct {
	handlers.Limits

	// Allowed destinations of fetch: `any`, `public` addresses only, or `off`. Caddy's admin address is
	// always blocked. Default: `any`.
	Fetch string `json:"fetch,omitempty"`

	// Highest `cpu` that a stored module may set in its `limits`. Default: `cpu` if that is set, or else 5s.
	MaxCPU caddy.Duration `json:"max_cpu,omitempty"`

	// Highest `timeout` that a stored module may set in its `limits`. Default: `timeout` if that is set, or else 15m.
	MaxTimeout caddy.Duration `json:"max_timeout,omitempty"`

	// Memory of the node, in bytes. When it runs short, DGate frees caches and VMs, and then refuses work. -1, or `off`
	// in a Caddyfile, disables that. Default: the memory of the container or machine.
	Memory int64 `json:"memory,omitempty"`
}

const (
	// minMemory is less than any node needs, so a lower value is a mistake in the unit.
	minMemory = 16 << 20

	defaultMaxCPU     = 5 * time.Second
	defaultMaxTimeout = 15 * time.Minute
)

// maxLimits returns the highest limits that a module may set. A cpu or timeout that the operator has configured is also
// the maximum, unless the operator sets max_cpu or max_timeout.
func (l *Limits) maxLimits() script.MaxLimits {
	l = cmp.Or(l, new(Limits))
	return script.MaxLimits{
		CPU:     cmp.Or(time.Duration(l.MaxCPU), time.Duration(l.CPU), defaultMaxCPU),
		Timeout: cmp.Or(time.Duration(l.MaxTimeout), time.Duration(l.Timeout), defaultMaxTimeout),
	}
}

// check reports all invalid limits.
func (l *Limits) check() error {
	if l == nil {
		return nil
	}

	err := l.Check()
	if l.MaxCPU < 0 || l.MaxTimeout < 0 {
		err = errors.Join(err, errors.New("limits: max_cpu and max_timeout must not be negative"))
	}
	if l.Memory != 0 && l.Memory != memory.Off && l.Memory < minMemory {
		err = errors.Join(
			err,
			fmt.Errorf("limits: memory must be at least 16 MiB, or -1 for off, not %d bytes", l.Memory),
		)
	}
	if _, fetchErr := parseFetchPolicy(l.Fetch); fetchErr != nil {
		err = errors.Join(err, fmt.Errorf("limits: fetch: %w", fetchErr))
	}
	return err
}

// engineLimits converts the limits for the script engine.
func (l *Limits) engineLimits() js.Limits {
	if l == nil {
		return js.Limits{}
	}
	return l.Over(js.Limits{})
}

// unmarshalLimits parses the limits block.
func unmarshalLimits(d *caddyfile.Dispenser) (*Limits, error) {
	l := new(Limits)
	var maximums handlers.Limits
	// max_cpu and max_timeout have the syntax of cpu and timeout, so they are parsed as those, into maximums.
	err := handlers.EachLimit(d, func(name, value string) (known bool, err error) {
		switch name {
		case "max_cpu", "max_timeout":
			return maximums.Set(strings.TrimPrefix(name, "max_"), value)
		case "fetch":
			l.Fetch = value
			_, err = parseFetchPolicy(value)
			return true, err
		case "memory":
			l.Memory, err = parseMemory(value)
			return true, err
		}
		return l.Set(name, value)
	}, "cpu, timeout, heap, vms, body, fetch, memory, max_cpu and max_timeout")

	l.MaxCPU = maximums.CPU
	l.MaxTimeout = maximums.Timeout
	return l, err
}

// parseMemory parses the memory option of the limits block.
func parseMemory(value string) (int64, error) {
	if value == "off" {
		return memory.Off, nil
	}

	var sizes handlers.Limits // a size has the syntax of heap
	if _, err := sizes.Set("heap", value); err != nil || sizes.Heap < minMemory {
		return 0, fmt.Errorf("must be off, or a size of at least 16MiB such as 1GiB, not %q", value)
	}
	return int64(sizes.Heap), nil
}

// parseFetchPolicy parses the fetch option of the limits block. An empty value allows any destination.
func parseFetchPolicy(name string) (fetch.Policy, error) {
	if name == "" {
		return fetch.Any, nil
	}
	return fetch.ParsePolicy(name)
}

// allocateGCBallast allocates a buffer that makes garbage collections rarer. The buffer counts as live heap, but is
// never accessed and so takes no physical memory. A gateway has a small heap and a high allocation rate: without
// ballast, the collector takes a fifth of its CPU time or more. There is no ballast if GOGC is not the default or the
// memory limit is low.
var allocateGCBallast = sync.OnceValue(func() []byte {
	const size = 32 << 20
	gogc := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(gogc)

	// The default of GOGC is 100. A negative argument makes SetMemoryLimit only return the current limit.
	if gogc[0].Value.Uint64() != 100 || debug.SetMemoryLimit(-1) < 16*size {
		return nil
	}
	return make([]byte, size)
})
