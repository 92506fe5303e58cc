package state

import (
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A fingerprint summarizes the part of a resource that other resources depend on. For example, documents depend on the
// schema of their collection. The proposer validates a document against the schema, and includes the collection's
// fingerprint in the command.
//
// Two rules make this equivalent to validating at apply time. First, a resource is stored only if the fingerprints in
// its command are still current. Second, a fingerprint cannot change while a resource that was validated against it
// exists, unless the proposer has validated that resource again; see apply_pending_schema.go.

// checkFingerprints enforces the two fingerprint rules above for the effect of the command on one resource. It adds
// violations to the plan's failures. The error is only for a failure of the database.
func (p *plan) checkFingerprints(e *effect) error {
	if err := p.checkValidatedRefs(e); err != nil {
		return err
	}
	return p.checkFingerprintChange(e)
}

// checkValidatedRefs enforces the first rule: what e was validated against must not have changed since.
func (p *plan) checkValidatedRefs(e *effect) error {
	for _, r := range e.validatedRefs {
		if r.Fingerprint == "" {
			continue
		}
		target, err := p.valueAfterCommand(r.Target)
		if err != nil {
			return err
		}
		if target == nil || target.fingerprint == r.Fingerprint { // a missing target is already reported
			continue
		}

		message := fmt.Sprintf(
			"%s %s has changed since the %s was checked; try again", r.Target.Kind, r.Target.Name, e.key.Kind,
		)
		p.addFailure(
			e.opIndex,
			e.key,
			&resource.Error{Code: resource.Conflict, Err: ErrDependencyChanged, Message: message},
		)
	}
	return nil
}

// checkFingerprintChange enforces the second rule: e's own fingerprint may change only if nothing that was validated
// against the old one remains.
func (p *plan) checkFingerprintChange(e *effect) error {
	if e.old == nil || e.old.fingerprint == e.new.fingerprint || e.revalidated {
		return nil
	}
	isStale := func(referrer *effect) bool { return !referrer.validatedAgainst(e) }
	kinds, err := p.remainingReferrerKinds(e, isStale)
	if err != nil || len(kinds) == 0 {
		return err
	}

	message := fmt.Sprintf(
		"%s %s: its %s cannot change while it holds %s", e.key.Kind, e.key.Name, fingerprintedPart(e.key.Kind),
		plural(kindToReport(kinds)),
	)
	// The cause is ErrDependencyChanged, because the proposer has not seen those resources, or the fingerprint.
	p.addFailure(e.opIndex, e.key, &resource.Error{Code: resource.InUse, Err: ErrDependencyChanged, Message: message})
	return nil
}

// valueAfterCommand returns a resource as it will be after the command, or nil if it will not exist.
func (p *plan) valueAfterCommand(key resource.Key) (*storedValue, error) {
	if e, ok := p.effectByKey[key]; ok {
		return e.new, nil
	}
	return getStored(p.tx, key)
}

// validatedAgainst reports whether e's new value was validated against the fingerprint that target will have after the
// command. An example is a document that was validated against its collection's new schema.
func (e *effect) validatedAgainst(target *effect) bool {
	return slices.ContainsFunc(e.validatedRefs, func(r resource.Reference) bool {
		return r.Target == target.key && r.Fingerprint == target.new.fingerprint
	})
}

// withoutFingerprints returns refs with their fingerprints cleared. They need not be stored, because checkFingerprints
// guarantees that they equal the fingerprints of the targets.
func withoutFingerprints(refs []resource.Reference) []resource.Reference {
	if !slices.ContainsFunc(refs, func(r resource.Reference) bool { return r.Fingerprint != "" }) {
		return refs
	}
	plain := slices.Clone(refs)
	for i := range plain {
		plain[i].Fingerprint = ""
	}
	return plain
}

// fingerprintedPart returns the word that error messages use for the part of a resource that its fingerprint covers,
// such as the schema of a collection.
func fingerprintedPart(kind string) string {
	if k, ok := resource.KindByName(kind); ok && k.Fingerprinted != "" {
		return k.Fingerprinted
	}
	return "fingerprint"
}
