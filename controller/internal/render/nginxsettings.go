package render

import (
	"fmt"
	"io"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

// globalGuards are the keys of ingress-nginx's ConfigMap that can keep clients out of all hosts. That ConfigMap may
// have any name, so it is recognized by these keys.
var globalGuards = []string{
	"global-auth-url", "whitelist-source-range", "allowlist-source-range", "denylist-source-range",
	"block-cidrs", "block-user-agents", "block-referers", "enable-modsecurity", "enable-owasp-modsecurity-crs",
	"http-snippet", "server-snippet", "location-snippet", "plugins",
}

const globalAuthAnnotation = "nginx.ingress.kubernetes.io/enable-global-auth"

// warnOfGlobalGuards warns about access restrictions that ingress-nginx applies to all hosts. No Ingress shows them, so
// a move to DGate would lose them. It does nothing unless an IngressClass is in ingress-nginx mode.
func warnOfGlobalGuards(objects object.Map, refs []object.Ref, warnings io.Writer) {
	inNginxMode := func(o object.Object) bool { return o.GetAnnotations()[translate.ModeAnnotation] == translate.NginxMode }
	if !slices.ContainsFunc(objects.List("IngressClass"), inNginxMode) {
		return
	}

	warnedOfAuth := false
	for _, ref := range refs {
		configMap, isConfigMap := objects[ref].(*corev1.ConfigMap)
		if !isConfigMap {
			continue
		}
		for _, key := range globalGuards {
			if value := configMap.Data[key]; value != "" && value != "false" {
				fmt.Fprintf(warnings, "warning: %s: %s applies to all hosts of ingress-nginx, but DGate does not read "+
					"it: add its guard to your Ingresses, or to the Gateway's Middleware\n", ref, key)
			}
		}
		warnedOfAuth = warnedOfAuth || configMap.Data["global-auth-url"] != ""
	}

	// An Ingress that opts out of global authentication reveals it, even if the ConfigMap is not among the objects.
	optsOut := func(ref object.Ref) bool { return objects[ref].GetAnnotations()[globalAuthAnnotation] == "false" }
	if i := slices.IndexFunc(refs, optsOut); i >= 0 && !warnedOfAuth {
		fmt.Fprintf(warnings, "warning: %s: %s suggests that ingress-nginx requires a login for the other Ingresses, "+
			"which DGate would not: look for global-auth-url in its ConfigMap\n", refs[i], globalAuthAnnotation)
	}
}
