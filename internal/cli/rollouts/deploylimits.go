package rollouts

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The notes in this file stop no deployment. So if the live version of a resource cannot be read, they take the
// resource for a new one.

// noteChangedCaches names the resources with a new or changed cache step.
func (d *deployment) noteChangedCaches(ctx context.Context) {
	var names []string
	for i, op := range d.plan.Ops {
		effect := d.plan.Effects.PerOperation[i]
		next := cacheSteps(op.Put)
		if len(next) == 0 || !changesSteps(effect) {
			continue
		}

		if !reflect.DeepEqual(next, cacheSteps(d.liveVersion(ctx, effect))) {
			names = append(names, op.Put.Key().String())
		}
	}

	if len(names) > 0 {
		d.notef("requests with the token bypass caches, so the test does not cover the changed cache step of %s",
			display.JoinFirstFew(names))
	}
}

// cacheStep is a cache step in a form that does not depend on how its JSON is written.
type cacheStep struct {
	place   string // the position decides which steps a hit skips
	when    string
	public  bool
	options any
}

// cacheSteps returns the cache steps of a resource, which may be nil.
func cacheSteps(obj resource.Object) (steps []cacheStep) {
	holder, ok := obj.(resource.PolicyHolder)
	if !ok {
		return nil
	}

	for place, step := range resource.ListedSteps(holder) {
		if step.Policy != "cache" {
			continue
		}

		found := cacheStep{place: place, when: step.When, public: step.Public}
		_ = json.Unmarshal(step.Options, &found.options) // the plan has validated them
		steps = append(steps, found)
	}
	return steps
}

// noteHostsWithoutCertificates names the hosts that begin to get a certificate from a domain. Handshakes follow the
// live domains, so they know nothing of a canary.
func (d *deployment) noteHostsWithoutCertificates(ctx context.Context) {
	var next, live []string
	for i, op := range d.plan.Ops {
		effect := d.plan.Effects.PerOperation[i]
		if effect.Kind == "domain" && effect.Action != adminapi.Unchanged {
			next = append(next, hostsWithCertificates(op.Put)...)
			live = append(live, hostsWithCertificates(d.liveVersion(ctx, effect))...)
		}
	}

	added := slices.DeleteFunc(next, func(host string) bool { return slices.Contains(live, host) })
	if len(added) > 0 {
		d.notef("a new host gets its certificate only at promotion, so the test may not reach %s over HTTPS",
			display.JoinFirstFew(added))
	}
}

// hostsWithCertificates returns the patterns for which a domain, which may be nil, supplies certificates.
func hostsWithCertificates(obj resource.Object) []string {
	domain, ok := obj.(*resource.Domain)
	switch {
	case !ok:
		return nil
	case domain.Cert != "" || domain.TLS == resource.TLSEach:
		return domain.Patterns
	case domain.TLS == resource.TLSOff:
		return nil
	}

	isInexact := func(pattern string) bool { return strings.ContainsAny(pattern, "*/") }
	return slices.DeleteFunc(slices.Clone(domain.Patterns), isInexact)
}

// noteNewCookieSecrets names the resources whose oidc step gets another key for its cookies.
func (d *deployment) noteNewCookieSecrets(ctx context.Context) {
	rotated := map[resource.Key]bool{}
	for _, effect := range d.plan.Effects.PerOperation {
		if effect.Kind == "secret" && changesField(effect, "data") {
			key, _ := effect.ResourceKey()
			rotated[key] = true
		}
	}

	var names []string
	for i, op := range d.plan.Ops {
		effect := d.plan.Effects.PerOperation[i]
		next := cookieSecrets(op.Put)
		if len(next) == 0 {
			continue
		}

		live := next
		if changesSteps(effect) {
			live = cookieSecrets(d.liveVersion(ctx, effect))
		}

		isReplaced := hasOtherThan(live, next) && hasOtherThan(next, live)
		isRotated := slices.ContainsFunc(live, func(secret resource.Key) bool { return rotated[secret] })
		if isReplaced || isRotated {
			names = append(names, op.Put.Key().String())
		}
	}

	if len(names) > 0 {
		d.notef("the cookie_secret of %s changes; in a canary, users would lose their sessions again and again, "+
			"so deploy this with --now", display.JoinFirstFew(names))
	}
}

// cookieSecrets returns the secrets that encrypt the cookies of the oidc steps in a resource, which may be nil. Without
// cookie_secret, the key depends on the client secret.
func cookieSecrets(obj resource.Object) (secrets []resource.Key) {
	holder, ok := obj.(resource.PolicyHolder)
	if !ok {
		return nil
	}

	for _, use := range resource.SecretUses(holder) {
		if use.Step.Policy != "oidc" {
			continue
		}

		hasCookieSecret := gjson.GetBytes(use.Step.Options, "cookie_secret").Str != ""
		if !hasCookieSecret || strings.HasSuffix(use.Field, ".cookie_secret") {
			secrets = append(secrets, use.Secret)
		}
	}
	return secrets
}

// hasOtherThan reports whether keys has an element that known lacks.
func hasOtherThan(keys, known []resource.Key) bool {
	return slices.ContainsFunc(keys, func(key resource.Key) bool { return !slices.Contains(known, key) })
}

// liveVersion returns the stored resource that an effect changes or deletes, or nil.
func (d *deployment) liveVersion(ctx context.Context, effect adminapi.Effect) resource.Object {
	if effect.Action == adminapi.Created {
		return nil
	}

	key, _ := effect.ResourceKey()
	live, err := d.fetchLive(ctx, key)
	if err != nil {
		return nil
	}
	return live
}

func changesSteps(effect adminapi.Effect) bool {
	return effect.Action == adminapi.Created || changesField(effect, "use") || changesField(effect, "split")
}

// changesField reports whether an effect changes a field, or an element of it.
func changesField(effect adminapi.Effect, name string) bool {
	return slices.ContainsFunc(effect.Fields, func(f resource.Difference) bool {
		return f.Field == name || strings.HasPrefix(f.Field, name+"[")
	})
}
