package translate

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// headersSetByProxy are set by the proxy after all steps have run, so only a service can change them.
var headersSetByProxy = []string{"Host", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto"}

// translateFilters returns the steps for the filters of a rule or of a backend. backendPlace is the backend's place in
// messages, such as "backendRefs[0].", or "" for a rule.
func (a *action) translateFilters(
	backendPlace string,
	filters []gatewayv1.HTTPRouteFilter,
	fwd *forwarding,
) (steps []fields) {
	for i, filter := range filters {
		filterSteps, invalid := a.translateFilter(filter, backendPlace != "", fwd)
		if invalid != nil && a.route.Kind != "Ingress" { // the filters of an Ingress are not in its manifest
			invalid = invalid.withPlace(fmt.Sprintf("%sfilters[%d]", backendPlace, i))
		}
		a.invalidate(invalid)
		steps = append(steps, filterSteps...)
	}
	return steps
}

// translateFilter returns the steps for one filter, and the problem that makes it invalid, if any. Filters that need no
// step change the action or fwd, the settings of the rule's DGate service, instead.
func (a *action) translateFilter(
	filter gatewayv1.HTTPRouteFilter, isBackendFilter bool, fwd *forwarding,
) ([]fields, *problem) {
	rewritesPath := filter.URLRewrite != nil && filter.URLRewrite.Path != nil
	switch {
	case isBackendFilter && (rewritesPath || filter.RequestRedirect != nil):
		return nil, unsupportedf("move this %s to the filters of the rule", filter.Type)
	case filter.RequestHeaderModifier != nil:
		otherEdits, invalid := fwd.takeProxyHeaders(filter.RequestHeaderModifier)
		return headerSteps("request", otherEdits), invalid
	case filter.ResponseHeaderModifier != nil:
		return headerSteps("response", filter.ResponseHeaderModifier), nil
	case filter.URLRewrite != nil:
		if host := filter.URLRewrite.Hostname; host != nil {
			fwd.headers = append(fwd.headers, gatewayv1.HTTPHeader{Name: "Host", Value: string(*host)})
		}
		a.pathRewrite = cmp.Or(filter.URLRewrite.Path, a.pathRewrite)
		return nil, nil
	case filter.RequestRedirect != nil:
		a.redirect = fields{"redirect": a.redirectOptions(filter.RequestRedirect)}
		return nil, nil
	case filter.RequestMirror != nil:
		return a.mirrorSteps(filter.RequestMirror), nil
	case filter.CORS != nil:
		return []fields{{"cors": corsOptions(filter.CORS)}}, nil
	case filter.ExtensionRef != nil:
		steps, invalid := a.middlewareSteps(filter.ExtensionRef, isBackendFilter)
		// The problem also counts against the reference to the Middleware. withReason returns nil for nil.
		a.referenceProblem = cmp.Or(a.referenceProblem, invalid.withReason(invalidMiddleware))
		return steps, invalid
	case filter.ExternalAuth != nil:
		return a.externalAuthSteps(filter.ExternalAuth)
	}
	return nil, unsupportedf("%s is not supported, or lacks its settings", filter.Type)
}

// middlewareSteps returns the steps of the Middleware that an ExtensionRef filter names, and the problem that makes it
// unusable, if any. It adds the resources that the steps need to the action.
func (a *action) middlewareSteps(ref *gatewayv1.LocalObjectReference, isBackendFilter bool) ([]fields, *problem) {
	middlewareObject, notFound := a.gateway.findMiddleware(a.route.Namespace, ref.Group, ref.Kind, string(ref.Name))
	switch {
	case notFound != nil:
		a.unresolved = cmp.Or(a.unresolved, notFound)
		return nil, notFound
	case middlewareObject.Spec.Gateway != nil:
		return nil, unsupportedf(
			"Middleware %s has the field gateway, so only a Gateway can use it", middlewareObject.Name,
		)
	case middlewareObject.Spec.Public && isBackendFilter:
		return nil, unsupportedf(
			"Middleware %s is public, so move it to the filters of the rule", middlewareObject.Name,
		)
	}

	bound := a.gateway.boundMiddleware(middlewareObject)
	a.Public = a.Public || middlewareObject.Spec.Public
	a.neededResources = append(a.neededResources, bound.neededResources...)
	a.revision += bound.revision // a string that changes whenever a dependency does
	if len(bound.steps) > 0 {
		a.middlewareNames = append(a.middlewareNames, middlewareObject.Name)
	}
	return bound.steps, bound.invalid
}

// takeProxyHeaders moves the filter's edits of [headersSetByProxy] to f, and returns a filter with the other edits.
// invalid is set if one of the edits is not supported.
func (f *forwarding) takeProxyHeaders(
	filter *gatewayv1.HTTPHeaderFilter,
) (otherEdits *gatewayv1.HTTPHeaderFilter, invalid *problem) {
	for _, h := range filter.Set {
		if !isSetByProxy(string(h.Name)) {
			continue
		}
		name := http.CanonicalHeaderKey(string(h.Name))
		if strings.ContainsAny(h.Value, "{}") { // Caddy would expand a placeholder
			invalid = unsupportedf("the value of %s must not contain braces", name)
		}
		f.headers = append(f.headers, gatewayv1.HTTPHeader{Name: gatewayv1.HTTPHeaderName(name), Value: h.Value})
	}
	for _, name := range filter.Remove {
		if isSetByProxy(name) {
			canonical := gatewayv1.HTTPHeaderName(http.CanonicalHeaderKey(name))
			f.headers = append(f.headers, gatewayv1.HTTPHeader{Name: canonical}) // an empty value removes the header
		}
	}
	for _, h := range filter.Add {
		if isSetByProxy(string(h.Name)) {
			invalid = unsupportedf("the gateway already sends %s: use set instead of add", h.Name)
		}
	}

	otherEdits = filter.DeepCopy()
	otherEdits.Set = slices.DeleteFunc(otherEdits.Set, func(h gatewayv1.HTTPHeader) bool {
		return isSetByProxy(string(h.Name))
	})
	otherEdits.Remove = slices.DeleteFunc(otherEdits.Remove, isSetByProxy)
	return otherEdits, invalid
}

func isSetByProxy(header string) bool {
	return slices.Contains(headersSetByProxy, http.CanonicalHeaderKey(header))
}

// headerSteps returns the headers step for a filter, or nil if the filter is empty. side is "request" or "response".
func headerSteps(side string, filter *gatewayv1.HTTPHeaderFilter) []fields {
	options := fields{}
	if len(filter.Set) > 0 {
		options[side+"_set"] = headerValues(filter.Set)
	}
	if len(filter.Add) > 0 {
		options[side+"_add"] = headerValues(filter.Add)
	}
	if len(filter.Remove) > 0 {
		options[side+"_remove"] = filter.Remove
	}
	if len(options) == 0 {
		return nil
	}
	return []fields{{"headers": options}}
}

// headerValues returns the values of headers by canonical name. Among equivalent names, the first counts.
func headerValues(headers []gatewayv1.HTTPHeader) map[string]string {
	values := map[string]string{}
	for _, h := range slices.Backward(headers) {
		values[http.CanonicalHeaderKey(string(h.Name))] = h.Value
	}
	return values
}

// redirectOptions returns the options of DGate's "redirect" policy for a filter.
func (a *action) redirectOptions(filter *gatewayv1.HTTPRequestRedirectFilter) fields {
	options := fields{}
	if filter.Scheme != nil {
		options["scheme"] = filter.Scheme
	}
	if filter.Hostname != nil {
		options["host"] = filter.Hostname
	}
	if filter.Port != nil {
		options["port"] = filter.Port
	}

	if path := filter.Path; path != nil {
		if path.Type == gatewayv1.FullPathHTTPPathModifier {
			options["path"] = cmp.Or(stringOr(path.ReplaceFullPath, ""), "/")
		} else {
			options["prefix"] = cmp.Or(stringOr(path.ReplacePrefixMatch, ""), "/")
		}
	}

	if ports := a.gateway.Ports; len(options) == 0 && len(ports) > 0 {
		// The Gateway API allows a redirect that changes nothing, but DGate's policy needs some part of the URL.
		options["scheme"] = strings.ToLower(ports[0].Protocol)
		options["port"] = ports[0].Number
	}
	options["status"] = ptr.Deref(filter.StatusCode, http.StatusFound)
	return options
}

// mirrorSteps returns the mirror step for a filter. It returns no step if the share is 0, or if the backend does not
// resolve, because clients do not depend on a mirror.
func (a *action) mirrorSteps(filter *gatewayv1.HTTPRequestMirrorFilter) []fields {
	percent := float64(ptr.Deref(filter.Percent, 100))
	if f := filter.Fraction; f != nil {
		percent = 100 * float64(f.Numerator) / float64(ptr.Deref(f.Denominator, 100))
	}
	service := a.resolveService(filter.BackendRef, forwarding{})
	if service == "" || percent == 0 {
		return nil
	}
	return []fields{{"mirror": fields{"service": service, "share": strconv.FormatFloat(percent, 'f', -1, 64) + "%"}}}
}

// corsOptions returns the options of DGate's "cors" policy for a filter.
func corsOptions(filter *gatewayv1.HTTPCORSFilter) fields {
	options := fields{
		"origins":     filter.AllowOrigins,
		"credentials": ptr.Deref(filter.AllowCredentials, false),
		"max_age":     fmt.Sprint(cmp.Or(filter.MaxAge, 5), "s"), // 5 seconds is the default of the Gateway API
	}

	// An empty list allows only what browsers allow without asking.
	if len(filter.AllowMethods) == 0 {
		options["methods"] = []string{"GET", "HEAD", "POST"}
	} else {
		options["methods"] = filter.AllowMethods
	}
	if len(filter.AllowHeaders) == 0 {
		options["headers"] = []string{"Accept"}
	} else if !slices.Contains(filter.AllowHeaders, "*") { // DGate's default allows all headers
		options["headers"] = filter.AllowHeaders
	}
	if len(filter.ExposeHeaders) > 0 {
		options["expose_headers"] = filter.ExposeHeaders
	}
	return options
}
