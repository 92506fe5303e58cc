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

// CandidateKey returns the key under which the candidate of a namespace is stored. The empty namespace stands for a
// candidate that covers all namespaces.
func CandidateKey(namespace string) resource.Key {
	return resource.Key{Kind: state.Candidate, Namespace: namespace, Name: "candidate"}
}

// Candidate is a stored candidate: a change under test in a rehearsal or canary.
type Candidate struct {
	*candidate.Record
	// Version is the version of the stored record, for use in preconditions.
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

// StoredCandidates calls [Candidates] in a new read transaction.
func StoredCandidates(db *state.DB) (all []*Candidate, err error) {
	err = db.View(func(r *state.Reader) (err error) {
		all, err = Candidates(r)
		return err
	})
	return all, err
}

// candidateByID returns the stored candidate with an ID. It fails with the code not_found if there is none.
func candidateByID(db *state.DB, id string) (*Candidate, error) {
	all, err := StoredCandidates(db)
	if i := slices.IndexFunc(all, func(c *Candidate) bool { return c.ID == id }); i >= 0 {
		return all[i], nil
	}
	return nil, cmp.Or(err, ErrNoCandidate())
}

// ErrNoCandidate returns the error for a candidate that does not exist.
func ErrNoCandidate() error { return resource.Errorf(resource.NotFound, "there is no candidate") }

// CandidateOps decodes the operations that promoting a candidate would commit. For a resource that the candidate lists
// but does not change, the operation is only a precondition.
func CandidateOps(c *candidate.Record) ([]state.Op, error) {
	cmd, err := state.Decode(c.Command)
	if err != nil {
		return nil, fmt.Errorf("the stored candidate: %w", err)
	}
	return cmd.Ops, nil
}

// putCandidateOp returns the operation that stores c, provided that the stored record still has the given version.
func putCandidateOp(c *candidate.Record, version uint64) (state.Op, error) {
	data, err := json.Marshal(c)
	return state.Op{Key: CandidateKey(c.Namespace), Data: data, If: state.IfVersion(version)}, err
}

// withCanaryEvent returns a context whose commands appear in the history as an action on the canary c. It returns ctx
// itself if c is no canary.
func withCanaryEvent(ctx context.Context, c *candidate.Record, action, detail string) context.Context {
	if c.Mode != candidate.Canary {
		return ctx
	}

	origin := state.OriginOf(ctx)
	origin.Canary = state.CanaryEvent{ID: c.ID, Namespace: c.Namespace, Action: action, Detail: detail}
	return state.WithOrigin(ctx, origin)
}

// describeCanaryShare says which share of the traffic a canary gets, for the history.
func describeCanaryShare(c *candidate.Record) string { return candidate.DescribeShare(c.Share, c.By) }

// FindCanaryEnd returns the transaction that has promoted or aborted a canary, or nil if there is none.
func FindCanaryEnd(db *state.DB, id string) (end *state.Transaction, err error) {
	err = db.View(func(r *state.Reader) error {
		for t, err := range r.History(0) { // 0 starts at the latest transaction
			if err != nil {
				return err
			}
			if t.Canary.ID != id {
				continue
			}

			// The history is read backwards, so this is the latest event of the canary.
			if t.Canary.Action == candidate.Promoted || t.Canary.Action == candidate.Aborted {
				end = t
			}
			break
		}
		return nil
	})
	return end, err
}

// caughtUpDB returns the state once this node has all committed changes.
func (w *Writer) caughtUpDB(ctx context.Context) (*state.DB, error) {
	db := w.Store.DB()
	if db == nil {
		return nil, resource.Errorf(resource.NoLeader, "the store is not open yet")
	}
	if node, ok := w.Store.(Follower); ok {
		return db, node.Barrier(ctx)
	}
	return db, nil
}

// commitOps proposes operations without validating them, and waits until they are in effect on this node. It is for
// records that are not resources, such as candidates and lists of instances.
func (w *Writer) commitOps(ctx context.Context, ops ...state.Op) (index uint64, err error) {
	outcome, err := w.Store.Propose(ctx, ops...)
	err = cmp.Or(err, outcome.Err)
	if err != nil || w.Code == nil {
		return outcome.Index, err
	}

	// The gateway never hears of an entry that has changed nothing, so wait for the entry of the newest record.
	newestEntry := w.Store.DB().EntryOfVersion(latestVersion(outcome))
	return outcome.Index, w.Code.WaitUntilLive(ctx, newestEntry)
}
