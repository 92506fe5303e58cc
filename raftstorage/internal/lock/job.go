package lock

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// lastRun is the stored record of a job's most recent run. Slot identifies the run, usually by its scheduled time.
type lastRun struct {
	Slot   string `json:"slot"`
	Server string `json:"server"`
	// Claim is a random ID of the call of OnceUpTo that wrote the record. If the response to the write is lost, the
	// caller compares this ID to learn whether it should run the job.
	Claim string `json:"claim"`
}

// Once claims a slot (one run, usually named by its scheduled time) of a job. It reports whether the caller should run
// the job: true unless that slot or a later one has been claimed already. Slots are compared as strings.
func (m *Manager) Once(ctx context.Context, job, slot string) (bool, error) {
	return m.OnceUpTo(ctx, job, slot, "")
}

// OnceUpTo is like [Manager.Once], but disregards a claim of a slot after latest, unless latest is "".
func (m *Manager) OnceUpTo(ctx context.Context, job, slot, latest string) (bool, error) {
	if job == "" || slot == "" {
		return false, resource.Errorf(resource.BadRequest, "a job and its slot must have names")
	}

	key := resource.Key{Kind: state.Job, Name: job}
	claim := lastRun{Slot: slot, Server: m.serverID(), Claim: rand.Text()}
	data, err := json.Marshal(claim)
	if err != nil {
		return false, err
	}

	for {
		last, cond, err := m.readLastRun(key)
		if err != nil {
			return false, err
		}
		isAfterLatest := latest != "" && last.Slot > latest
		if last.Slot >= slot && !isAfterLatest {
			return last.Claim == claim.Claim, nil // true if an earlier round of this call has stored it after all
		}

		_, err = m.group.CommitOps(ctx, state.Op{Key: key, Data: data, If: cond})
		if err == nil {
			return true, nil
		}

		outcomeUnknown := mayBeApplied(err)
		if !outcomeUnknown && resource.CodeOf(err) != resource.PreconditionFailed {
			return false, fmt.Errorf("job %s: %w", job, err)
		}

		// Catch up, so that the next round sees whose claim was stored.
		if catchUpErr := m.group.CatchUp(ctx); catchUpErr != nil {
			if outcomeUnknown {
				return false, fmt.Errorf("job %s: %w", job, err)
			}
			return false, fmt.Errorf("job %s: %w", job, catchUpErr)
		}
	}
}

// LastRun returns the latest slot (run identifier) that [Manager.Once] claimed for job, and the ID of the server that
// claimed it.
func (m *Manager) LastRun(job string) (slot, server string, err error) {
	last, _, err := m.readLastRun(resource.Key{Kind: state.Job, Name: job})
	return last.Slot, last.Server, err
}

// readLastRun reads a job's record. A write that uses cond succeeds only if the record has not changed since this read.
func (m *Manager) readLastRun(key resource.Key) (last lastRun, cond state.Condition, err error) {
	rec, found, err := m.group.Database().Get(key)
	if found {
		err = json.Unmarshal(rec.Data, &last)
	}
	return last, state.IfVersion(rec.Version), err
}
