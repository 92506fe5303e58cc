package translate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/http"
	"slices"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

// LastValidModule names the module that records a Gateway's last valid Middleware. No route runs it. Being a DGate
// resource, it outlives the controller. It is stored in the same transaction as the Middleware's steps, and so only if
// DGate accepts them.
const LastValidModule = "last-valid-middleware"

const lastValidPrefix = "// The controller returns to this Middleware after an invalid edit.\nexport default "

// lastValid is the content of [LastValidModule]. It has no values of Secrets, which are always the current ones.
type lastValid struct {
	Name    string
	UID     types.UID
	Spec    object.MiddlewareSpec
	Sources map[string]string // by the name of the module
}

// addNamespace adds the DGate namespace with the settings and steps of the Middleware that the Gateway names as its
// parameters. If that Middleware is invalid but has the setting keepServing, its last valid version is used. Otherwise
// an invalid Middleware closes the Gateway: all requests get 500.
func (g *gateway) addNamespace() {
	infrastructure := g.Object.Spec.Infrastructure
	if infrastructure == nil || infrastructure.ParametersRef == nil {
		g.addResources(g.namespaceResource(g.misdirectionSteps()))
		return
	}

	ref := infrastructure.ParametersRef
	parameters, invalid := g.findMiddleware(g.Ref.Namespace, ref.Group, ref.Kind, ref.Name)
	if invalid == nil {
		g.settings = ptr.Deref(parameters.Spec.Gateway, object.GatewaySettings{})
		invalid = g.useParameters(parameters, g.boundMiddleware(parameters))
	}

	g.badParameters = invalid.withPlace("infrastructure.parametersRef").withReason("InvalidParameters")
	if invalid == nil {
		return
	}
	if g.settings.KeepServing && g.useLastValid(parameters) {
		g.badParameters = g.badParameters.withPlace("the last valid steps stay in force")
		return
	}
	g.addClosedNamespace()
}

// addClosedNamespace adds a namespace that responds to all requests with 500, because of g.badParameters. The invalid
// parameters may have had a guard (a step that admits only some clients) for all routes.
func (g *gateway) addClosedNamespace() {
	g.whyAllRequestsFail = g.badParameters
	g.settings.SafeDefaults = false
	steps := []fields{errorStep(http.StatusInternalServerError)}
	namespace := g.namespaceResource(steps, problemTags(g.whyAllRequestsFail)...)
	namespace.IsStub = true // it only responds with an error
	g.addResources(namespace)
}

// useParameters adds the namespace with the steps of the Middleware parameters, or returns why that is invalid. bound
// is the same Middleware, with its steps bound to DGate's resources. With keepServing, useParameters also records the
// Middleware as the last valid one.
func (g *gateway) useParameters(parameters *object.Middleware, bound *middleware) *problem {
	if parameters.Spec.Public {
		return unsupportedf("public belongs in the Middleware of a route: remove it from %s", parameters.Name)
	}

	namespace := g.namespaceResource(slices.Concat(g.misdirectionSteps(), bound.steps), revisionTags(bound.revision)...)
	invalid := cmp.Or(bound.invalid, g.earlierRejection(bound.neededResources...), g.earlierRejection(namespace))
	if invalid != nil {
		return invalid
	}

	g.steps = bound.steps
	// With the safe defaults, whether DGate accepts a route depends on the guards in these steps. So a change of the
	// steps must make DGate validate the routes again.
	if g.settings.SafeDefaults {
		g.settingsRevision = digestOf(string(parameters.Spec.Use)).shortHex()
	}
	g.addResources(bound.neededResources...)
	g.addResources(namespace)

	if g.settings.KeepServing && !g.WithoutSecrets {
		g.recordLastValid(parameters, bound)
	}
	return nil
}

// recordLastValid adds [LastValidModule] with the Middleware parameters. If DGate has rejected that module before, it
// adds a warning to the Gateway's status instead.
func (g *gateway) recordLastValid(parameters *object.Middleware, bound *middleware) {
	content := lastValid{Name: parameters.Name, UID: parameters.UID, Spec: parameters.Spec, Sources: bound.sources}
	payload := append([]byte(lastValidPrefix), encode(content)...)
	record := g.buildResource(
		"module",
		LastValidModule,
		bound.ref,
		fields{"payload": payload, "moduleType": "javascript"},
	)
	if rejected := g.earlierRejection(record); rejected != nil {
		g.status().addWarning("keepServing cannot record the Middleware: %s", rejected.message)
	} else {
		g.addResources(record)
	}
}

// useLastValid adds the namespace with the steps that [LastValidModule] has recorded for the Middleware edited, and
// reports whether it succeeded. It binds those steps again, with the present trusted namespaces and Secrets.
func (g *gateway) useLastValid(edited *object.Middleware) bool {
	var last lastValid
	err := json.Unmarshal(bytes.TrimPrefix(g.LastValidMiddleware[g.Namespace], []byte(lastValidPrefix)), &last)
	if err != nil || last.Name != edited.Name || last.UID != edited.UID || last.Spec.Gateway == nil {
		return false
	}

	// The safe defaults go with the steps: an edit may turn them on together with the guard that all routes need.
	g.settings.SafeDefaults = last.Spec.Gateway.SafeDefaults
	o := &object.Middleware{ObjectMeta: edited.ObjectMeta, Spec: last.Spec}
	return g.useParameters(o, g.bindMiddleware(o, last.Sources)) == nil
}

// namespaceResource returns the Gateway's DGate namespace, with steps for all its routes.
func (g *gateway) namespaceResource(steps []fields, tags ...string) *Resource {
	body := fields{"denyByDefault": g.settings.SafeDefaults, "preserveHost": true, "errors": "json"}
	if len(steps) > 0 {
		body["use"] = steps
	}
	return g.buildResource("namespace", g.Namespace, g.Ref, body, tags...)
}

func (g *gateway) trustsNamespace(namespace string) bool {
	return slices.Contains(g.settings.TrustedNamespaces, namespace)
}
