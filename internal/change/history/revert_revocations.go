package history

import (
	"bytes"

	"github.com/dgate-io/caddy-dgate/internal/change/revocation"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// keepRevocationOf applies the choice of [Credentials] to the last step, if that would take a suspension or a
// revocation list from the stored record current.
func (p *planner) keepRevocationOf(current state.Record) error {
	steps := p.undo.steps
	hasRevocations := current.Key.Kind == "consumer" || current.Key.Kind == "domain"
	if p.credentials == Restore || !hasRevocations || len(steps) == 0 {
		return nil
	}
	target := &steps[len(steps)-1].target
	if target.Key != current.Key || target.Data == nil || current.Data == nil {
		return nil
	}

	kept, what, err := withRevocations(*target, current)
	switch {
	case kept == nil || err != nil:
		return err
	case p.credentials == "":
		p.undecidedCredentials = append(p.undecidedCredentials, what+" of "+current.Key.String())
		return nil
	}

	p.undo.Warnings = append(p.undo.Warnings, lint.CredentialNotReverted.At(
		current.Key, "", "%s of %s stays, because credentials are kept", what, current.Key,
	))
	target.Data, err = resource.Encode(kept)
	if bytes.Equal(target.Data, current.Data) {
		p.undo.steps = steps[:len(steps)-1]
	}
	return err
}

// withRevocations is [revocation.WithRevocationsOf] for records.
func withRevocations(earlier, current state.Record) (kept resource.Object, what string, _ error) {
	earlierObj, err := earlier.Object()
	if err != nil {
		return nil, "", err
	}
	currentObj, err := current.Object()
	if err != nil {
		return nil, "", err
	}

	kept, what = revocation.WithRevocationsOf(currentObj, earlierObj)
	return kept, what, nil
}
