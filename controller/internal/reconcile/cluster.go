package reconcile

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// byServiceIndex names the informer's index of EndpointSlices by their Service.
const byServiceIndex = "service"

// cluster has an informer and a client for each of [object.Kinds]. It is an [object.Set].
type cluster struct {
	scheme    *runtime.Scheme
	clients   map[string]*rest.RESTClient
	informers map[string]cache.SharedIndexInformer
	// lacksListenerSets is set if ListenerSets could not be listed at the start. Their informer keeps trying.
	lacksListenerSets atomic.Bool
}

// newCluster creates a client and an informer for each kind. It does not start the informers.
func newCluster(config *rest.Config, httpClient *http.Client) (*cluster, error) {
	c := &cluster{
		scheme:    object.NewScheme(),
		clients:   map[string]*rest.RESTClient{},
		informers: map[string]cache.SharedIndexInformer{},
	}
	codecs := serializer.NewCodecFactory(c.scheme).WithoutConversion()

	for name, kind := range object.Kinds {
		kindConfig := rest.CopyConfig(config)
		kindConfig.GroupVersion = new(kind.GroupVersion())
		kindConfig.NegotiatedSerializer = codecs
		kindConfig.APIPath = "/apis"
		if kindConfig.GroupVersion.Group == "" { // Kubernetes serves its core group under another path
			kindConfig.APIPath = "/api"
		}
		client, err := rest.RESTClientForConfigAndClient(kindConfig, httpClient)
		if err != nil {
			return nil, fmt.Errorf("client for %s: %w", kind.Resource, err)
		}

		c.clients[name] = client
		c.informers[name] = newInformer(name, client)
		if err := c.informers[name].SetTransform(dropBookkeeping); err != nil {
			return nil, err
		}
	}
	return c, c.informers["ListenerSet"].SetWatchErrorHandlerWithContext(c.tolerateMissingListenerSets)
}

// newInformer returns an informer for all namespaces. kindName is a key of [object.Kinds].
func newInformer(kindName string, client *rest.RESTClient) cache.SharedIndexInformer {
	selector := fields.Everything()
	if kindName == "Secret" { // Helm's records are often most of a cluster's Secrets by size
		selector = fields.OneTermNotEqualSelector("type", "helm.sh/release.v1")
	}

	indexers := cache.Indexers{}
	if kindName == "EndpointSlice" {
		indexers[byServiceIndex] = func(o any) ([]string, error) {
			return []string{serviceOf(o.(object.Object)).Key()}, nil
		}
	}

	kind := object.Kinds[kindName]
	source := cache.NewListWatchFromClient(client, kind.Resource, corev1.NamespaceAll, selector)
	source.ListWithContextFunc = retryUntilReachable(source.ListWithContextFunc)
	source.WatchFuncWithContext = retryUntilReachable(source.WatchFuncWithContext)
	return cache.NewSharedIndexInformer(source, kind.Object, 0, indexers) // 0: no periodic resync
}

// tolerateMissingListenerSets lets the controller start with CRDs that lack ListenerSets, or with the RBAC role of an
// older Helm chart, which may not list them.
func (c *cluster) tolerateMissingListenerSets(ctx context.Context, r *cache.Reflector, err error) {
	if !apierrors.IsNotFound(err) && !apierrors.IsForbidden(err) {
		cache.DefaultWatchErrorHandler(ctx, r, err)
	} else if !c.lacksListenerSets.Swap(true) {
		klog.FromContext(ctx).Info("ListenerSets are not served until they can be listed", "reason", err)
	}
}

// retryUntilReachable wraps a request so that it is repeated every few seconds while the API server is down. An
// informer's own delay grows to a minute, during which endpoints would stay outdated after the server has returned.
func retryUntilReachable[T any](
	request func(context.Context, metav1.ListOptions) (T, error),
) func(context.Context, metav1.ListOptions) (T, error) {
	return func(ctx context.Context, options metav1.ListOptions) (T, error) {
		for first := true; ; first = false {
			result, err := request(ctx, options)
			_, unreachable := errors.AsType[*net.OpError](err)
			if !unreachable && !apierrors.IsServiceUnavailable(err) {
				return result, err
			}

			if first {
				klog.FromContext(ctx).Error(err, "waiting for the API server")
			}
			select {
			case <-ctx.Done():
				return result, err
			case <-time.After(wait.Jitter(time.Second, 2)): // 1 to 3 seconds
			}
		}
	}
}

