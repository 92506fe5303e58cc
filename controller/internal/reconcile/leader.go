package reconcile

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/workqueue"

	"github.com/dgate-io/caddy-dgate/controller/internal/dgate"
	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// auditInterval bounds how long a manual change to the controller's resources lasts.
const auditInterval = 30 * time.Second

// leader is the state of one term of leadership. Endpoints, configuration and statuses each have a queue, so that none
// delays another. The configuration's queue has a single key, because attachment and precedence depend on all routes.
type leader struct {
	*Controller
	instances *dgate.Instances
	syncer    *dgate.Syncer
	services  *services
	statuses  *statusWriter
	events    *eventWriter

	endpoints, configuration queue

	ports     translate.Ports
	lastRead  *snapshot // the objects that the last translation read; nil if that attempt failed
	lastAudit time.Time

	mu      sync.Mutex
	changed map[object.Ref]bool // since the last call of takeChanges
}

func (c *Controller) newLeader(recorder record.EventRecorder) *leader {
	instances := dgate.NewInstances(c.client, c.cluster.slicesOf)
	services := newServices(c)
	return &leader{
		Controller:    c,
		instances:     instances,
		syncer:        dgate.NewSyncer(c.client, instances),
		services:      services,
		statuses:      &statusWriter{Controller: c, queue: newQueue()},
		events:        &eventWriter{objects: c.cluster, recorder: recorder},
		endpoints:     newQueue(),
		configuration: newQueue(),
		ports:         services.recoverPorts(),
		changed:       map[object.Ref]bool{},
	}
}

// run watches the objects and works through the queues, until ctx ends.
func (l *leader) run(ctx context.Context) error {
	if err := l.cluster.addChangeHandler(ctx, l.observe); err != nil {
		return err
	}

	var workers sync.WaitGroup
	l.configuration.Add(l.AdminService) // the queue's only key; its value has no meaning
	workers.Go(func() { runWorker(ctx, l.Log, l.configuration, "cannot update the Gateways", l.reconcile) })
	const workersPerQueue = 4
	for range workersPerQueue {
		workers.Go(func() { runWorker(ctx, l.Log, l.endpoints, "cannot update endpoints", l.instances.Update) })
		workers.Go(func() { runWorker(ctx, l.Log, l.statuses.queue, "cannot write a status", l.statuses.write) })
	}
	workers.Wait()
	return nil
}

// observe queues the work for an object that was added, updated or deleted. before is nil unless it was updated.
func (l *leader) observe(kind string, before, current object.Object) {
	if kind == "EndpointSlice" {
		l.endpoints.Add(serviceOf(current))
		if before != nil {
			l.endpoints.Add(serviceOf(before))
		}
		return
	}

	ref := object.RefOf(kind, current)
	if hasStatus(kind) {
		l.statuses.queue.Add(ref)
		// A change of only the status, such as the controller's own, needs no new translation.
		sameSpec := before != nil && before.GetUID() == current.GetUID() &&
			before.GetGeneration() == current.GetGeneration()
		if sameSpec && maps.Equal(before.GetAnnotations(), current.GetAnnotations()) {
			return
		}
	}

	l.mu.Lock()
	l.changed[ref] = true
	l.mu.Unlock()
	l.configuration.Add(l.AdminService) // the queue's only key
}

// takeChanges clears the set of changed objects, and reports whether a new translation is needed. Most Secrets and
// ConfigMaps of a cluster do not matter.
func (l *leader) takeChanges() bool {
	l.mu.Lock()
	changed := l.changed
	l.changed = map[object.Ref]bool{}
	l.mu.Unlock()

	for ref := range changed {
		// No translation reads the Gateways' own Services, which are in the namespace of the nodes, but reconcile
		// maintains them.
		isOwnService := ref.Kind == "Service" && ref.Namespace == l.AdminService.Namespace
		if (l.lastRead != nil && l.lastRead.wasRequested(ref)) || isOwnService {
			return true
		}
	}
	return l.lastRead == nil
}

// reconcile brings DGate, the Services and the statuses up to date if something has changed or an audit is due. It
// schedules itself again after a second, to notice audits and restores.
func (l *leader) reconcile(ctx context.Context, key object.Ref) error {
	defer l.configuration.AddAfter(key, time.Second)
	needsSync, isAudit := l.dueWork(ctx)
	if !needsSync {
		return nil
	}
	if isAudit {
		l.lastAudit = time.Now()
	}

	objects := newSnapshot(l.cluster)
	input := translate.Input{
		Objects:            objects,
		Controller:         l.ControllerName,
		SparePorts:         l.SparePorts,
		Ports:              l.ports,
		ClientCertificates: l.ClientCertificates,
	}
	outcome := l.syncer.Sync(ctx, input, isAudit)
	if ctx.Err() != nil {
		return ctx.Err() // an interrupted attempt says nothing about the objects
	}

	if outcome.Err == nil {
		l.lastSyncUnix.Store(time.Now().Unix())
	}

	// exposures says how clients reach each Gateway. It is usable even after an error.
	exposures, err := l.services.sync(ctx, outcome)
	l.statuses.publish(&report{statuses: outcome.Statuses, pending: outcome.Pending, exposures: exposures})
	l.events.publish(outcome)

	l.ports = outcome.Ports
	l.lastRead = objects
	if err = errors.Join(outcome.Err, err); err != nil {
		l.lastRead = nil // makes takeChanges ask for another translation
	}
	return err
}

// dueWork clears the set of changed objects, and reports whether DGate must be synced, and whether that sync is an
// audit: a full comparison with what DGate has stored. An audit is due every auditInterval, and after a restore.
func (l *leader) dueWork(ctx context.Context) (needsSync, isAudit bool) {
	isAudit = time.Since(l.lastAudit) >= auditInterval
	if !isAudit {
		// This is asked even if objects have changed, because an ordinary sync sends only their resources.
		isAudit = l.syncer.BackupWasRestored(ctx)
	}

	hasChanges := l.takeChanges()
	return hasChanges || isAudit, isAudit
}

type queue = workqueue.TypedRateLimitingInterface[object.Ref]

func newQueue() queue {
	backoff := workqueue.NewTypedItemExponentialFailureRateLimiter[object.Ref](50*time.Millisecond, 3*time.Second)
	return workqueue.NewTypedRateLimitingQueue(backoff)
}

// runWorker handles the keys of a queue until the context ends, and retries those that fail.
func runWorker(
	ctx context.Context,
	log *slog.Logger,
	q queue,
	failureMessage string,
	handle func(context.Context, object.Ref) error,
) {
	context.AfterFunc(ctx, q.ShutDown)
	for ctx.Err() == nil {
		key, closed := q.Get()
		if closed {
			return
		}

		if err := handle(ctx, key); err == nil {
			q.Forget(key)
		} else {
			q.AddRateLimited(key)
			if ctx.Err() == nil && !apierrors.IsConflict(err) {
				log.Warn(failureMessage, "object", key.String(), "error", err)
			}
		}
		q.Done(key)
	}
}
