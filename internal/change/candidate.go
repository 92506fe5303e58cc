package change

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// CandidateKey is where the candidate of a namespace is stored, or that of all namespaces.
func CandidateKey(namespace string) resource.Key {
	return resource.Key{Kind: state.Candidate, Namespace: namespace, Name: "candidate"}
}

// Candidate is a stored candidate.
type Candidate struct {
	*candidate.Record
	// Version is for conditions.
	Version uint64
}

func (c *Candidate) key() resource.Key { return CandidateKey(c.Namespace) }

// Candidates reads all candidates, the oldest first.
func Candidates(r *state.Reader) (all []*Candidate, err error) {
	for rec, err := range r.List(state.Candidate, "") {
		if err != nil {
			return nil, err
		}
		c := &Candidate{Record: new(candidate.Record), Version: rec.Version}
		if err := json.Unmarshal(rec.Data, c.Record); err != nil {
			return nil, fmt.Errorf("the stored candidate: %w", err)
		}
		all = append(all, c)
	}
	slices.SortStableFunc(all, func(a, b *Candidate) int { return a.Began.Compare(b.Began) })
	return all, nil
}

// StoredCandidates is [Candidates] in a view of its own.
func StoredCandidates(db *state.DB) (all []*Candidate, err error) {
	err = db.View(func(r *state.Reader) (err error) {
		all, err = Candidates(r)
		return err
	})
	return all, err
}

// candidateByID fails with the code not_found if there is no such candidate.
func candidateByID(db *state.DB, id string) (*Candidate, error) {
	all, err := StoredCandidates(db)
	if i := slices.IndexFunc(all, func(c *Candidate) bool { return c.ID == id }); i >= 0 {
		return all[i], nil
	}
	return nil, cmp.Or(err, ErrNoCandidate())
}

// ErrNoCandidate returns the error for a candidate that does not exist.
func ErrNoCandidate() error { return resource.Errorf(resource.NotFound, "there is no candidate") }

// Operations are those of a candidate. What it leaves as it is comes as a condition.
func Operations(c *candidate.Record) ([]state.Op, error) {
	cmd, err := state.Decode(c.Command)
	if err != nil {
		return nil, fmt.Errorf("the stored candidate: %w", err)
	}
	return cmd.Ops, nil
}

func putCandidateOp(c *candidate.Record, version uint64) (state.Op, error) {
	data, err := json.Marshal(c)
	return state.Op{Key: CandidateKey(c.Namespace), Data: data, If: state.IfVersion(version)}, err
}

// withCanaryEvent has the history record what the next command does to a canary, if all nodes can.
func withCanaryEvent(ctx context.Context, db *state.DB, c *candidate.Record, action, detail string) context.Context {
	if c.Mode != candidate.Canary || db.UsedLevel() < state.LevelRollouts {
		return ctx
	}
	origin := state.OriginOf(ctx)
	origin.Canary = state.CanaryEvent{ID: c.ID, Namespace: c.Namespace, Action: action, Detail: detail}
	return state.WithOrigin(ctx, origin)
}

// describeShare describes the share of a canary for the history.
func describeShare(c *candidate.Record) string { return candidate.Portion(c.Share, c.By) }

// CanaryEnd finds the transaction that has promoted or aborted a canary, or nil.
func CanaryEnd(db *state.DB, id string) (end *state.Transaction, err error) {
	err = db.View(func(r *state.Reader) error {
		for t, err := range r.History(0) {
			if err != nil {
				return err
			}
			if t.Canary.ID != id {
				continue
			}
			if t.Canary.Action == candidate.Promoted || t.Canary.Action == candidate.Aborted {
				end = t
			}
			break
		}
		return nil
	})
	return end, err
}

// currentDB returns the state once this node has all committed changes.
func (w *Writer) currentDB(ctx context.Context) (*state.DB, error) {
	db := w.Store.DB()
	if db == nil {
		return nil, resource.Errorf(resource.NoLeader, "the store is not open yet")
	}
	if node, ok := w.Store.(follower); ok {
		return db, node.Barrier(ctx)
	}
	return db, nil
}

// commitCandidateOps proposes operations on candidates, and waits until this node serves by them.
func (w *Writer) commitCandidateOps(ctx context.Context, ops ...state.Op) (index uint64, err error) {
	outcome, err := w.Store.Propose(ctx, ops...)
	err = cmp.Or(err, outcome.Err)
	if err != nil || w.Code == nil {
		return outcome.Index, err
	}
	return outcome.Index, w.Code.Live(ctx, outcome.Index)
}
