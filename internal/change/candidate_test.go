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

func aService(name, url string) change.Change {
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
		"something else":       {meanwhile: []change.Change{aService("other", "http://o")}},
		"what it changes":      {[]change.Change{aService("a", "http://c")}, "service a is at version"},
		"what it leaves alone": {[]change.Change{aService("b", "http://c")}, "service b is at version"},
		"what it creates":      {[]change.Change{aService("new", "http://c")}, "service already exists: new"},
	} {
		t.Run(name, func(t *testing.T) {
			store, seal := changetest.New(t), &sealer{}
			w := change.Writer{Trusted: true, Store: &spy{t, store}, Sealer: seal}
			if _, err := w.Apply(t.Context(), aService("a", "http://a"), aService("b", "http://b")); err != nil {
				t.Fatal(err)
			}

			rec := &candidate.Record{Mode: candidate.Canary}
			tried := []change.Change{
				aService("a", "http://a2"),
				aService("b", "http://b"),
				aService("new", "http://n"),
				{Object: secret("hunter2")},
			}
			if _, err := w.StartCandidate(t.Context(), rec, tried...); err != nil {
				t.Fatal(err)
			}
			if len(rec.Changes) != 3 || isStored(t, store, secret("").Key()) {
				t.Errorf("it would do %v, and has perhaps done something", rec.Changes)
			}

			if len(tt.meanwhile) > 0 {
				if _, err := w.Apply(t.Context(), tt.meanwhile...); err != nil {
					t.Fatal(err)
				}
			}

			changes, results, err := w.Promote(t.Context(), rec.ID)
			if tt.want != "" {
				if resource.CodeOf(err) != resource.Conflict || !strings.Contains(err.Error(), tt.want) ||
					isStored(t, store, secret("").Key()) {
					t.Errorf("error %v, want %s", err, tt.want)
				}
				return
			}
			if err != nil || len(changes) != 3 || len(results.Each) != 3 ||
				isStored(t, store, change.CandidateKey("")) {
				t.Fatalf("%v, results %+v", err, results)
			}

			s := results.Each[2].Object.(*resource.Secret)
			if got, err := seal.Open(s.Key(), "data", s.Data); got != "hunter2" {
				t.Error("the secret is another one:", err)
			}
		})
	}
}

// TestOneCandidate: there is one at a time, and whoever wants another is told whose it is.
func TestOneCandidate(t *testing.T) {
	w := change.Writer{Trusted: true, Store: changetest.New(t)}
	var rec candidate.Record // the last one that has started
	try := func(next candidate.Record, name string) error {
		_, err := w.StartCandidate(t.Context(), &next, aService(name, "http://a"))
		if err == nil {
			rec = next
		}
		return err
	}
	if err := try(candidate.Record{Author: "token/ada"}, "a"); err != nil {
		t.Fatal(err)
	}

	conflict, ok := errors.AsType[*resource.Error](try(candidate.Record{}, "b"))
	if !ok || conflict.Code != resource.Conflict || !strings.Contains(conflict.Message, "token/ada") {
		t.Fatalf("error %v", conflict)
	}
	if conflict.Cause != resource.CandidateActive {
		t.Errorf("the cause is %q, want %q", conflict.Cause, resource.CandidateActive)
	}

	if _, err := w.EndCandidate(t.Context(), rec.ID); err != nil {
		t.Fatal(err)
	}
	if _, err := w.EndCandidate(t.Context(), rec.ID); resource.CodeOf(err) != resource.NotFound {
		t.Errorf("error %v", err)
	}
	if err := try(candidate.Record{Ends: time.Now()}, "b"); err != nil {
		t.Fatal(err)
	}

	if err := try(candidate.Record{Mode: candidate.Canary}, "c"); err != nil {
		t.Errorf("the one that is over stands in the way: %v", err)
	}
	for _, want := range []bool{true, false} {
		if first, err := w.AbortCandidate(t.Context(), rec.ID, "it fails", false); first != want || err != nil {
			t.Errorf("aborted: %t, %v", first, err)
		}
	}

	if _, _, err := w.Promote(t.Context(), rec.ID); resource.CodeOf(err) != resource.Conflict {
		t.Errorf("one that was aborted is promoted: %v", err)
	}
}
