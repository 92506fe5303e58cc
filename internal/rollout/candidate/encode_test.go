package candidate

import (
	"encoding/json"
	"testing"
	"time"
)

// Nodes and the CLI of 0.11.0 read rules and byAttempts, whichever fields a canary was first stored with.
func TestDeployRulesAreStoredAndReported(t *testing.T) {
	type rules struct {
		Rules      int
		ByAttempts bool
	}
	ofDeploy := rules{Rules: 2, ByAttempts: true}

	for name, tt := range map[string]struct {
		stored string
		want   rules
	}{
		"of apply":        {`{}`, rules{}},
		"format 7":        {`{"unattended":true}`, ofDeploy},
		"format 8":        {`{"unattended":true,"rules":2}`, ofDeploy},
		"only rules":      {`{"rules":2}`, ofDeploy},
		"awaits a change": {`{"awaited":["service/shop/pay"]}`, ofDeploy},
	} {
		t.Run(name, func(t *testing.T) {
			var record Record
			if err := json.Unmarshal([]byte(tt.stored), &record); err != nil {
				t.Fatal(err)
			}

			if got := decodeEncoded[rules](t, &record); got != tt.want {
				t.Errorf("the stored canary has %+v, want %+v", got, tt.want)
			}

			report := NewReport(&record, time.Now())
			if got := (rules{report.Rules, report.ByAttempts}); got != tt.want {
				t.Errorf("the report has %+v, want %+v", got, tt.want)
			}
		})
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
