package change_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

func serviceChange(name, url string) change.Change {
	return change.Change{Object: &resource.Service{Name: name, Namespace: "default", URLs: []string{url}}}
}

func isStored(t *testing.T, store change.Store, key resource.Key) bool {
	t.Helper()
	found := false
	if err := store.DB().View(func(r *state.Reader) (err error) {
		_, found, err = r.Get(key)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return found
}

// TestPromote: nothing of a candidate is stored before it is promoted, and then all of it, for what it was made for.
func TestPromote(t *testing.T) {
	for name, tt := range map[string]struct {
		meanwhile []change.Change
		want      string // the error
	}{
		"as it was":            {},
		"something else":       {meanwhile: []change.Change{serviceChange("other", "http://o")}},
		"what it changes":      {[]change.Change{serviceChange("a", "http://c")}, "service a is at version"},
		"what it leaves alone": {[]change.Change{serviceChange("b", "http://c")}, "service b is at version"},
		"what it creates":      {[]change.Change{serviceChange("new", "http://c")}, "service already exists: new"},
	} {
		t.Run(name, func(t *testing.T) {
			store, seal := changetest.New(t), &sealer{}
			w := change.Writer{Trusted: true, Store: &spy{t, store}, Sealer: seal}
			if _, err := w.Apply(
				t.Context(),
				serviceChange("a", "http://a"),
				serviceChange("b", "http://b"),
			); err != nil {
				t.Fatal(err)
			}

			rec := &candidate.Record{Mode: candidate.Canary}
			tried := []change.Change{
				serviceChange("a", "http://a2"),
				serviceChange("b", "http://b"),
				serviceChange("new", "http://n"),
				{Object: secret("hunter2")},
			}
			if _, err := w.StartCandidate(t.Context(), rec, tried...); err != nil {
				t.Fatal(err)
			}
			if len(rec.Changes) != 3 {
				t.Errorf("the candidate has the changes %v, want 3", rec.Changes)
			}
			if isStored(t, store, secret("").Key()) {
				t.Error("StartCandidate stored the secret, want it withheld until the promotion")
			}

			if len(tt.meanwhile) > 0 {
				if _, err := w.Apply(t.Context(), tt.meanwhile...); err != nil {
					t.Fatal(err)
				}
			}

			changes, results, err := w.Promote(t.Context(), rec.ID)
			if tt.want != "" {
				wantError(t, err, resource.Conflict, tt.want)
				if isStored(t, store, secret("").Key()) {
					t.Error("Promote stored the secret despite the conflict, want nothing stored")
				}
				return
			}

			if err != nil {
				t.Fatalf("Promote: %v", err)
			}
			if len(changes) != 3 {
				t.Fatalf("Promote returned the changes %+v, want 3", changes)
			}
			if len(results.Each) != 3 {
				t.Fatalf("Promote returned the results %+v, want 3", results)
			}
			if isStored(t, store, change.CandidateKey("")) {
				t.Fatal("the candidate is still stored after Promote, want it removed")
			}

			s := results.Each[2].Object.(*resource.Secret)
			if got, err := seal.Open(s.Key(), "data", s.Data); got != "hunter2" {
				t.Errorf("opening the promoted secret = %q, %v; want hunter2", got, err)
			}
		})
	}
}

// TestOneCandidateAtATime: there is one at a time, and whoever wants another is told whose it is.
func TestOneCandidateAtATime(t *testing.T) {
	w := change.Writer{Trusted: true, Store: changetest.New(t)}
	var rec candidate.Record // the last one that has started
	try := func(next candidate.Record, name string) error {
		_, err := w.StartCandidate(t.Context(), &next, serviceChange(name, "http://a"))
		if err == nil {
			rec = next
		}
		return err
	}
	if err := try(candidate.Record{Author: "token/ada"}, "a"); err != nil {
		t.Fatal(err)
	}

	err := try(candidate.Record{}, "b")
	conflict, ok := errors.AsType[*resource.Error](err)
	if !ok {
		t.Fatalf("starting a second candidate = %v, want a *resource.Error", err)
	}
	if conflict.Code != resource.Conflict {
		t.Fatalf("starting a second candidate = %v (%s), want Conflict", conflict, conflict.Code)
	}
	if !strings.Contains(conflict.Message, "token/ada") {
		t.Fatalf("the conflict says %q, want it to name token/ada", conflict.Message)
	}
	if conflict.Cause != resource.CandidateActive {
		t.Errorf("the cause is %q, want %q", conflict.Cause, resource.CandidateActive)
	}

	if _, err := w.EndCandidate(t.Context(), rec.ID); err != nil {
		t.Fatal(err)
	}
	if _, err := w.EndCandidate(t.Context(), rec.ID); resource.CodeOf(err) != resource.NotFound {
		t.Errorf("second EndCandidate = %v, want NotFound", err)
	}
	if err := try(candidate.Record{Ends: time.Now()}, "b"); err != nil {
		t.Fatal(err)
	}

	if err := try(candidate.Record{Mode: candidate.Canary}, "c"); err != nil {
		t.Errorf("starting a candidate after one that has expired: %v", err)
	}
	for _, want := range []bool{true, false} {
		if first, err := w.AbortCandidate(t.Context(), rec.ID, "it fails", false); first != want || err != nil {
			t.Errorf("AbortCandidate = %t, %v; want %t, nil", first, err, want)
		}
	}

	if _, _, err := w.Promote(t.Context(), rec.ID); resource.CodeOf(err) != resource.Conflict {
		t.Errorf("Promote of an aborted candidate = %v, want Conflict", err)
	}
}
