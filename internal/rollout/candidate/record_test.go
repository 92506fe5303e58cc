package candidate

import "testing"

// A canary of 0.11.0 without these limits may be meant to reject requests. A wider share does not change that.
func TestAdjustedCanaryGetsNoNewLimits(t *testing.T) {
	adjusted := Record{
		Max4xx:     new(DefaultMax4xx),
		MaxLatency: DefaultMaxLatency,
		Omitted:    OmittedLimits{Max4xx: true, MaxLatency: true},
	}
	adjusted.InheritUnsetLimits(&Record{Mode: Canary})

	if adjusted.Max4xx != nil || adjusted.MaxLatency != 0 {
		t.Errorf("got the limits %v and %v, want none", adjusted.Max4xx, adjusted.MaxLatency)
	}
}