// dropBookkeeping removes metadata that is usually larger than the object itself.
func dropBookkeeping(value any) (any, error) {
	if o, ok := value.(object.Object); ok {
		o.SetManagedFields(nil)
		delete(o.GetAnnotations(), corev1.LastAppliedConfigAnnotation)
		if len(o.GetAnnotations()) == 0 {
			o.SetAnnotations(nil)
		}
	}
	return value, nil
}

// serviceOf returns the Service that an EndpointSlice belongs to.
func serviceOf(slice object.Object) object.Ref {
	name := slice.GetLabels()[discoveryv1.LabelServiceName]
	return object.Ref{Kind: "Service", Namespace: slice.GetNamespace(), Name: name}
}

// cachesSynced reports whether the caches are complete. Acting earlier would delete the routes that they lack.
func (c *cluster) cachesSynced() bool {
	for kind, informer := range c.informers {
		isMissing := kind == "ListenerSet" && c.lacksListenerSets.Load()
		if !informer.HasSynced() && !isMissing {
			return false
		}
	}
	return true
}

// addChangeHandler calls changed for each existing object and each later change, until the context ends. o is the
// object that was added, updated or deleted. before is its previous version for an update, and nil otherwise.
func (c *cluster) addChangeHandler(ctx context.Context, changed func(kind string, before, o object.Object)) error {
	for kind, informer := range c.informers {
		reportAddOrDelete := func(o any) {
			if tombstone, ok := o.(cache.DeletedFinalStateUnknown); ok { // the informer has missed the deletion itself
				o = tombstone.Obj
			}
			changed(kind, nil, o.(object.Object))
		}

		registration, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
			AddFunc: reportAddOrDelete, DeleteFunc: reportAddOrDelete,
			UpdateFunc: func(before, o any) { changed(kind, before.(object.Object), o.(object.Object)) },
		})
		if err != nil {
			return err
		}
		// RemoveEventHandler fails only for a registration that belongs to another informer.
		context.AfterFunc(ctx, func() { _ = informer.RemoveEventHandler(registration) })
	}
	return nil
}

// Get implements [object.Set].
func (c *cluster) Get(ref object.Ref) object.Object {
	value, _, _ := c.informers[ref.Kind].GetStore().GetByKey(ref.Key()) // a store in memory has no errors
	o, _ := value.(object.Object)
	return o
}

// List implements [object.Set].
func (c *cluster) List(kind string) []object.Object {
	return assertAll[object.Object](c.informers[kind].GetStore().List())
}

func (c *cluster) slicesOf(service object.Ref) []*discoveryv1.EndpointSlice {
	all, _ := c.informers["EndpointSlice"].GetIndexer().ByIndex(byServiceIndex, service.Key()) // the index exists
	return assertAll[*discoveryv1.EndpointSlice](all)
}

// adminAddresses returns the addresses of the admin API on the ready nodes.
func (c *cluster) adminAddresses(service object.Ref) []string {
	return translate.Backend{Service: service, PortName: "admin"}.Addresses(c.slicesOf(service))
}

// request begins a request for one object.
func (c *cluster) request(verb string, ref object.Ref) *rest.Request {
	return c.clients[ref.Kind].Verb(verb).NamespaceIfScoped(ref.Namespace, ref.Namespace != "").
		Resource(object.Kinds[ref.Kind].Resource).Name(ref.Name).Timeout(apiTimeout)
}

// assertAll converts each value to T, and panics if one has another type.
func assertAll[T any](values []any) []T {
	all := make([]T, len(values))
	for i, value := range values {
		all[i] = value.(T)
	}
	return all
}

// snapshot is an [object.Set] that remembers what it has returned. A translation therefore sees one version of each
// object, and afterwards the snapshot shows which changes affect it.
type snapshot struct {
	source  object.Set
	objects object.Map
	lists   map[string][]object.Object
}

func newSnapshot(source object.Set) *snapshot {
	return &snapshot{source: source, objects: object.Map{}, lists: map[string][]object.Object{}}
}

// Get implements [object.Set].
func (s *snapshot) Get(ref object.Ref) object.Object {
	o, seen := s.objects[ref]
	if !seen {
		o = s.source.Get(ref)
		s.objects[ref] = o
	}
	return o
}

// List implements [object.Set].
func (s *snapshot) List(kind string) []object.Object {
	if _, seen := s.lists[kind]; !seen {
		s.lists[kind] = s.source.List(kind)
	}
	return s.lists[kind]
}

// wasRequested reports whether an object has been read, or would have been if it had existed.
func (s *snapshot) wasRequested(ref object.Ref) bool {
	_, got := s.objects[ref]
	_, listed := s.lists[ref.Kind]
	return got || listed
}
