package reconcile

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/record"

	"github.com/dgate-io/caddy-dgate/controller/internal/dgate"
	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// eventInterval is how often a lasting problem is reported again. By default, events expire after an hour.
const eventInterval = 30 * time.Minute

// eventWriter reports what has no place in a status: warnings, and all problems of an Ingress.
type eventWriter struct {
	objects  object.Set
	recorder record.EventRecorder
	sentAt   map[event]time.Time
}

type event struct {
	object  types.UID
	message string
}

// publish records an event for each problem of an outcome, unless it has done so within eventInterval. It forgets the
// problems that are gone.
func (w *eventWriter) publish(outcome dgate.Outcome) {
	lastSent := w.sentAt
	w.sentAt = map[event]time.Time{}

	for ref, status := range outcome.Statuses {
		w.send(lastSent, ref, "Warning", status.Warnings...)
		if ref.Kind == "Ingress" {
			w.send(lastSent, ref, "Rejected", status.Problems()...)
		}
	}
	for _, warning := range outcome.Warnings {
		w.send(lastSent, warning.Object, "Warning", warning.Message)
	}
}

// send records an event for each message, unless lastSent shows one within eventInterval. Either way, it notes in
// w.sentAt when the message was last sent. It does nothing if the object no longer exists.
func (w *eventWriter) send(lastSent map[event]time.Time, ref object.Ref, reason string, messages ...string) {
	for _, message := range messages {
		obj := w.objects.Get(ref)
		if obj == nil {
			return
		}

		e := event{object: obj.GetUID(), message: message}
		if time.Since(lastSent[e]) < eventInterval {
			w.sentAt[e] = lastSent[e]
			continue
		}
		w.sentAt[e] = time.Now()
		w.recorder.Event(obj, corev1.EventTypeWarning, reason, truncateMessage(message))
	}
}
