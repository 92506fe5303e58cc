package candidate

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/benchtest/seedtest"
)

// TestTakes: a canary gets its share of the clients, and no others when the share grows.
func TestTakes(t *testing.T) {
	small, large := Record{ID: "a", Mode: Canary, Share: 0.05}, Record{ID: "a", Mode: Canary, Share: 0.3}
	taken := 0
	for i := range 10_000 {
		client := fmt.Sprintf("10.0.%d.%d", i/250, i%250)
		if small.Takes(client) {
			taken++
			if !large.Takes(client) {
				t.Fatalf("%s is only in the smaller share", client)
			}
		}
	}
	if taken < 400 || taken > 600 {
		t.Errorf("%d of 10,000 clients, want 5%%", taken)
	}
	for share, want := range map[float64]bool{0: false, 1: true} {
		if r := (Record{Mode: Canary, Share: share}); r.Takes("10.0.0.1") != want {
			t.Errorf("a share of %v takes a client: %t", share, !want)
		}
	}
}

func TestTooManyErrors(t *testing.T) {
	r := Record{Mode: Canary, MaxErrors: 0.01}
	for _, tt := range []struct {
		live, canary Served
		want         bool
	}{
		{Served{100, 0}, Served{19, 19}, false}, // too few to tell
		{Served{100, 0}, Served{20, 4}, false},
		{Served{100, 0}, Served{20, 5}, true},
		{Served{100, 50}, Served{20, 10}, false}, // the others fail as well
		{Served{1000, 10}, Served{1000, 20}, false},
		{Served{1000, 10}, Served{1000, 34}, true},
		{Served{1000, 0}, Served{1000, 11}, true},
		{Served{210, 27}, Served{36, 5}, false}, // by chance
		{Served{}, Served{20, 20}, true},
	} {
		if got := r.TooManyErrors(Counts{Live: tt.live, Canary: tt.canary}); (got != "") != tt.want {
			t.Errorf("%+v and %+v: %q", tt.live, tt.canary, got)
		}
	}
}

// TestSum: what nodes have counted adds up, and examples are kept once.
func TestSum(t *testing.T) {
	d := Difference{Route: "r", NewRoute: "r", Status: 200, NewStatus: 401, Policy: "jwt"}
	a, b := NewTally(), NewTally()
	for range 2 {
		a.Touched()
		a.Differs(d, Example{Method: "GET", URL: "a/1"})
	}
	b.Untouched()
	b.Touched()
	b.Differs(d, Example{Method: "GET", URL: "a/2"})
	b.Undecided("oidc")
	sum := Sum(a.Counts(), b.Counts())
	if sum.Requests != 4 || sum.Decided != 4 || sum.Changed != 3 || sum.Undecided["oidc"] != 1 || len(sum.Findings) != 1 {
		t.Errorf("%+v", sum)
	}
	if f := sum.Findings[0]; f.Count != 3 || len(f.Examples) != 2 || f.Text != "200 → 401, route r, response from the policy jwt" {
		t.Errorf("%+v", f)
	}
}

func TestOver(t *testing.T) {
	now := time.Now()
	for _, tt := range []struct {
		r    Record
		want bool
	}{{Record{}, false}, {Record{Ends: now}, true}, {Record{Ends: now.Add(1)}, false}, {Record{Aborted: "it fails"}, true}} {
		if tt.r.Over(now) != tt.want {
			t.Errorf("%+v is over: %t", tt.r, !tt.want)
		}
	}
}

// TestExamplesAreShort: nodes tell each other all of them, whatever clients send.
func TestExamplesAreShort(t *testing.T) {
	tally := NewTally()
	tally.Differs(Difference{}, Example{URL: "a" + strings.Repeat("é", 10_000), Detail: strings.Repeat("b", 10_000)})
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
		"exercised":            {func(*Record, *Report) {}, Unchanged},
		"a finding":            {func(_ *Record, r *Report) { r.Counts.Changed, r.Skipped = 1, 50 }, Changed},
		"nothing exercised":    {func(_ *Record, r *Report) { r.Exercised = nil }, Inconclusive},
		"one skipped":          {func(_ *Record, r *Report) { r.Skipped = 1 }, Inconclusive},
		"one undecided":        {func(_ *Record, r *Report) { r.Undecided = map[string]uint64{"why": 1} }, Inconclusive},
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
		if r.Conclude(rec, now); r.Verdict != tt.want || r.Untested[0].Kind != "route" {
			t.Errorf("%s: %s %q, untested %v; want %s", name, r.Verdict, r.Reasons, r.Untested, tt.want)
		}
	}
}

// A canary that turns bad after a long healthy run is noticed, and the usual failures of both groups are not.
func TestWindow(t *testing.T) {
	rec, began := &Record{Mode: Canary, MaxErrors: 0.01}, time.Now()
	random := seedtest.Rand(1, 2)
	var w Window
	var c Counts
	serve := func(s *Served, n int, rate float64) {
		for range n {
			if s.Requests++; random.Float64() < rate {
				s.Failures++
			}
		}
	}
	const healthy = 3600
	for second := range healthy + 60 {
		rate := 0.05
		if second >= healthy {
			rate = 0.5
		}
		serve(&c.Live, 40, 0.05)
		serve(&c.Canary, 2, rate)
		if reason := w.TooManyErrors(rec, c, began.Add(time.Duration(second)*time.Second)); reason != "" {
			if second < healthy || rec.TooManyErrors(c) != "" {
				t.Errorf("after %d s: %s; in total: %q", second, reason, rec.TooManyErrors(c))
			}
			return
		}
	}
	t.Error("half of the requests have failed for a minute")
}

func TestHold(t *testing.T) {
	for _, tt := range []struct {
		share  float64
		canary Served
		holds  bool
	}{{0.05, Served{}, false}, {0.05, Served{10, 2}, true}, {1, Served{19, 0}, true}, {1, Served{20, 0}, false}, {1, Served{25, 4}, true}} {
		rec := &Record{Mode: Canary, Share: tt.share, MaxErrors: 0.01, Schedule: &Schedule{Shares: []float64{0.05, 1}, MinRequests: Enough}}
		if why := rec.hold(Counts{Canary: tt.canary}); (why != "") != tt.holds {
			t.Errorf("at %v with %+v: %q", tt.share, tt.canary, why)
		}
		if why := rec.hold(Counts{Canary: tt.canary, Unanswered: ByGroup{Canary: 3}}); why == "" {
			t.Errorf("at %v with %+v, it advances although requests hang", tt.share, tt.canary)
		}
	}
}
