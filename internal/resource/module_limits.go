package resource

import (
	"encoding/json"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
)

// ModuleLimits is the field `limits` of a module. A zero member is not set.
type ModuleLimits struct {
	CPU     Duration `json:"cpu"`
	Timeout Duration `json:"timeout"`
}

// LimitsOf returns the limits of a valid module.
func LimitsOf(m *Module) (l ModuleLimits) {
	if m.Limits != nil {
		_ = json.Unmarshal(m.Limits, &l) // Validate has checked it
	}
	return l
}

// maxLimitsSize bounds the JSON of the field `limits`, in bytes.
const maxLimitsSize = 1 << 10

// normalizeLimits validates and normalizes the field limits. An empty object is the same as none.
func (m *Module) normalizeLimits() []error {
	if errs := normalizeOptionalJSON("limits", &m.Limits, maxLimitsSize); errs != nil || m.Limits == nil {
		return errs
	}

	var members map[string]any
	if json.Unmarshal(m.Limits, &members) != nil {
		return errorListAt("limits", `must be an object such as {"cpu": "1s", "timeout": "2m"}`)
	}
	if len(members) == 0 {
		m.Limits = nil
	}
	return limitsShape().check("limits", members)
}

func limitsShape() shape {
	limit := stringShape(func(s string) string {
		if d, err := duration.Parse(s); err != nil || d < time.Millisecond {
			return `must be a duration of at least 1ms, such as "2s"`
		}
		return ""
	})
	return objectShape(map[string]shape{"cpu": limit, "timeout": limit})
}
