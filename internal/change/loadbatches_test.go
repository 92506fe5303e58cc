package change_test

import (
	"context"
	"errors"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// countingCode counts the resources that it checks.
type countingCode struct{ checked int }

func (c *countingCode) Check(_ context.Context, _ *state.DB, changes []change.Change) (lint.Findings, error) {
	c.checked += len(changes)
	return nil, nil
}

func (*countingCode) WaitUntilLive(context.Context, uint64) error { return nil }

func TestLoadChecksOnlyEdits(t *testing.T) {
	f, code := newFleet(t), new(countingCode)
	f.load("A", change.LoadEdits, "s=1", "r=1")
	f.Code = code
	f.load("A", change.LoadEdits, "s=1", "r=1")
	f.load("B", change.LoadEdits, "s=1", "r=1")
	f.load("A", change.LoadAndRestore, "s=1", "r=2")
	if code.checked != 1 {
		t.Errorf("checked %d resources after one edit, want 1", code.checked)
	}

	_, err := f.LoadFiles(
		t.Context(),
		"A",
		change.Files{Listed: []change.Listed{{Object: fleetObject("s=1"), MustRevalidate: true}}},
		change.LoadAndRestore,
	)
	if err != nil || code.checked != 2 {
		t.Errorf("no check for a new configuration: %v", err)
	}
}

// interruptingCode fails each check once stop reports true.
type interruptingCode struct {
	countingCode
	stop func() bool
}

func (c *interruptingCode) Check(context.Context, *state.DB, []change.Change) (lint.Findings, error) {
	if c.stop() {
		return nil, errors.New("interrupted")
	}
	return nil, nil
}

func TestLoadAfterInterruption(t *testing.T) {
	for _, v := range []string{"1", "2", "3"} {
		f := newFleet(t)
		f.Limits.Operations = 1
		f.load("A", change.LoadEdits, "s=1", "r=1")
		f.Code = &interruptingCode{stop: func() bool { return f.stored() == "s=2 r=1" }}
		_, err := f.LoadFiles(
			t.Context(),
			"A",
			change.Files{Listed: []change.Listed{{Object: fleetObject("s=2")}, {Object: fleetObject("r=2")}}},
			change.LoadEdits,
		)
		if err == nil {
			t.Fatal("the load was not interrupted")
		}

		f.Code = nil
		f.load("A", change.LoadEdits, "s="+v, "r="+v)
		if got := f.stored(); got != "s="+v+" r="+v {
			t.Errorf("a start with version %s of the files left %s", v, got)
		}
	}
}

func TestLoadInBatches(t *testing.T) {
	f := newFleet(t)
	f.Limits.Operations = 1
	before := f.store.DB().AppliedIndex()
	_, err := f.LoadFiles(
		t.Context(),
		"A",
		change.Files{Listed: []change.Listed{{Object: fleetObject("s2=1")}, {Object: fleetObject("r=1")}}},
		change.LoadEdits,
	)
	if err == nil || f.store.DB().AppliedIndex() != before {
		t.Fatalf("the second batch lacks its service; stored %q, error %v", f.stored(), err)
	}

	f.load("A", change.LoadEdits, "s=1", "r=1")
	if n := f.store.DB().AppliedIndex() - before; n != 4 {
		t.Errorf("%d commands, want the node's record, two batches and their listings", n)
	}
	f.command("r")
	if skipped := f.load("A", change.LoadEdits, "s=1", "r=1").Skipped; len(skipped) != 1 {
		t.Errorf("a restart undid a deletion: %s", f.stored())
	}
}
