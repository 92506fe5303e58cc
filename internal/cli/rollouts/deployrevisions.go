package rollouts

import (
	"context"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// revisions relates the resources in the files to the live ones. The plan does not suffice for that: it shows a
// renaming as a deletion and a creation, and omits large values.
type revisions struct {
	next      map[resource.Key]resource.Object // all that the files list
	previous  map[resource.Key]resource.Object // changed services, and renamed services and routes, by their new key
	renamedTo map[resource.Key]resource.Key
}

// loadRevisions sets d.revisions.
func (d *deployment) loadRevisions(ctx context.Context) error {
	d.revisions = revisions{
		next:      map[resource.Key]resource.Object{},
		previous:  map[resource.Key]resource.Object{},
		renamedTo: map[resource.Key]resource.Key{},
	}

	created := map[string][]resource.Key{} // by identity
	for i, op := range d.plan.Ops {
		if op.Put == nil {
			continue
		}

		d.revisions.next[op.Put.Key()] = op.Put
		if id := identityOf(op.Put); id != "" && d.plan.Effects.PerOperation[i].Action == adminapi.Created {
			created[id] = append(created[id], op.Put.Key())
		}
	}

	for _, c := range d.rehearsal.Changes {
		isChangedService := c.Kind == "service" && c.Action == adminapi.Changed
		mayBeRenamed := (c.Kind == "service" || c.Kind == "route") && c.Action == adminapi.Deleted && len(created) > 0
		if !isChangedService && !mayBeRenamed {
			continue
		}

		key := keyOfChange(c)
		live, err := d.fetchLive(ctx, key)
		if err != nil {
			return fmt.Errorf("read %s: %w", key, err)
		}

		if isChangedService {
			d.revisions.previous[key] = live
		} else if successors := created[identityOf(live)]; len(successors) > 0 {
			d.revisions.previous[successors[0]] = live
			d.revisions.renamedTo[key] = successors[0]
			created[identityOf(live)] = successors[1:]
		}
	}
	return nil
}

func (d *deployment) fetchLive(ctx context.Context, key resource.Key) (resource.Object, error) {
	client := d.client
	if !d.dryRun {
		client = client.WithStrongConsistency() // as for the plan
	}

	data, err := client.Get(ctx, key)
	if err != nil {
		return nil, err
	}
	return resource.Decode(resource.MustKind(key.Kind), data, resource.Lenient)
}

// identityOf returns what a renaming keeps: the requests of a route, or the URLs of a service. For others it is "".
func identityOf(obj resource.Object) string {
	sorted := func(list []string) []string { return slices.Sorted(slices.Values(list)) }

	switch o := obj.(type) {
	case *resource.Route:
		return fmt.Sprintf(
			"route %q %q %q %q %q", o.Namespace, sorted(o.Hosts), sorted(o.Paths), sorted(o.Methods), o.When,
		)
	case *resource.Service:
		return fmt.Sprintf("service %q %q", o.Namespace, sorted(o.URLs))
	}
	return ""
}

// newNameOf returns the name of the created resource that takes the place of a deleted one, or "".
func (d *deployment) newNameOf(deleted resource.Key) string {
	if key, ok := d.revisions.renamedTo[deleted]; ok {
		return key.Name
	}

	// A route may have got other paths too. It is renamed if all its requests have moved to created routes.
	name := ""
	for _, e := range d.effects {
		if routeKey(e.Namespace, e.Route) != deleted {
			continue
		}
		if effectOn(d.plan, routeKey(e.Namespace, e.NewRoute)).Action != adminapi.Created {
			return ""
		}
		name = e.NewRoute
	}
	return name
}

// mayUse reports whether a route is the given resource or refers to it, directly or not. A route outside the files may
// use anything in its namespace.
func (r revisions) mayUse(route, used resource.Key) bool {
	if r.next[route] == nil {
		return used.Kind != "route" && (used.Namespace == route.Namespace || used.Kind == "namespace")
	}

	reached := []resource.Key{route}
	for i := 0; i < len(reached); i++ {
		obj := r.next[reached[i]]
		if obj == nil {
			continue
		}
		for _, ref := range obj.References() {
			if !slices.Contains(reached, ref.Target) {
				reached = append(reached, ref.Target)
			}
		}
	}
	return slices.Contains(reached, used)
}
