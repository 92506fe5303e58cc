package reconcile

import (
	"context"
	"encoding/json"
	"net/http"
	"reflect"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// statusWriter writes the statuses of the latest report.
type statusWriter struct {
	*Controller
	queue  queue
	latest atomic.Pointer[report]
}

// publish makes next the latest report, and queues the objects whose status may have changed.
func (w *statusWriter) publish(next *report) {
	last := w.latest.Swap(next)
	// A Gateway's pending changes and its addresses (exposures) can affect any status without showing in next.statuses,
	// so they make it necessary to check all objects.
	hasPending := last != nil && len(last.pending)+len(next.pending) > 0
	if last == nil || hasPending || !reflect.DeepEqual(last.exposures, next.exposures) {
		for _, kind := range statusKinds {
			for _, o := range w.cluster.List(kind) {
				w.queue.Add(object.RefOf(kind, o))
			}
		}
		return
	}

	for ref, status := range next.statuses {
		if !reflect.DeepEqual(status, last.statuses[ref]) {
			w.queue.Add(ref)
		}
	}
	for ref := range last.statuses {
		if next.statuses[ref] == nil { // the object no longer has a status in the report
			w.queue.Add(ref)
		}
	}
}

// write updates the status of an object, if it differs from what the latest report calls for.
func (w *statusWriter) write(ctx context.Context, ref object.Ref) error {
	latest := w.latest.Load()
	obj := w.cluster.Get(ref)
	if latest == nil || obj == nil {
		return nil
	}

	current, wanted := latest.statusOf(w.ControllerName, ref, obj)
	if equality.Semantic.DeepEqual(current, wanted) {
		return nil
	}

	// The resourceVersion makes the patch fail if another controller has written to the status meanwhile.
	patch, err := json.Marshal([]map[string]any{
		{"op": "replace", "path": "/metadata/resourceVersion", "value": obj.GetResourceVersion()},
		{"op": "add", "path": "/status", "value": wanted},
	})
	if err != nil {
		return err
	}

	err = w.cluster.request(http.MethodPatch, ref).SubResource("status").
		SetHeader("Content-Type", string(types.JSONPatchType)).Body(patch).Do(ctx).Error()
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
