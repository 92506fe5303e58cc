package change_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

func (f *fleet) must(_ any, err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// Each step is "action resources -> stored". A and B start with files, which begin as s=1 x=1.
func TestFilesDoNotApplyCanaries(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string][]string{
		"running":           {"canary s=2 x=2", "A s=2 x=2 -> s=1 x=1", "promote -> s=2 x=2"},
		"aborted":           {"canary s=2 x=2", "abort", "A s=2 x=2", "B s=2 x=2", "reload s=2 x=2 -> s=1 x=1"},
		"an earlier canary": {"canary s=2", "abort", "canary s=3", "promote", "A s=2 -> s=3 x=1"},
		"hotfix":            {"canary s=2", "cli s=3", "abort", "A s=2 -> s=3 x=1"},
		"unrelated edit":    {"canary s=2", "abort", "A s=2 x=2 -> s=1 x=2"},
		"fixed":             {"canary s=2 x=2", "abort", "A s=2 x=2", "A s=3 x=3 -> s=3 x=3"},
		"partly edited": {
			"canary s=2 x=2", "abort", "A s=2 x=3 -> s=1 x=1", "reload s=2 x=1 -> s=1 x=1", "reload s=2 x=3 -> s=1 x=1",
		},
		"of an older node": {
			"canary s=2 x=2", "unrecorded s x", "A s=2 x=2 -> s=1 x=1", "abort", "A s=2 x=2 -> s=1 x=1",
		},
		"needed by an edit": {"cli s", "canary s=2", "abort", "A s=2 r=1 x=2 -> x=2"},
		"forced":            {"canary s=2", "abort", "cli s=2", "A s=2", "A s=3", "A s=2 -> s=2 x=1"},
		"promoted later":    {"canary s=2", "abort", "canary s=2", "promote", "A s=3", "A s=2 -> s=2 x=1"},
		"a rollback":        {"A s=2", "canary s=1", "abort", "A s=1 -> s=2 x=1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f, rec := newFleet(t), &candidate.Record{Mode: candidate.Canary}
			f.load("A", change.LoadEdits, "s=1", "x=1")
			for _, step := range steps {
				action, want, checked := strings.Cut(step, " -> ")
				switch words := strings.Fields(action); words[0] {
				case "canary":
					f.must(f.StartCandidate(f.adminContext(), rec, fleetChanges(words[1:])...))
				case "unrecorded":
					for _, c := range fleetChanges(words[1:]) {
						key := resource.Key{
							Kind: state.Listed, Namespace: "canary", Name: c.Key.Kind + "/default/" + c.Key.Name,
						}
						f.propose(state.Command{Ops: []state.Op{state.Delete(key, state.Condition{})}})
					}

				case "abort":
					f.must(f.EndCandidate(f.adminContext(), rec.ID))
				case "promote":
					_, results, err := f.Promote(f.adminContext(), rec.ID)
					f.must(results, err)

				case "cli":
					f.command(words[1:]...)
				case "reload":
					if warnings := f.load("A", change.LoadAndRestore, words[1:]...).Warnings; len(warnings) != 1 {
						t.Errorf("%s: warnings %q", step, warnings)
					}

				default:
					f.load(words[0], change.LoadEdits, words[1:]...)
				}

				if got := f.stored(); checked && got != want {
					t.Fatalf("%s: the store has %q", step, got)
				}
			}
		})
	}
}

// Applying the node's own edited files gets no warning, and counts as loading them.
func TestApplyOwnFiles(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.load("A", change.LoadEdits, "s=1", "r=1", "x=1")
	f.load("B", change.LoadEdits, "s=1", "r=1", "x=1")

	f.ReadFiles = func() (string, []change.Listed, error) {
		return "A", []change.Listed{
			{Object: fleetObject("s=2"), File: "f.yaml"}, {Object: fleetObject("x=2"), File: "f.yaml"},
		}, nil
	}

	ctx := state.WithOrigin(
		change.WithStrictness(f.adminContext(), lint.Options{Strict: true}), state.Origin{Source: "file"},
	)
	for _, other := range []string{"s=3", "x=3", "x"} {
		if _, err := f.Plan(ctx, fleetChanges([]string{other})...); err == nil ||
			!strings.Contains(err.Error(), "change the file too") {
			t.Errorf("strict Plan of %s = %v, want an error that says to change the file too", other, err)
		}
	}

	f.must(f.Apply(ctx, fleetChanges([]string{"s=2", "r", "x=2"})...))
	f.load("B", change.LoadAndRestore, "s=1", "r=1", "x=1")
	if f.stored() != "s=2 x=2" {
		t.Errorf("after a reload with the earlier file, the store has %q, want s=2 x=2", f.stored())
	}

	f.command("s=1")
	f.load("A", change.LoadEdits, "s=2", "x=2")
	if f.stored() != "s=1 x=2" {
		t.Errorf("after a revert and a restart, the store has %q, want s=1 x=2", f.stored())
	}
}

func TestRehearsalOfOwnFilesWarns(t *testing.T) {
	t.Parallel()
	for route, want := range map[string]int{"r=1": 1, "r=2": 0} {
		f := newFleet(t)
		f.load("A", change.LoadEdits, "s=1")
		f.ReadFiles = func() (string, []change.Listed, error) {
			return "A", []change.Listed{{Object: fleetObject("s=1")}, {Object: fleetObject("r=1")}}, nil
		}

		ctx := state.WithOrigin(f.adminContext(), state.Origin{Source: "file"})
		results, err := f.StartCandidate(
			ctx, &candidate.Record{Mode: candidate.Rehearsal}, fleetChanges([]string{"s=1", route})...,
		)
		if err != nil || len(results.Warnings) != want {
			t.Errorf("%s: error %v, warnings %q", route, err, results.Warnings)
		}
	}
}

