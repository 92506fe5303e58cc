package check

import (
	"crypto/sha256"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// guardDefects describes the defects of stored guards, such as a jwt step without an audience. Nothing else reports
// them until their resource changes.
type guardDefects struct {
	policies gateway.Policies // may be nil
	traits   traitCache
	byStep   map[[sha256.Size]byte]string // many routes can inherit one step
}

// caveatOf returns the defects of the guards among steps, each with its correction, or "".
func (d guardDefects) caveatOf(steps []resource.Step) string {
	if d.policies == nil {
		return ""
	}

	var caveats []string
	for _, step := range steps {
		if !lint.IsWrittenAsGuard(step, d.traits.traitsOf(asRouterGuard(step))) {
			continue
		}

		digest := step.Digest()
		if _, ok := d.byStep[digest]; !ok {
			d.byStep[digest] = d.describe(step)
		}
		caveats = append(caveats, d.byStep[digest])
	}
	return joinCaveats(caveats...)
}

func (d guardDefects) describe(step resource.Step) string {
	var caveats []string
	for _, defect := range d.policies.Describe(step, nil).Defects() {
		caveats = append(caveats, asRouterGuard(step).String()+" "+defect.Message)
	}
	return joinCaveats(caveats...)
}
