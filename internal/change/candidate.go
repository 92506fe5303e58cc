package change

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/state"
)

// CandidateKey is where the candidate is stored.
func CandidateKey() resource.Key { return resource.Key{Kind: state.Candidate, Name: "candidate"} }

// Candidate reads the candidate; nil if there is none. The version is for conditions.
func Candidate(r *state.Reader) (c *candidate.Record, version uint64, err error) {
	rec, found, err := r.Get(CandidateKey())
	if err != nil || !found {
		return nil, 0, err
	}
	if err := json.Unmarshal(rec.Data, &c); err != nil {
		return nil, 0, fmt.Errorf("the stored candidate: %w", err)
	}
	return c, rec.Version, nil
}

// storedCandidate is [Candidate] in a view of its own.
func storedCandidate(db *state.DB) (c *candidate.Record, version uint64, err error) {
	err = db.View(func(r *state.Reader) (err error) {
		c, version, err = Candidate(r)
		return err
	})
	return c, version, err
}

// Operations are those of a candidate. What it leaves as it is comes as a condition.
func Operations(c *candidate.Record) ([]state.Op, error) {
	cmd, err := state.Decode(c.Command)
	if err != nil {
		return nil, fmt.Errorf("the stored candidate: %w", err)
	}
	return cmd.Ops, nil
}

// Try stores changes as the candidate c, after the checks that [Writer.Apply] makes. They are made by
// [Writer.Promote], if what they were checked against is still the same then. When it returns without error, this
// node tries the candidate. The ID, the beginning and the changes of c are set.
func (w *Writer) Try(ctx context.Context, c *candidate.Record, changes ...Change) (results Results, err error) {
	if len(changes) >= state.MaxOps {
		return results, resource.Errorf(resource.TooLarge, "a candidate must have fewer than %d resources", state.MaxOps)
	}
	err = w.attempts(ctx, changes, func(a *attempt) error {
		results, err = a.try(ctx, c)
		return err
	})
	return results, err
}

func (a *attempt) try(ctx context.Context, c *candidate.Record) (Results, error) {
	warnings, err := a.look(ctx)
	if err != nil {
		return Results{}, err
	}
	cond, err := a.vacancy()
	if err != nil {
		return Results{}, err
	}
	if err := a.fillSecrets(a.writer.sealed(ctx)); err != nil {
		return Results{}, err
	}
	if err := a.found.err(); err != nil {
		return Results{}, err
	}
	if err := a.pin(c); err != nil {
		return Results{}, err
	}
	c.ID, c.Began = rand.Text(), time.Now().UTC()
	if c.Command, err = (&state.Command{Ops: a.ops, Time: c.Began}).Encode(); err != nil {
		return Results{}, err
	}
	data, err := json.Marshal(c)
	if err != nil {
		return Results{}, err
	}
	a.agreed = true
	outcome, err := a.writer.Store.Propose(ctx, state.Op{Key: CandidateKey(), Data: data, If: cond})
	if err = cmp.Or(err, outcome.Err); err != nil {
		return Results{Index: outcome.Index}, err
	}
	results := Results{Index: outcome.Index, Warnings: warnings}
	if a.writer.Code == nil {
		return results, nil
	}
	return results, a.writer.Code.Live(ctx, outcome.Index)
}

// vacancy is the condition that there is no other candidate.
func (a *attempt) vacancy() (state.Condition, error) {
	other, version, err := storedCandidate(a.db)
	if other != nil && !other.Over(time.Now()) {
		err = resource.Errorf(resource.Conflict, "another candidate is active%s, since %s: promote or abort it first",
			by(other.Author), other.Began.Format(time.RFC3339))
	}
	return state.IfVersion(version), err
}

// pin makes the operations ones for what is stored now, and notes what they would do.
func (a *attempt) pin(c *candidate.Record) error {
	c.Changes = nil
	err := a.db.View(func(r *state.Reader) error {
		for i, op := range a.ops {
			p, err := planned(r, op)
			if err != nil {
				return err
			}
			cond := state.IfVersion(p.Version)
			if !p.Changed {
				a.ops[i] = state.Require(op.Key, cond)
				continue
			}
			a.ops[i].If = cond
			c.Changes = append(c.Changes, describe(op, p.Created))
		}
		return nil
	})
	if err == nil && len(c.Changes) == 0 {
		return resource.Errorf(resource.BadRequest, "the candidate has no changes")
	}
	return err
}

