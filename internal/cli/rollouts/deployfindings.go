package rollouts

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// addReasonsForNewWarnings adds a reason to stop for each warning that the changes cause.
func (d *deployment) addReasonsForNewWarnings() {
	preexisting := 0
	for _, f := range d.Warnings {
		if d.isPreexisting(f) {
			preexisting++
			continue
		}

		d.addStopReason(d.acceptValueOf(f), f.String())
	}

	if preexisting > 0 {
		d.notef("warnings that the live configuration has too, and that stop nothing: %d", preexisting)
	}
}

// isPreexisting reports whether a finding holds without the changes too. The server says so for its own findings. The
// others, which need the files or the value of a credential, are judged here.
func (d *deployment) isPreexisting(f lint.Finding) bool {
	action := effectOn(d.plan, resource.Key(f.Resource)).Action
	switch {
	case f.Rule == lint.GuessableCredential:
		return action == adminapi.Unchanged
	case slices.Contains(d.plan.Effects.Warnings, f):
		return f.Old // the server's verdict that it existed before
	case f.Rule == lint.StillNeeded: // the resource stays as it is, but a consumer was meant to lose its access
		return f.Resource.Kind != "consumer"
	case f.Rule == lint.SkippedFile: // it matters if resources have been moved there
		deletes := func(e adminapi.Effect) bool { return e.Action == adminapi.Deleted }
		return !slices.ContainsFunc(d.plan.Effects.PerOperation, deletes)
	case f.Rule == lint.MixedEditions: // the finding names the first resource of a file
		return action != adminapi.Created
	}
	return action == adminapi.Unchanged || !d.plan.HasChanges()
}

// effectOn returns the effect of a plan on a resource, or the zero value if the resource is not in the plan.
func effectOn(p *plan.Plan, key resource.Key) adminapi.Effect {
	for i, op := range p.Ops {
		if (op.Put == nil && op.Delete == key) || (op.Put != nil && op.Put.Key() == key) {
			return p.Effects.PerOperation[i]
		}
	}
	return adminapi.Effect{}
}

// acceptValueOf returns the value of --accept for a finding. It ends with a digest of the message, so that it does not
// cover another finding of the same rule about the same resource. Like the resource's name in the value, the digest
// omits the namespace of -n.
func (d *deployment) acceptValueOf(f lint.Finding) string {
	message := d.withoutHosts(f.Message)
	namespace := regexp.QuoteMeta(d.namespace())
	detail := regexp.MustCompile(` `+namespace+`/|namespace `+namespace+`\b`).ReplaceAllString(message, " ")

	value := string(f.Rule)
	if f.Resource.Kind != "" {
		value += ":" + d.nameForAccept(resource.Key(f.Resource))
	}
	return fmt.Sprintf("%s:%.3x", value, sha256.Sum256([]byte(detail)))
}

// rejectNewFindings returns options that make the server refuse a change that has gained a finding since its plan, as
// it can through another project. The two rules about rehearsals and canaries are always ignored. They appear in no
// plan, so they could not be accepted.
func rejectNewFindings(p *plan.Plan) lint.Options {
	ignore := []string{string(lint.RehearsedOwnFiles), string(lint.CanaryNewCollection)}
	for _, f := range p.Effects.Warnings {
		entry := string(f.Rule) + ":" + f.Resource.String()
		if lint.CheckIgnore(entry) != nil { // the server would not accept the entry, so ignore the whole rule
			entry = string(f.Rule)
		}
		ignore = append(ignore, entry)
	}
	return lint.Options{Strict: true, Ignore: slices.Compact(slices.Sorted(slices.Values(ignore)))}
}