// An automatic promotion is aborted where the command that started the canary would now fail.
func TestPromotionChecks(t *testing.T) {
	t.Parallel()
	token := func(role, namespace string) change.Change {
		return change.Change{
			Object: &resource.Token{
				Name: "k", Role: role, Namespaces: []string{namespace}, Value: "a-token-that-is-long-enough",
			},
		}
	}

	for _, tt := range []struct {
		meanwhile change.Change
		aborted   string
	}{
		{token("write", "default"), ""},
		{token("write", "other"), "may no longer make its changes"},
		{token("read", "*"), "may no longer make its changes"},
		{change.Change{Key: fleetObject("k").Key()}, "was deleted or has expired"},
		{change.Change{Key: fleetObject("x").Key()}, "secret x does not exist"},
	} {
		f := newFleet(t)
		f.must(f.Apply(
			t.Context(), change.Change{Object: &resource.Namespace{Name: "other"}}, token("write", "*"),
			change.Change{Object: fleetObject("x=1")},
		))

		service := fleetObject("s=1").(*resource.Service)
		service.URLs, service.Credential = []string{"https://a"}, []byte(`{"secret":"x"}`)
		rec := &candidate.Record{
			Mode:     candidate.Canary,
			Author:   "token/k",
			Share:    1,
			Schedule: &candidate.Schedule{Shares: []float64{1}, Step: time.Second},
		}

		f.must(f.StartCandidate(
			change.WithStrictness(
				f.adminContext(),
				lint.Options{Strict: true},
			),
			rec,
			change.Change{Object: service},
		))
		f.must(f.Apply(t.Context(), tt.meanwhile))
		_, err := f.Advance(t.Context(), rec)
		left, _ := change.StoredCandidates(f.store.DB())
		if got, want := isStored(t, f.store, service.Key()), tt.aborted == ""; got != want {
			t.Errorf("case %q: service stored by Advance = %t, want %t (error: %v)", tt.aborted, got, want, err)
		}
		if len(left) > 0 && !strings.Contains(left[0].Aborted, tt.aborted) {
			t.Errorf("reason for the abort = %q, want %q (error of Advance: %v)", left[0].Aborted, tt.aborted, err)
		}
	}
}

// An edit that is valid only together with a withheld one does not keep the node from starting.
func TestStartWithDependentEdit(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	collection := func(typ string) resource.Object {
		obj, err := resource.Decode(
			resource.MustKind("collection"),
			[]byte(`{"name":"c","namespace":"default","schema":{"type":"`+typ+`"}}`),
			resource.Strict,
		)
		f.must(obj, err)
		return obj
	}

	doc, err := resource.Decode(
		resource.MustKind("document"),
		[]byte(`{"id":"d","collection":"c","namespace":"default","data":1}`),
		resource.Strict,
	)

	f.must(doc, err)
	f.must(f.Apply(t.Context(), change.Change{Object: collection("string")}))
	f.must(
		f.StartCandidate(
			t.Context(),
			&candidate.Record{Mode: candidate.Canary},
			change.Change{Object: collection("number")},
		),
	)
	loaded, err := f.LoadFiles(
		t.Context(),
		"A",
		change.Files{Listed: []change.Listed{{Object: collection("number")}, {Object: doc}}},
		change.LoadEdits,
	)
	if err != nil {
		t.Fatalf("loading a document that needs the canary's schema: %v", err)
	}

	if len(loaded.Warnings) != 2 {
		t.Errorf("LoadFiles gave the warnings %q, want 2", loaded.Warnings)
	}
	if isStored(t, f.store, doc.Key()) {
		t.Error("LoadFiles stored the document, want it withheld with the canary's schema")
	}
}

// The leader promotes a canary long after the command that started it, with that command's --strict and --ignore.
func TestPromotionKeepsItsFindingOptions(t *testing.T) {
	const dropped = "dropped-header"
	for name, tt := range map[string]struct {
		options  lint.Options
		appears  lint.Rule // while the canary runs
		promoted bool
	}{
		"strict":  {lint.Options{Strict: true}, dropped, false},
		"lenient": {lint.Options{}, dropped, true},
		"ignored": {lint.Options{Strict: true, Ignore: []string{"guard-removed"}}, lint.GuardRemoved, true},
		"other":   {lint.Options{Strict: true, Ignore: []string{dropped}}, lint.GuardRemoved, false},
	} {
		f := newFleet(t)
		service := fleetObject("s=1")
		rec := &candidate.Record{
			Mode: candidate.Canary, Share: 1, Schedule: &candidate.Schedule{Shares: []float64{1}, Step: time.Second},
		}

		f.must(
			f.StartCandidate(change.WithStrictness(f.adminContext(), tt.options), rec, change.Change{Object: service}),
		)
		f.Code = code{check: func([]change.Change) (lint.Findings, error) {
			return lint.Findings{tt.appears.New("a warning")}, nil
		}}
		if _, err := f.Advance(t.Context(), rec); isStored(t, f.store, service.Key()) != tt.promoted {
			t.Errorf("%s: error %v, want promoted: %t", name, err, tt.promoted)
		}
	}
}

// A command that adjusts a canary cannot make it less strict, so it must keep what the first command has accepted.
func TestAdjustedCanaryKeepsIgnoredRules(t *testing.T) {
	adjusted := &candidate.Record{Ignore: []string{"unknown-method"}}
	adjusted.InheritUnsetLimits(&candidate.Record{Strict: true, Ignore: []string{"dropped-header"}})
	if !adjusted.Strict || !slices.Equal(adjusted.Ignore, []string{"dropped-header", "unknown-method"}) {
		t.Errorf("got %+v", adjusted)
	}
}
