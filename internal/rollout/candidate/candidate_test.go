package candidate

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

// TestCanaryGetsItsShareOfClients: a canary gets its share of the clients, and no others when the share grows.
func TestCanaryGetsItsShareOfClients(t *testing.T) {
	small, large := Record{ID: "a", Mode: Canary, Share: 0.05}, Record{ID: "a", Mode: Canary, Share: 0.3}
	taken := 0
	for i := range 10_000 {
		client := fmt.Sprintf("10.0.%d.%d", i/250, i%250)
		if small.selectsClient(client) {
			taken++
			if !large.selectsClient(client) {
				t.Fatalf("%s is only in the smaller share", client)
			}
		}
	}
	if taken < 400 || taken > 600 {
		t.Errorf("%d of 10,000 clients, want 5%%", taken)
	}

	for share, want := range map[float64]bool{0: false, 1: true} {
		if r := (Record{Mode: Canary, Share: share}); r.selectsClient("10.0.0.1") != want {
			t.Errorf("a share of %v takes a client: %t", share, !want)
		}
	}
}

// TestSum: what nodes have counted adds up, and examples are kept once.
func TestSum(t *testing.T) {
	d := Difference{Route: "r", NewRoute: "r", Status: 200, NewStatus: 401, Policy: "jwt"}
	a, b := NewTally(), NewTally()
	for range 2 {
		a.CountTouched()
		a.CountDifference(d, Example{Method: "GET", URL: "a/1"})
	}

	b.CountUntouched()
	b.CountTouched()
	b.CountDifference(d, Example{Method: "GET", URL: "a/2"})
	b.CountUndecided("oidc")

	sum := Sum(a.Counts(), b.Counts())
	if sum.Requests != 4 {
		t.Errorf("Sum has %d requests, want 4", sum.Requests)
	}
	if sum.Decided != 4 {
		t.Errorf("Sum has %d decided requests, want 4", sum.Decided)
	}
	if sum.Changed != 3 {
		t.Errorf("Sum has %d changed requests, want 3", sum.Changed)
	}
	if sum.Undecided["oidc"] != 1 {
		t.Errorf("Sum has the undecided requests %v, want 1 for oidc", sum.Undecided)
	}
	if len(sum.Findings) != 1 {
		t.Fatalf("Sum has the findings %+v, want one", sum.Findings)
	}

	f := sum.Findings[0]
	if f.Count != 3 {
		t.Errorf("the merged finding counts %d requests, want 3", f.Count)
	}
	if len(f.Examples) != 2 {
		t.Errorf("the merged finding has the examples %+v, want 2", f.Examples)
	}
	if want := "200 → 401, route r, response from the policy jwt"; f.Text != want {
		t.Errorf("the merged finding says %q, want %q", f.Text, want)
	}
}

func TestHasEndedBy(t *testing.T) {
	now := time.Now()
	for _, tt := range []struct {
		r    Record
		want bool
	}{
		{Record{}, false},
		{Record{Ends: now}, true},
		{Record{Ends: now.Add(1)}, false},
		{Record{Aborted: "it fails"}, true},
	} {
		if tt.r.HasEndedBy(now) != tt.want {
			t.Errorf("%+v is over: %t", tt.r, !tt.want)
		}
	}
}

// TestExamplesAreShort: nodes tell each other all of them, whatever clients send.
func TestExamplesAreShort(t *testing.T) {
	tally := NewTally()
	tally.CountDifference(
		Difference{},
		Example{URL: "a" + strings.Repeat("é", 10_000), Detail: strings.Repeat("b", 10_000)},
	)
	if e := tally.Counts().Findings[0].Examples[0]; len(e.URL)+len(e.Detail) > 1000 || !utf8.ValidString(e.URL) {
		t.Errorf("it has %d and %d bytes: %q", len(e.URL), len(e.Detail), e.URL)
	}
}

func TestVerdict(t *testing.T) {
	now := time.Now()
	clean := Counts{Requests: 100, Touched: 100, Decided: 100, Exercised: []int{1}}
	for name, tt := range map[string]struct {
		edit func(*Record, *Report)
		want string
	}{
		"exercised":         {func(*Record, *Report) {}, Unchanged},
		"a finding":         {func(_ *Record, r *Report) { r.Counts.Changed, r.Skipped = 1, 50 }, Changed},
		"nothing exercised": {func(_ *Record, r *Report) { r.Exercised = nil }, Inconclusive},
		"one skipped":       {func(_ *Record, r *Report) { r.Skipped = 1 }, Inconclusive},
		"one undecided": {
			func(_ *Record, r *Report) { r.Undecided = map[string]uint64{"why": 1} }, Inconclusive,
		},
		"within the tolerance": {func(rec *Record, r *Report) { rec.MaxUndecided, r.Skipped = 0.05, 5 }, Unchanged},
		"above it":             {func(rec *Record, r *Report) { rec.MaxUndecided, r.Skipped = 0.05, 6 }, Inconclusive},
		"a missing node":       {func(_ *Record, r *Report) { r.Missing = []string{"n2"} }, Inconclusive},
		"a restarted node":     {func(_ *Record, r *Report) { r.Restarted = true }, Inconclusive},
		"still running":        {func(_ *Record, r *Report) { r.State = Running }, Inconclusive},
		"out of date":          {func(_ *Record, r *Report) { r.State = Broken }, Inconclusive},
	} {
		rec := &Record{Mode: Rehearsal, Ends: now, Changes: []Change{{Kind: "route"}, {Kind: "module"}}}
		r := NewReport(rec, now)
		r.Counts = clean
		tt.edit(rec, r)
		r.Conclude(rec, now)
		if r.Verdict != tt.want || r.Untested[0].Kind != "route" {
			t.Errorf("%s: %s %q, untested %v; want %s", name, r.Verdict, r.Reasons, r.Untested, tt.want)
		}
	}
}
