package candidate

import "encoding/json"

// Rules2 is the value of rules with which 0.11.0 judges a candidate as this release judges all.
const Rules2 = 2

// Encode returns the JSON with which a candidate is stored.
func (r *Record) Encode() ([]byte, error) {
	// A node of 0.11.0 judges a candidate alike only with rules and byAttempts, and a canary only if it is unattended
	// too. It fails on all warnings only with strictAll.
	stored := struct {
		Record
		Rules      int  `json:"rules"`
		ByAttempts bool `json:"byAttempts"`
		StrictAll  bool `json:"strictAll,omitempty"`
	}{Record: *r, Rules: Rules2, ByAttempts: true, StrictAll: r.Strict}

	stored.Unattended = r.Unattended || r.Mode == Canary
	return json.Marshal(stored)
}
