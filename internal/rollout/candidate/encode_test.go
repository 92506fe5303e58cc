package candidate

import (
	"encoding/json"
	"testing"
	"time"
)

// Nodes and the CLI of 0.11.0 judge a canary alike, whichever fields it was first stored with.
func TestRulesAreStoredAndReported(t *testing.T) {
	type rules struct {
		Rules                  int
		ByAttempts, Unattended bool
	}
	want := rules{Rules: 2, ByAttempts: true, Unattended: true}

	for _, stored := range []string{
		`{"mode":"canary"}`,
		`{"mode":"canary","conclusive":true}`,
		`{"mode":"canary","unattended":true,"rules":2}`,
	} {
		var record Record
		if err := json.Unmarshal([]byte(stored), &record); err != nil {
			t.Fatal(err)
		}

		if got := decodeEncoded[rules](t, &record); got != want {
			t.Errorf("%s is stored with %+v, want %+v", stored, got, want)
		}
		if r := NewReport(&record, time.Now()); r.Rules != 2 || !r.ByAttempts || !r.Conclusive {
			t.Errorf("%s has the report %+v, want the rules 2, by attempts and conclusive", stored, r)
		}
	}
}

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

// Without strictAll, a leader of 0.11.0 would promote the canary despite some warnings.
func TestStrictIsStoredAsAll(t *testing.T) {
	type strictness struct{ Strict, StrictAll bool }
	for _, strict := range []bool{false, true} {
		want := strictness{Strict: strict, StrictAll: strict}
		if got := decodeEncoded[strictness](t, &Record{Strict: strict}); got != want {
			t.Errorf("the stored canary has %+v, want %+v", got, want)
		}
	}
}

// decodeEncoded returns the fields of T as a node reads them from a stored record.
func decodeEncoded[T any](t *testing.T, record *Record) (fields T) {
	t.Helper()
	data, err := record.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(data, &fields); err != nil {
		t.Fatal(err)
	}
	return fields
}
