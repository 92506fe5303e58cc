// Package reconcile is the running controller. It watches the API server, configures DGate from the objects there, and
// writes Services, statuses and events back.
//
// run.go starts a replica, elects the leader and follows a rotated admin token. cluster.go caches the objects, and
// leader.go decides when to reconcile. services.go keeps a Service, and so a load balancer, for each Gateway. status.go
// computes statuses, statuswriter.go writes them, and events.go reports warnings. Package translate turns objects into
// DGate resources, and package dgate stores those.
package reconcile

import (
	"context"
	"crypto/rand"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coordinationclient "k8s.io/client-go/kubernetes/typed/coordination/v1"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/client-go/tools/record"

	"github.com/dgate-io/caddy-dgate/controller/internal/dgate"
	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

const (
	// programName identifies the controller in events, labels and managed fields.
	programName = "dgate-controller"
	apiTimeout  = 10 * time.Second
)

// Options configure a [Controller].
type Options struct {
	// ControllerName selects the GatewayClasses and IngressClasses.
	ControllerName string
	// AdminService is the Service of the nodes' admin API. The Lease and the Gateways' Services are created in its
	// namespace.
	AdminService object.Ref
	AdminToken   string
	// AdminSecret names a Secret in the namespace of AdminService. Its key admin-token has later values of AdminToken.
	AdminSecret string
	SparePorts  int
	// ClientCertificates is [translate.Input.ClientCertificates].
	ClientCertificates bool
	ServiceType        corev1.ServiceType
	ServiceSettings    ServiceSettings
	Log                *slog.Logger
}

// Controller is one replica. All replicas keep their caches current, so that any can take over at once.
type Controller struct {
	Options
	cluster      *cluster
	leases       coordinationclient.LeasesGetter
	events       coreclient.EventInterface
	client       *dgate.Client
	lastSyncUnix atomic.Int64
}

// New prepares a controller, without contacting the API server.
func New(config *rest.Config, options Options) (*Controller, error) {
	config = rest.CopyConfig(config)
	// This turns off client-side rate limiting. The few workers limit the load, and the API server has its own flow
	// control.
	config.QPS = -1
	config.UserAgent = programName

	httpClient, err := rest.HTTPClientFor(config)
	if err != nil {
		return nil, err
	}
	core, err := coreclient.NewForConfigAndClient(config, httpClient)
	if err != nil {
		return nil, err
	}

	c := &Controller{Options: options, events: core.Events(corev1.NamespaceAll)}
	if c.leases, err = coordinationclient.NewForConfigAndClient(config, httpClient); err != nil {
		return nil, err
	}
	c.client = dgate.NewClient(c.AdminToken, func() []string { return c.cluster.adminAddresses(c.AdminService) })
	c.cluster, err = newCluster(config, httpClient)
	return c, err
}

// Ready reports whether the replica has read all objects.
func (c *Controller) Ready() bool { return c.cluster.cachesSynced() }

// LastSyncUnix returns the Unix time at which this replica has last found all nodes up to date, or 0.
func (c *Controller) LastSyncUnix() int64 { return c.lastSyncUnix.Load() }

// updateTokenFromSecret is called for each changed object. If the object is the admin Secret, it passes the rotated
// token to the client, because the pod's environment still has the token from the time when the pod started.
func (c *Controller) updateTokenFromSecret(_ string, _, o object.Object) {
	secret, ok := o.(*corev1.Secret)
	if !ok || secret.Namespace != c.AdminService.Namespace || secret.Name != c.AdminSecret {
		return
	}
	if token := strings.TrimSpace(string(secret.Data["admin-token"])); token != "" {
		c.client.AddToken(token)
	}
}

// Run fills the caches, and then competes for leadership and leads whenever it is elected, until the context ends.
func (c *Controller) Run(ctx context.Context) error {
	if err := c.cluster.addChangeHandler(ctx, c.updateTokenFromSecret); err != nil {
		return err
	}

	for _, informer := range c.cluster.informers {
		go informer.RunWithContext(ctx)
	}
	cache.WaitForCacheSync(ctx.Done(), c.cluster.cachesSynced)

	broadcaster := record.NewBroadcaster(record.WithContext(ctx))
	broadcaster.StartRecordingToSink(&coreclient.EventSinkImpl{Interface: c.events})
	recorder := broadcaster.NewRecorder(c.cluster.scheme, corev1.EventSource{Component: programName})

	host, err := os.Hostname()
	if err != nil {
		return err
	}
	lock := &resourcelock.LeaseLock{
		LeaseMeta:  metav1.ObjectMeta{Namespace: c.AdminService.Namespace, Name: c.AdminService.Name},
		Client:     c.leases,
		LockConfig: resourcelock.ResourceLockConfig{Identity: host + "_" + rand.Text()},
	}

	// After losing the Lease, compete again instead of exiting: the Lease is also lost when the API server is down, and
	// a restart would only delay the recovery.
	for ctx.Err() == nil {
		if err := c.serveTerm(ctx, lock, recorder); err != nil {
			return err
		}
	}
	return nil
}

// serveTerm waits for the Lease, and leads until the Lease is lost or ctx ends. It releases the Lease only after all
// work has stopped.
func (c *Controller) serveTerm(ctx context.Context, lock resourcelock.Interface, events record.EventRecorder) error {
	elected := make(chan context.Context, 1)
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock:            lock,
		LeaseDuration:   15 * time.Second,
		RenewDeadline:   10 * time.Second,
		RetryPeriod:     time.Second,
		ReleaseOnCancel: true,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(term context.Context) { elected <- term },
			OnStoppedLeading: func() {},
		},
	})
	if err != nil {
		return err
	}

	var electing sync.WaitGroup
	defer electing.Wait()
	// The election does not end with ctx, so that the Lease is held until the work has stopped.
	electionCtx, resign := context.WithCancel(context.WithoutCancel(ctx))
	defer resign()
	electing.Go(func() { elector.Run(electionCtx) })

	select {
	case <-ctx.Done():
		return nil
	case termCtx := <-elected:
		workCtx, stopWork := context.WithCancel(ctx)
		defer stopWork()
		context.AfterFunc(termCtx, stopWork) // termCtx ends when the Lease is lost
		return c.newLeader(events).run(workCtx)
	}
}
