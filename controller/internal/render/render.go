// Package render translates manifests without a cluster, and prints the result as one of DGate's resource files.
package render

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// Command is one run of dgate-controller render.
type Command struct {
	// Class selects the Gateways and Ingresses. Namespace is the default for objects that name none.
	Class, Namespace string
	// IngressNginx previews a move from ingress-nginx: see [simulateNginxMove].
	IngressNginx   bool
	Stdin          io.Reader
	Stdout, Stderr io.Writer
}

// Run renders files and directories. "-" stands for standard input.
func (c Command) Run(paths ...string) (err error) {
	manifests := Manifests{Namespace: c.Namespace, Objects: object.Map{}}
	for _, path := range paths {
		if path == "-" {
			err = errors.Join(err, manifests.Read("standard input", c.Stdin))
		} else {
			err = errors.Join(err, manifests.readPath(path))
		}
	}

	if c.IngressNginx {
		simulateNginxMove(manifests.Objects, c.Class, c.Namespace)
	}
	if err == nil {
		err = render(manifests.Objects, c.Class, c.Stdout, c.Stderr)
	}

	if err != nil {
		// Make the output an invalid resource file. Otherwise the failure could go unnoticed when the output is piped
		// into "caddy dgate check": a pipe has the exit code of its last command, and the check accepts an empty file.
		fmt.Fprintln(c.Stdout, "render-has-failed: see standard error")
	}
	return err
}

// render translates the objects and writes the resource file to out. If any object has a problem, it returns all
// problems instead. It reads no Secrets, and assumes that the nodes have as many spare ports for listeners as possible,
// and ask for client certificates.
func render(objects object.Map, class string, out, warnings io.Writer) error {
	result := translate.Translate(translate.Input{
		Objects:            objects,
		Controller:         addImplicitObjects(objects, class),
		SparePorts:         translate.MaxSparePorts,
		WithoutSecrets:     true,
		ClientCertificates: true,
	})
	if len(result.Gateways) == 0 {
		return fmt.Errorf("the manifests have no Gateway of the class %s: add it, or pass --class", class)
	}

	byName := func(a, b object.Ref) int { return strings.Compare(a.String(), b.String()) }
	refs := slices.SortedFunc(maps.Keys(objects), byName)
	warnOfGlobalGuards(objects, refs, warnings)
	if err := reportStatuses(refs, result.Statuses, warnings); err != nil {
		return err
	}
	return writeResourceFile(out, result.Gateways)
}

// reportStatuses prints the warnings about the objects in refs, and returns their problems as one error.
func reportStatuses(refs []object.Ref, statuses map[object.Ref]*translate.Status, warnings io.Writer) error {
	var errs []error
	for _, ref := range refs {
		status := statuses[ref]
		if status == nil { // the object was not translated
			if ref.Kind == "Ingress" || strings.HasSuffix(ref.Kind, "Route") {
				fmt.Fprintf(warnings, "warning: %s is left out: it names no Gateway or class that is rendered\n", ref)
			}
			continue
		}

		for _, warning := range status.Warnings {
			fmt.Fprintf(warnings, "warning: %s: %s\n", ref, warning)
		}
		for _, problem := range status.Problems() {
			errs = append(errs, fmt.Errorf("%s: %s", ref, problem))
		}
	}
	return errors.Join(errs...)
}

// simulateNginxMove changes the objects as a move from ingress-nginx would. It replaces the IngressClass with ours, in
// the mode for ingress-nginx. It also adds the Gateway that DGate's Helm chart installs, unless a Gateway is already
// named like the class.
func simulateNginxMove(objects object.Map, class, namespace string) {
	if len(gatewaysNamed(objects, class)) == 0 {
		gateway := chartGateway(class, namespace)
		objects[object.RefOf("Gateway", gateway)] = gateway
	}

	ref := object.Ref{Kind: "IngressClass", Name: class}
	annotations := map[string]string{}
	if existing := objects[ref]; existing != nil {
		maps.Copy(annotations, existing.GetAnnotations())
	}
	annotations[translate.ModeAnnotation] = translate.NginxMode

	// addImplicitObjects creates the IngressClass anew, with our controller and Gateway.
	delete(objects, ref)
	addImplicitObjects(objects, class)
	objects[ref].SetAnnotations(annotations)
}

// gatewaysNamed returns the Gateways of all namespaces that have the given name.
func gatewaysNamed(objects object.Map, name string) []object.Object {
	return slices.DeleteFunc(objects.List("Gateway"), func(o object.Object) bool { return o.GetName() != name })
}

