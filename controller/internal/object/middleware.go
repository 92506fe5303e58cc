package object

import (
	"encoding/json"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// Group is the API group of [Middleware].
const Group = "dgate.io"

// Middleware holds a list of DGate's steps. The chart has its CRD.
type Middleware struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              MiddlewareSpec `json:"spec"`
}

// MiddlewareSpec is the content of a [Middleware].
type MiddlewareSpec struct {
	// Use is a JSON array of steps. DGate validates them, so a new policy needs no new CRD.
	Use json.RawMessage `json:"use,omitempty"`
	// Edition selects the set of defaults for the modules in Use.
	Edition int `json:"edition,omitempty"`
	// Public declares that the rules which use this Middleware need no guard.
	Public bool `json:"public,omitempty"`
	// Gateway is allowed only in the Middleware that a Gateway names as its parameters.
	Gateway *GatewaySettings `json:"gateway,omitempty"`
}

// GatewaySettings are the choices of a Gateway's owner.
type GatewaySettings struct {
	// SafeDefaults turns on denyByDefault.
	SafeDefaults bool `json:"safeDefaults,omitempty"`
	// KeepServing keeps the last valid steps after an invalid edit, and leaves a route accepted while an object that it
	// needs is missing or invalid.
	KeepServing bool `json:"keepServing,omitempty"`
	// TrustedNamespaces may use modules, and the other steps that can reach beyond their namespace.
	TrustedNamespaces []string `json:"trustedNamespaces,omitempty"`
}

// DeepCopyObject implements [runtime.Object].
func (m *Middleware) DeepCopyObject() runtime.Object {
	out := *m
	m.ObjectMeta.DeepCopyInto(&out.ObjectMeta)
	out.Spec.Use = slices.Clone(m.Spec.Use)
	if settings := m.Spec.Gateway; settings != nil {
		out.Spec.Gateway = new(*settings)
		out.Spec.Gateway.TrustedNamespaces = slices.Clone(settings.TrustedNamespaces)
	}
	return &out
}

// MiddlewareList is the API server's response to a list request.
type MiddlewareList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata"`
	Items           []Middleware `json:"items"`
}

// DeepCopyObject implements [runtime.Object].
func (l *MiddlewareList) DeepCopyObject() runtime.Object {
	out := &MiddlewareList{TypeMeta: l.TypeMeta, ListMeta: *l.ListMeta.DeepCopy()}
	for _, item := range l.Items {
		out.Items = append(out.Items, *item.DeepCopyObject().(*Middleware))
	}
	return out
}
