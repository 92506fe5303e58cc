package dgate

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"
	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// concurrency is how many lists are written at once. Raft commits concurrent writes together.
const concurrency = 16

// Instances copies the endpoints of Services to DGate's lists of instances. It bypasses the translation of Kubernetes
// objects into DGate resources, so that removing a pod that stops never waits for a module to compile.
type Instances struct {
	client   *Client
	slicesOf func(service object.Ref) []*discoveryv1.EndpointSlice

	// lists is used only by the [Syncer].
	lists map[listKey]*instanceList

	mu        sync.Mutex
	byService map[object.Ref][]*instanceList
}

type listKey struct{ Namespace, Name string }

// instanceList is one of DGate's lists of instances, with the backend whose endpoints it holds.
type instanceList struct {
	listKey
	auditsSinceNeeded int // how many audits (periodic full checks) have run since a translation last needed it

	mu        sync.Mutex // held during a write, so that an older one cannot overtake it
	backend   translate.Backend
	addresses []string
	inSync    bool // whether DGate is known to have these addresses
}

// NewInstances returns an Instances that gets the endpoints of a Service from slicesOf.
func NewInstances(client *Client, slicesOf func(service object.Ref) []*discoveryv1.EndpointSlice) *Instances {
	return &Instances{
		client: client, slicesOf: slicesOf,
		lists: map[listKey]*instanceList{}, byService: map[object.Ref][]*instanceList{},
	}
}

// Update writes the lists of a Service whose endpoints have changed. It may be called concurrently.
func (in *Instances) Update(ctx context.Context, service object.Ref) error {
	in.mu.Lock()
	lists := slices.Clone(in.byService[service])
	in.mu.Unlock()
	return in.writeAll(ctx, lists)
}

func (in *Instances) writeAll(ctx context.Context, lists []*instanceList) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for _, l := range lists {
		group.Go(func() error { return in.write(ctx, l) })
	}
	return group.Wait()
}

// write sends the current endpoints of a list's backend to DGate, unless it already has them.
func (in *Instances) write(ctx context.Context, l *instanceList) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	addresses := l.backend.Addresses(in.slicesOf(l.backend.Service))
	if l.inSync && slices.Equal(addresses, l.addresses) {
		return nil
	}

	body := map[string]any{"addresses": append([]string{}, addresses...)} // an empty list must not become null
	_, err := in.client.call(ctx, http.MethodPut, "api/v1/instances/"+l.Namespace+"/"+l.Name, body, nil)
	l.addresses = addresses
	l.inSync = err == nil
	return err
}

// writeNeededAddressLists writes the lists that the Gateways need. It must run before their routes are stored, whose
// first requests would otherwise get 503.
func (in *Instances) writeNeededAddressLists(ctx context.Context, gateways []*translate.Gateway) error {
	var outdated []*instanceList
	for _, g := range gateways {
		for name, backend := range g.Backends {
			key := listKey{Namespace: g.Namespace, Name: name}
			l := in.lists[key]
			if l == nil {
				l = &instanceList{listKey: key, inSync: true} // markOutdatedLists has not seen it, so it is empty
				in.lists[key] = l
			}

			l.auditsSinceNeeded = 0
			if in.setBackend(l, backend) {
				outdated = append(outdated, l)
			}
		}
	}
	return in.writeAll(ctx, outdated)
}

// setBackend sets the backend of a list, and moves the list to that backend's Service in in.byService. It reports
// whether the list may need a write.
func (in *Instances) setBackend(l *instanceList, backend translate.Backend) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.backend == backend {
		return !l.inSync
	}

	in.mu.Lock()
	defer in.mu.Unlock()
	previousService := l.backend.Service
	in.byService[previousService] = slices.DeleteFunc(
		in.byService[previousService],
		func(other *instanceList) bool { return other == l },
	)
	if len(in.byService[previousService]) == 0 {
		delete(in.byService, previousService)
	}

	l.backend = backend
	if backend != (translate.Backend{}) {
		in.byService[backend.Service] = append(in.byService[backend.Service], l)
	}
	return true
}

// markOutdatedLists fetches the stored lists, and marks those that differ from what was written, so that the next call
// of writeNeededAddressLists repairs them. It also starts to track the lists that an earlier run of the controller has
// stored.
func (in *Instances) markOutdatedLists(ctx context.Context) error {
	var storedLists []struct {
		listKey
		Addresses []string
	}
	const path = "api/v1/instances?consistency=strong"
	if _, err := in.client.call(ctx, http.MethodGet, path, nil, &storedLists); err != nil {
		return err
	}

	storedAddresses := map[listKey][]string{}
	for _, stored := range storedLists {
		const prefix = translate.NamespacePrefix
		if !strings.HasPrefix(stored.Namespace, prefix) || !strings.HasPrefix(stored.Name, prefix) {
			continue // not a list of this controller
		}
		slices.Sort(stored.Addresses)
		storedAddresses[stored.listKey] = stored.Addresses
		if in.lists[stored.listKey] == nil {
			in.lists[stored.listKey] = &instanceList{listKey: stored.listKey, addresses: stored.Addresses, inSync: true}
		}
	}

	for key, l := range in.lists {
		l.mu.Lock()
		l.inSync = l.inSync && slices.Equal(l.addresses, storedAddresses[key])
		l.mu.Unlock()
	}
	return nil
}

// collectGarbage empties the lists that no translation has needed since the previous call. Until then they stay
// current, for requests that began with an earlier routing table.
func (in *Instances) collectGarbage(ctx context.Context) error {
	var unused []*instanceList
	for _, l := range in.lists {
		l.auditsSinceNeeded++
		if l.auditsSinceNeeded > 1 {
			in.setBackend(l, translate.Backend{}) // a list without a backend has no addresses
			unused = append(unused, l)
		}
	}

	err := in.writeAll(ctx, unused)
	if err == nil {
		maps.DeleteFunc(in.lists, func(_ listKey, l *instanceList) bool { return l.auditsSinceNeeded > 1 })
	}
	return err
}
