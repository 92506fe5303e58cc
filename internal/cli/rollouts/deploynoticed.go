package rollouts

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// harmlessFields cannot make an upstream refuse a request that it accepts now. --await-upstreams awaits all others, so
// a new field is awaited too.
var harmlessFields = []string{
	"name", "project", "tags",
	"connectTimeout", "requestTimeout", "totalTimeout", "retries", "retryTimeout", "retryOn", "limits", "schedule",
	"discoveryMaxAge", "http2Window",
	"hosts", "methods", "when", "public", "denyByDefault", "errors", "ownRedirects", "foreignRedirects",
}

// replayedFields are harmless if the rehearsal shows that upstreams get the same requests as before.
var replayedFields = []string{"paths", "use", "modules", "payload", "moduleType", "edition", "imports"}

// mayBeNoticed reports whether an upstream may notice a change.
func (d *deployment) mayBeNoticed(c candidate.Change) bool {
	key := keyOfChange(c)
	switch {
	case c.Action == adminapi.Deleted:
		// A module that still calls a deleted service may hide the error behind a fallback.
		return len(d.rehearsal.Trials[c.Name()].Callers) > 0
	case c.Kind == "secret":
		return c.Action == adminapi.Changed && !onlyAdds(effectOn(d.plan, key))
	case c.Kind == "route" && d.movesRequests(key):
		return true
	case !slices.Contains([]string{"namespace", "route", "service", "module"}, c.Kind):
		return false
	case c.Action == adminapi.Changed:
		return d.hasNoticedField(key, effectOn(d.plan, key).Fields)
	}

	if beforeRenaming := d.revisions.previous[key]; beforeRenaming != nil {
		diffs, err := resource.Differences(beforeRenaming, d.revisions.next[key])
		return err != nil || d.hasNoticedField(key, diffs)
	}

	// Accepting a route untested includes its new service. A new module is tried with the resource that runs it.
	if c.Kind == "service" {
		return d.takesOverRoute(key) || !d.isTargetOfAcceptedRoute(key)
	}
	return c.Kind == "route"
}

// isTargetOfAcceptedRoute reports whether a route that the user accepts untested refers to a service.
func (d *deployment) isTargetOfAcceptedRoute(service resource.Key) bool {
	for key := range d.revisions.next {
		isAcceptedRoute := key.Kind == "route" && d.isAccepted(d.untestedReason(key, adminapi.Changed))
		if isAcceptedRoute && d.revisions.mayUse(key, service) {
			return true
		}
	}
	return false
}

// hasNoticedField reports whether an upstream may notice one of the differences of a resource.
func (d *deployment) hasNoticedField(key resource.Key, diffs []resource.Difference) bool {
	return slices.ContainsFunc(diffs, func(diff resource.Difference) bool {
		field := diff.Field // may be a path, such as use[0].cache.ttl
		if end := strings.IndexAny(field, ".["); end >= 0 {
			field = field[:end]
		}

		switch {
		case slices.Contains(harmlessFields, field):
			return false
		case slices.Contains(replayedFields, field):
			return d.mayAlterRequests(key)
		case field == "service":
			return !d.followsRenaming(key.Namespace, diff)
		case field == "proxy":
			return !reflect.DeepEqual(
				proxyWithoutTimeouts(d.revisions.previous[key]), proxyWithoutTimeouts(d.revisions.next[key]),
			)
		}
		return true
	})
}

// followsRenaming reports whether the field service of a route changes only because that service is renamed.
func (d *deployment) followsRenaming(namespace string, diff resource.Difference) bool {
	var before, after string
	if json.Unmarshal(diff.Old, &before) != nil || json.Unmarshal(diff.New, &after) != nil {
		return false
	}

	successor, renamed := d.revisions.renamedTo[resource.Key{Kind: "service", Namespace: namespace, Name: before}]
	return renamed && successor.Name == after
}

// mayAlterRequests reports whether the rehearsal has seen upstreams get other requests from a route that uses a changed
// resource, or could not compare any.
func (d *deployment) mayAlterRequests(key resource.Key) bool {
	if slices.ContainsFunc(d.rehearsal.Untested, func(c candidate.Change) bool { return keyOfChange(c) == key }) {
		// A namespace may have no upstream to wait for.
		return key.Kind != "namespace" || d.rehearsal.Trials["namespace/"+key.Name].Attempts.Live.Total() > 0
	}

	// A call that the change alters leaves its request undecided, while other requests may have been compared.
	trial := d.rehearsal.Trials[lint.Resource(key).String()]
	hasModule := key.Kind == "module" || trial.Local.Live.Total() > 0
	if hasModule && trial.Attempts.Live.Total() > 0 && len(d.rehearsal.Undecided) > 0 {
		return true
	}

	return slices.ContainsFunc(d.effects, func(e candidate.Effect) bool {
		return e.AltersRequest && d.revisions.mayUse(routeKey(e.Namespace, e.NewRoute), key)
	})
}

// proxyWithoutTimeouts returns the other settings in the `proxy` object of a service.
func proxyWithoutTimeouts(obj resource.Object) map[string]any {
	settings := map[string]any{}
	if service, ok := obj.(*resource.Service); ok {
		_ = json.Unmarshal(service.Proxy, &settings) // it is absent, or the server has validated it
	}

	// A transport must name its protocol, which can only be http.
	transport, _ := settings["transport"].(map[string]any)
	delete(transport, "protocol")

	removeTimeouts(settings)
	return settings
}

// removeTimeouts removes the timeouts at any depth, and the objects that have nothing else.
func removeTimeouts(settings map[string]any) {
	for name, value := range settings {
		nested, _ := value.(map[string]any)
		hadMembers := len(nested) > 0 // an empty object, such as tls, may turn something on
		removeTimeouts(nested)

		if strings.HasSuffix(name, "timeout") || (hadMembers && len(nested) == 0) {
			delete(settings, name)
		}
	}
}