// chartGateway returns the Gateway that DGate's Helm chart installs.
func chartGateway(class, namespace string) *gatewayv1.Gateway {
	fromAllNamespaces := &gatewayv1.AllowedRoutes{
		Namespaces: &gatewayv1.RouteNamespaces{From: new(gatewayv1.NamespacesFromAll)},
	}
	automaticTLS := &gatewayv1.ListenerTLSConfig{
		Options: map[gatewayv1.AnnotationKey]gatewayv1.AnnotationValue{object.Group + "/certificates": "automatic"},
	}
	listeners := []gatewayv1.Listener{
		{Name: "http", Protocol: "HTTP", Port: 80, AllowedRoutes: fromAllNamespaces},
		{Name: "https", Protocol: "HTTPS", Port: 443, AllowedRoutes: fromAllNamespaces, TLS: automaticTLS},
	}
	return &gatewayv1.Gateway{
		Namespace: namespace,
		Name:      class,
		Spec:      gatewayv1.GatewaySpec{GatewayClassName: gatewayv1.ObjectName(class), Listeners: listeners},
	}
}

// addImplicitObjects adds the objects that a cluster has but manifests usually lack: the GatewayClass and IngressClass
// named class, and the Namespaces. It keeps those that exist, and returns the controller name of the GatewayClass.
func addImplicitObjects(objects object.Map, class string) (controller string) {
	gatewayClass := getOrAdd(objects, "GatewayClass", &gatewayv1.GatewayClass{
		Name: class,
		Spec: gatewayv1.GatewayClassSpec{ControllerName: object.Group + "/render"},
	})
	controller = string(gatewayClass.Spec.ControllerName)
	getOrAdd(objects, "IngressClass", implicitIngressClass(objects, class, controller))

	// Each namespace in use gets an object, with the label that Kubernetes gives every namespace.
	for _, ref := range slices.Collect(maps.Keys(objects)) {
		if ref.Namespace != "" {
			ns := getOrAdd(objects, "Namespace", &corev1.Namespace{Name: ref.Namespace})
			metav1.SetMetaDataLabel(&ns.ObjectMeta, corev1.LabelMetadataName, ref.Namespace)
		}
	}
	return controller
}

// getOrAdd returns the object with the kind and name of o, after adding o if there is none.
func getOrAdd[T object.Object](objects object.Map, kind string, o T) T {
	ref := object.RefOf(kind, o)
	if objects[ref] == nil {
		objects[ref] = o
	}
	return objects[ref].(T)
}

// implicitIngressClass returns an IngressClass for controller. DGate's Helm chart gives its IngressClass and its
// Gateway the same name, so if exactly one Gateway has that name, the IngressClass refers to it.
func implicitIngressClass(objects object.Map, name, controller string) *networkingv1.IngressClass {
	spec := networkingv1.IngressClassSpec{Controller: controller}
	if gateways := gatewaysNamed(objects, name); len(gateways) == 1 {
		spec.Parameters = &networkingv1.IngressClassParametersReference{
			APIGroup:  new(gatewayv1.GroupName),
			Kind:      "Gateway",
			Name:      name,
			Namespace: new(gateways[0].GetNamespace()),
		}
	}
	return &networkingv1.IngressClass{Name: name, Spec: spec}
}

// writeResourceFile prints the resources of the Gateways as one YAML resource file.
func writeResourceFile(out io.Writer, gateways []*translate.Gateway) error {
	resourcesByKind := map[string][]map[string]json.RawMessage{}
	for _, g := range gateways {
		for _, r := range g.Resources {
			// The admin API does not expand placeholders such as {env.X} or {file.X}. "literal" keeps a check of this
			// file from expanding them either. Unmarshal adds the resource's own fields to the map.
			fields := map[string]json.RawMessage{"literal": json.RawMessage("true")}
			if err := json.Unmarshal(r.Body, &fields); err != nil {
				return err
			}
			resourcesByKind[r.Kind+"s"] = append(resourcesByKind[r.Kind+"s"], fields)
		}
	}

	text, err := yaml.Marshal(resourcesByKind)
	if err != nil {
		return err
	}
	// With a project of its own, applying the file by mistake fails instead of replacing the controller's resources.
	const head = "# For checks only: secrets are stand-ins, and certificates are left out.\nproject: rendered\n"
	_, err = fmt.Fprintf(out, "%s%s", head, text)
	return err
}