func describe(op state.Op, created bool) candidate.Change {
	one := candidate.Change{Kind: op.Key.Kind, Key: op.Key.Fields(), Action: "changed"}
	switch {
	case op.Delete:
		one.Action = "deleted"
	case created:
		one.Action = "created"
	}
	return one
}

// errNoCandidate is for those who want to do something with it.
func errNoCandidate() error { return resource.Errorf(resource.NotFound, "there is no candidate") }

// Promote makes the changes of the candidate, and removes it, in one command. It returns them with what has become
// of each.
func (w *Writer) Promote(ctx context.Context) ([]Change, Results, error) {
	a := w.attempt(nil)
	if a.db = w.Store.DB(); a.db == nil {
		return nil, Results{}, resource.Errorf(resource.NoLeader, "the store is not open yet")
	}
	if f, ok := w.Store.(follower); ok {
		if err := f.Barrier(ctx); err != nil {
			return nil, Results{}, err
		}
	}
	if err := a.adopt(); err != nil {
		return nil, Results{}, err
	}
	if err := allowed(ctx, a.changes); err != nil {
		return nil, Results{}, err
	}
	warnings, err := a.compile(ctx)
	if err != nil {
		return nil, Results{}, changed(err)
	}
	files, err := a.fileWarnings(ctx)
	if err != nil {
		return nil, Results{}, err
	}
	warnings = append(warnings, files...)
	if err := CheckStrict(ctx, warnings); err != nil {
		return nil, Results{}, err
	}
	results, err := a.propose(ctx, warnings)
	switch resource.CodeOf(err) {
	case resource.PreconditionFailed, resource.Conflict, resource.NotFound, resource.ValidationFailed, resource.InUse:
		err = changed(err)
	}
	return a.changes, results, err
}

// adopt takes over what the candidate would do.
func (a *attempt) adopt() error {
	c, version, err := storedCandidate(a.db)
	switch {
	case err != nil:
		return err
	case c == nil:
		return errNoCandidate()
	case c.Aborted != "":
		return resource.Errorf(resource.Conflict, "the candidate was aborted: %s", c.Aborted)
	}
	ops, err := Operations(c)
	if err != nil {
		return err
	}
	for _, op := range ops {
		if op.Only {
			a.beside = append(a.beside, op)
			continue
		}
		one, err := changeOf(op)
		if err != nil {
			return err
		}
		a.ops, a.changes = append(a.ops, op), append(a.changes, one)
	}
	a.beside = append(a.beside, state.Delete(CandidateKey(), state.Condition{Mode: state.AtVersion, Version: version}))
	return nil
}

func changeOf(op state.Op) (Change, error) {
	if op.Delete {
		return Change{Key: op.Key}, nil
	}
	obj, err := resource.DecodeStored(resource.MustKind(op.Key.Kind), op.Data)
	return Change{Object: obj, Increment: op.Increment}, err
}

// changed says why a candidate cannot be promoted that could be tried.
func changed(err error) error {
	return &resource.Error{
		Code: resource.Conflict, Err: err,
		Message: fmt.Sprintf("nothing was changed, because the candidate is out of date: %v; create it again", err),
	}
}

// by names an author, if there is one.
func by(author string) string {
	if author == "" {
		return ""
	}
	return " by " + author
}

// EndCandidate removes the candidate.
func (w *Writer) EndCandidate(ctx context.Context) (index uint64, err error) {
	outcome, err := w.Store.Propose(ctx, state.Delete(CandidateKey(), state.Condition{}))
	if err = cmp.Or(err, outcome.Err); resource.CodeOf(err) == resource.NotFound {
		err = errNoCandidate()
	}
	if err == nil && w.Code != nil {
		err = w.Code.Live(ctx, outcome.Index)
	}
	return outcome.Index, err
}

// AbortCandidate notes why a candidate has ended. It tells whether it was the first to do so.
func (w *Writer) AbortCandidate(ctx context.Context, id, reason string) (first bool, err error) {
	c, version, err := storedCandidate(w.Store.DB())
	if err != nil || c == nil || c.ID != id || c.Aborted != "" {
		return false, err
	}
	c.Aborted = reason
	data, err := json.Marshal(c)
	if err != nil {
		return false, err
	}
	outcome, err := w.Store.Propose(ctx, state.Op{Key: CandidateKey(), Data: data, If: state.Condition{Mode: state.AtVersion, Version: version}})
	if err = cmp.Or(err, outcome.Err); resource.CodeOf(err) == resource.PreconditionFailed {
		return false, nil
	}
	return err == nil, err
}
