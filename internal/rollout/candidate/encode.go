package candidate

import "encoding/json"

// Encode returns the JSON with which a candidate is stored.
func (r *Record) Encode() ([]byte, error) {
	// A node of 0.11.0 applies the rules of deploy only if rules and byAttempts are both set, and fails on all
	// warnings only with strictAll.
	stored := struct {
		Record
		ByAttempts bool `json:"byAttempts,omitempty"`
		StrictAll  bool `json:"strictAll,omitempty"`
	}{Record: *r, StrictAll: r.Strict}

	if r.UsesDeployRules() {
		stored.Rules = Rules2
		stored.ByAttempts = true
	}
	return json.Marshal(stored)
}
