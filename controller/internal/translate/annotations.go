package translate

import (
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
)

const (
	classAnnotation      = "kubernetes.io/ingress.class"
	middlewareAnnotation = object.Group + "/middleware"
	ignoreAnnotation     = object.Group + "/ignore-annotations"
)

// harmlessAnnotations are names, and domains with their subdomains, that do not configure a proxy. Any other annotation
// might make another controller require a login, and no list of such annotations could be complete.
var harmlessAnnotations = []string{
	classAnnotation, middlewareAnnotation, ignoreAnnotation,
	"kubernetes.io/tls-acme", "kubernetes.io/description", "kubernetes.io/change-cause",
	// Deployment tools.
	"kubectl.kubernetes.io", "app.kubernetes.io", "config.kubernetes.io", "config.k8s.io", "helm.sh", "argoproj.io",
	"fluxcd.io", "cattle.io", "k14s.io", "pulumi.com", "spinnaker.io", "werf.io", "kyverno.io", "checksum",
	// Certificates, DNS and monitoring.
	"cert-manager.io", "external-dns.alpha.kubernetes.io", "external-dns.kubernetes.io", "prometheus.io",
	"gatus.io", "gatus.home-operations.com", "monitor.stakater.com", "uptime-kuma.io", "ad.datadoghq.com",
	"k8s.checklyhq.com", "k8s.grafana.com", "newrelic.com",
	// Dashboards and catalogs.
	"gethomepage.dev", "hajimari.io", "forecastle.stakater.com", "flame.pawelmalak", "homer.rajsingh.info", "glance",
	"backstage.io", "a8r.io",
}

// allAddresses is the source range that cert-manager gives the Ingresses that solve its challenges.
const allAddresses = "0.0.0.0/0,::/0"

func isHarmlessAnnotation(name string) bool {
	// Kubernetes reserves names without a prefix for users.
	return !strings.Contains(name, "/") || listsAnnotation(harmlessAnnotations, name)
}

// checkAnnotations rejects an Ingress with annotations that may be meant for another controller, unless the Ingress or
// its class declares them ignored.
func checkAnnotations(ingress, class object.Object) *problem {
	annotations := ingress.GetAnnotations()
	foreign := slices.DeleteFunc(slices.Collect(maps.Keys(annotations)), func(name string) bool {
		admitsAll := strings.HasSuffix(name, "list-source-range") && annotations[name] == allAddresses
		declared := declaresIgnored(ingress, name) || declaresIgnored(class, name)
		return isHarmlessAnnotation(name) || admitsAll || declared
	})
	return rejectAnnotations(foreign)
}

// checkRouteAnnotations rejects an HTTPRoute or GRPCRoute that expects a guard from an annotation. The Gateway API
// discourages such annotations, so only Kong's and our own are checked.
func checkRouteAnnotations(route object.Object) *problem {
	var foreign []string
	for name := range route.GetAnnotations() {
		if name == middlewareAnnotation {
			return unsupportedf("the annotation %s is only for an Ingress: use an ExtensionRef filter", name)
		}
		if strings.HasPrefix(name, "konghq.com/") && !declaresIgnored(route, name) {
			foreign = append(foreign, name)
		}
	}
	return rejectAnnotations(foreign)
}

// rejectAnnotations returns the problem that DGate does not implement these annotations, or nil if there are none.
func rejectAnnotations(names []string) *problem {
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return unsupportedf(
		"requests get 500, because DGate does not implement the annotations %s: replace them with a Middleware, "+
			"or list them in the annotation %s if it is safe to ignore them",
		strings.Join(names, ", "), ignoreAnnotation,
	)
}

func declaresIgnored(o object.Object, name string) bool {
	return listsAnnotation(splitList(o.GetAnnotations()[ignoreAnnotation]), name)
}

// listsAnnotation reports whether list has an annotation's name, its domain, or a parent of that domain.
func listsAnnotation(list []string, name string) bool {
	domain, _, _ := strings.Cut(name, "/")
	return slices.ContainsFunc(list, func(item string) bool {
		return item == name || item == domain || strings.HasSuffix(domain, "."+item)
	})
}

func splitList(value string) []string {
	return strings.FieldsFunc(value, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}
