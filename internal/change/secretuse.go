package change

import (
	"bytes"
	"iter"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// checkSecretUnused returns an error if a policy or a service needs the secret that is about to be deleted. The store
// does not check this: using a secret does not count as a reference, because the secret may be created after its users.
func checkSecretUnused(db *state.DB, secret resource.Key) error {
	if secret.Kind != "secret" {
		return nil
	}
	if obj, _, err := state.Load[*resource.Secret](db, secret); err != nil || obj == nil {
		return err
	}

	// The nil value stands for the deletion of the secret.
	users, err := storedSecretUsers(db, map[resource.Key]resource.Object{secret: nil})
	if err != nil {
		return err
	}
	if len(users) == 0 {
		user, err := canaryResourceUsingSecret(db, secret)
		if user == nil {
			return err
		}
		return resource.Errorf(
			resource.InUse, "cannot delete secret: %s: %s %s of the running canary needs it", secret.Name,
			user.Key().Kind, user.Key().Name,
		)
	}

	// The error names the first resource that uses the secret, and the field unless the use is by a policy.
	user := users[0].Key()
	neededBy := "a policy"
	for _, use := range resource.SecretUses(users[0]) {
		if use.Secret == secret && use.DescribeValueProblem != nil { // it is nil for a policy
			neededBy = use.Field
		}
	}

	return resource.Errorf(
		resource.InUse, "cannot delete secret: %s: %s of %s %s needs it", secret.Name, neededBy, user.Kind, user.Name,
	)
}

// createsSecret reports whether c puts a secret that is not stored yet.
func (a *attempt) createsSecret(c Change) bool {
	if _, ok := c.Object.(*resource.Secret); !ok {
		return false
	}
	stored, _, err := state.Load[*resource.Secret](a.db, c.TargetKey())
	return stored == nil && err == nil
}

// secretWarnings warns about policies whose secret is missing or unusable after the changes. That is not an error,
// because the right secret can be created later, as when files have everything but the secrets.
func (a *attempt) secretWarnings() (warnings lint.Findings, err error) {
	changed := make(map[resource.Key]resource.Object, len(a.changes)) // nil for a deletion
	var users []resource.PolicyHolder
	for _, c := range a.changes {
		changed[c.TargetKey()] = c.Object
		warnings = append(warnings, lint.GuessableCredentialFindings(c.Object)...)
		if user, ok := c.Object.(resource.PolicyHolder); ok && user.Validate() == nil {
			users = append(users, user)
		}
	}

	storedUsers, err := storedSecretUsers(a.db, changed)
	if err != nil {
		return nil, err
	}

	for _, user := range append(users, storedUsers...) {
		for _, use := range resource.SecretUses(user) {
			findings, err := a.secretUseWarnings(use, changed)
			if err != nil {
				return nil, err
			}
			warnings = append(warnings, a.guessableSecretDefects(user, use, changed)...)
			// Place the warnings under the field that uses the secret, and attribute them to its resource.
			warnings = append(warnings, findings.UnderField(use.Field, use.Field+": ").AttributedTo(user.Key())...)
		}
	}
	return warnings, nil
}

// guessableSecretDefects reports a secret with which a step of user verifies tokens or sessions, if anyone could guess
// its value and make them. The defect is that of both resources, so that a change to either is refused.
func (a *attempt) guessableSecretDefects(
	user resource.PolicyHolder, use resource.SecretUse, changed map[resource.Key]resource.Object,
) lint.Findings {
	verifiesClients := (use.Step.Policy == "jwt" || use.Step.Policy == "oidc") && !use.AcceptsAnyValue
	if !verifiesClients {
		return nil
	}
	value, _, _ := a.secretValueAfterChanges(use.Secret, changed) // secretUseWarnings reports the error
	if !resource.IsUnexpandedReference(value) {
		return nil
	}

	return lint.Findings{
		lint.Defect.At(use.Secret, "data", "data %s", resource.UnexpandedProblem),
		lint.Defect.At(user.Key(), use.Field, "the secret %s %s", use.Secret.Name, resource.UnexpandedProblem),
	}
}

// secretUseWarnings returns a warning if a policy or a service cannot work with its secret. changed has the changed
// resources, with nil for a deletion.
func (a *attempt) secretUseWarnings(
	use resource.SecretUse, changed map[resource.Key]resource.Object,
) (findings lint.Findings, _ error) {
	name := use.Secret.Name
	value, exists, err := a.secretValueAfterChanges(use.Secret, changed)
	switch {
	case err != nil:
		return nil, err
	case !exists:
		findings.Add(lint.MissingSecret, "", "secret %s does not exist; requests get 503 until it is created", name)
	case value == "":
		// The value cannot be read here, so it cannot be checked.
	case use.AcceptsAnyValue:
	case use.DescribeValueProblem != nil: // the use has its own check of the value
		if problem := use.DescribeValueProblem(value); problem != "" {
			findings.Add(lint.UnusableSecret, "", "the secret %s %s", name, problem)
		}
	case a.writer.DescribeSecretNeeds != nil: // the policy says what the value lacks
		if needs := a.writer.DescribeSecretNeeds(use.Step, value); needs != "" {
			addUnmetNeeds(&findings, use, needs)
		}
	}
	return findings, nil
}

// addUnmetNeeds adds the warning that the value of a secret lacks what its policy needs.
func addUnmetNeeds(findings *lint.Findings, use resource.SecretUse, needs string) {
	name, policy := use.Secret.Name, use.Step.Policy
	if policy == policyinfo.BasicAuth { // it serves the other users
		findings.Add(lint.UnusableSecret, "", "the secret %s must have %s; only usable lines count", name, needs)
		return
	}
	findings.Add(lint.UnusableSecret, "", "the secret %s must have %s; requests get 503 until it does", name, needs)
}

// secretValueAfterChanges returns the value that a secret has after the changes, or "" if that cannot be read here.
func (a *attempt) secretValueAfterChanges(
	key resource.Key, changed map[resource.Key]resource.Object,
) (value string, exists bool, err error) {
	obj, isChanged := changed[key]
	if isChanged && obj == nil {
		return "", false, nil
	}
	if isChanged && obj.(*resource.Secret).Data != resource.Redacted {
		return obj.(*resource.Secret).Data, true, nil
	}

	stored, _, err := storedSecret(a.db, fieldRef{key, "data"})
	if stored.ciphertext != "" && a.writer.Sealer != nil {
		// Open decrypts the value. If that fails, the error is already in the log, and does not mean that the secret is
		// wrong.
		value, _ = a.writer.Sealer.Open(key, "data", stored.ciphertext)
	}
	return value, isChanged || stored.object != nil, err
}

// storedSecretUsers returns the stored resources that need a secret in changed, but are not in changed themselves.
func storedSecretUsers(
	db *state.DB, changed map[resource.Key]resource.Object,
) (users []resource.PolicyHolder, err error) {
	secretNamesByNamespace := map[string]map[string]bool{}
	for key := range changed {
		if key.Kind != "secret" {
			continue
		}
		if secretNamesByNamespace[key.Namespace] == nil {
			secretNamesByNamespace[key.Namespace] = map[string]bool{}
		}
		secretNamesByNamespace[key.Namespace][key.Name] = true
	}
	if len(secretNamesByNamespace) == 0 {
		return nil, nil
	}

	err = db.View(func(r *state.Reader) error {
		for _, namespace := range slices.Sorted(maps.Keys(secretNamesByNamespace)) {
			found, err := secretUsersAmong(
				possibleSecretUsers(r, namespace, secretNamesByNamespace[namespace]),
				changed,
			)
			users = append(users, found...)
			if err != nil {
				return err
			}
		}
		return nil
	})
	return users, err
}

// secretUsersAmong is [storedSecretUsers] for the given records. With an error, it returns those found so far.
func secretUsersAmong(
	records iter.Seq2[state.Record, error], changed map[resource.Key]resource.Object,
) ([]resource.PolicyHolder, error) {
	usesChangedSecret := func(use resource.SecretUse) bool {
		_, isChanged := changed[use.Secret]
		return isChanged
	}

	var users []resource.PolicyHolder
	for rec, err := range records {
		if err != nil {
			return users, err
		}
		if _, isChanged := changed[rec.Key]; isChanged {
			continue
		}

		obj, err := rec.Object()
		if err != nil {
			return users, err
		}
		user, ok := obj.(resource.PolicyHolder)
		if ok && slices.ContainsFunc(resource.SecretUses(user), usesChangedSecret) {
			users = append(users, user)
		}
	}
	return users, nil
}

// possibleSecretUsers yields the records in a namespace that may need one of the named secrets: the namespace itself,
// and the services and routes that pass a quick textual filter.
func possibleSecretUsers(r *state.Reader, namespace string, secrets map[string]bool) iter.Seq2[state.Record, error] {
	return func(yield func(state.Record, error) bool) {
		rec, found, err := r.Get(resource.Key{Kind: "namespace", Name: namespace})
		if (found || err != nil) && !yield(rec, err) {
			return
		}

		routeFilter := secretNameFilter(secrets)
		// A service also uses secrets in two fields outside its steps.
		serviceFilter := func(stored []byte) bool {
			return routeFilter(stored) || bytes.Contains(stored, []byte(`"credential":`)) ||
				bytes.Contains(stored, []byte(`"clientCertificate":`))
		}

		for rec, err := range r.Filter("service", namespace, serviceFilter) {
			if !yield(rec, err) {
				return
			}
		}
		for rec, err := range r.Filter("route", namespace, routeFilter) {
			if !yield(rec, err) {
				return
			}
		}
	}
}

// secretNameFilter returns a function that reports whether the steps in a resource's stored JSON may name one of the
// secrets. There can be 100,000 resources, so it searches the text instead of decoding it. A search is faster if its
// first character is rare, so the search strings do not start with a quote: `use":[` instead of `"use":[`.
func secretNameFilter(secrets map[string]bool) func(stored []byte) bool {
	stepsStart := []byte(`use":[`)
	escape := []byte(`\u`) // an escape can hide any letter of a name
	namesSecret := func(steps []byte) bool {
		for text := range bytes.SplitSeq(steps, []byte{'"'}) {
			if secrets[string(text)] {
				return true
			}
		}
		return false
	}
	if len(secrets) == 1 { // a single name needs no splitting
		name := []byte(`:"` + slices.Collect(maps.Keys(secrets))[0] + `"`)
		namesSecret = func(steps []byte) bool { return bytes.Contains(steps, name) }
	}

	return func(stored []byte) bool {
		_, steps, _ := bytes.Cut(stored, stepsStart)
		return bytes.Contains(steps, escape) || namesSecret(steps)
	}
}
