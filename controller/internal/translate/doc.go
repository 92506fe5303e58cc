// Package translate turns Kubernetes objects into DGate resources and statuses. [Translate] is a pure function: it
// does no I/O, reads no clock and modifies none of its input.
//
// Each Gateway becomes one DGate namespace. GRPCRoutes and Ingresses are first converted to the rules of an HTTPRoute.
// A rule becomes an action (action.go), each of its matches a draft of a route (match.go, draft.go), and the drafts
// that no other one shadows become DGate routes (precedence.go).
//
// Whatever is invalid fails closed: a rule keeps its matches and responds with 500, because a wider and perhaps public
// route would get its requests otherwise. Only DGate can validate steps and modules, so the caller passes DGate's
// rejections back in [Input.Rejected] and translates again.
//
// # Source files
//
// Input and output:
//
//   - translate.go: the entry point, accepting GatewayClasses, and the order by age that settles conflicts
//   - resource.go: the names, project and tags of the resulting resources
//   - status.go: the types for statuses and problems, and the features that a GatewayClass publishes
//
// Gateways:
//
//   - gateway.go: a Gateway's conditions and requested address, and what happens once its class is gone
//   - listener.go: a listener's protocol, which routes it allows, and 421 for a misdirected request
//   - listenerset.go: attaching ListenerSets, and their conflicts
//   - ports.go: assigning Caddy's spare ports to listeners
//   - certificate.go: the certificates of listeners, from Secrets or by ACME, and client certificates
//   - parameters.go: the Middleware that a Gateway names as its parameters, and keepServing
//
// Routes and Ingresses:
//
//   - route.go: reading HTTPRoutes, and converting GRPCRoutes
//   - ingress.go: converting Ingresses, with their path types, default backend and TLS entries
//   - annotations.go: rejecting an Ingress or route whose annotations are meant for another controller
//   - addresses.go: the annotation for the addresses that Ingresses publish
//   - attach.go: which listeners and hosts a route attaches to, and its conditions
//   - match.go: matching paths, headers and query parameters, and ranking the matches
//   - draft.go: the drafts of a rule, 500 for a rejected one, and 404 for requests that match no route
//   - precedence.go: which draft wins when several match
//   - grants.go: ReferenceGrants, for references across namespaces
//
// What a rule does:
//
//   - action.go: choosing between a redirect, weighted backends and an error, and keeping ACME challenges public
//   - filters.go: the filters of the Gateway API, such as header changes, redirects, mirrors and CORS
//   - middleware.go: a Middleware's steps, which modules and Secrets they may use, and the scope of its rate limits
//   - externalauth.go: the ExternalAuth filter, whose module is externalauth.js
//   - identity.go: keeping clients from forging the headers that guards set
//   - backend.go: resolving a backend to a Service port, and choosing which pods get requests
//   - backendtls.go: BackendTLSPolicy
//
// The mode for ingress-nginx:
//
//   - nginxannotations.go: the table of accepted annotations and their valid values, and the unimplemented ones
//   - nginxreader.go: sorting an Ingress's annotations into valid, invalid, refused and unknown ones
//   - nginx.go: path matching, what the Ingresses of a host share, and redirects to or from www
//   - nginxbackend.go: backends that name a targetPort
//   - nginxcertificates.go: certificates for hosts that tls omits, and keeping one after a bad renewal
//   - anycase.go: making case-insensitive path expressions match in every letter case
//   - nginxspellings.go: rejecting other spellings of a path, such as doubled slashes and %2F
//   - nginxsteps.go: the steps for annotations and their order: redirects, source ranges, rewrites, forwarded headers
//   - nginxauth.go: auth-url and the sign-in page, and which authentication servers an Ingress may name
//   - basicauth.go: auth-type: basic and its Secret, whose passwords basicauth.js checks
package translate
