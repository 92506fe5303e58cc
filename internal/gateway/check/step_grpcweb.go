package check

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// grpcWebWarnings reports grpc-web steps whose calls would reach their service over HTTP/1.1.
func (c *checker) grpcWebWarnings() {
	changedServices := map[string]map[string]*resource.Service{} // by namespace and name
	for _, holder := range c.changedHolders {
		if s, ok := holder.(*resource.Service); ok {
			if changedServices[s.Namespace] == nil {
				changedServices[s.Namespace] = map[string]*resource.Service{}
			}
			changedServices[s.Namespace][s.Name] = s
		}
	}

	for _, draft := range c.exposure.changedDrafts() {
		changed := changedServices[draft.namespaceAfter.Name]
		c.warnOfGRPCWebInRoutes(draft, changed)
		c.warnOfGRPCWebInNamespace(draft, changed)
	}
}

// warnOfGRPCWebInRoutes checks the steps of routes and their services. It covers the routes that change, and those
// whose service gets other steps or loses HTTP/2. changed has the services that change.
func (c *checker) warnOfGRPCWebInRoutes(draft *namespaceDraft, changed map[string]*resource.Service) {
	losesHTTP2 := map[string]bool{}
	for name, s := range changed {
		if old := draft.serviceAfter(name); old != nil && speaksHTTP2(old) && !speaksHTTP2(s) {
			losesHTTP2[name] = true
		}
	}

	names := draft.affectedRouteNames()
	if len(losesHTTP2) > 0 {
		names = draft.routeNames(func(r *resource.Route) bool {
			return draft.inheritsChange(r) || r.HasService(func(name string) bool { return losesHTTP2[name] })
		})
	}

	inherited := countGRPCWeb(draft.namespaceAfter.Steps())
	for _, route := range draft.expandSplits(names) {
		if countGRPCWeb(route.Steps) <= inherited {
			continue
		}

		service := changed[route.Resource.Service]
		if service == nil {
			service = draft.serviceAfter(route.Resource.Service)
		}
		if service != nil && !speaksHTTP2(service) {
			c.warn(lint.GRPCWebWithoutHTTP2.At(route.Resource.Key(), "",
				"route %s: grpc-web needs HTTP/2, but service %s uses HTTP/1.1: %s",
				route.Resource.Name, service.Name, http2Remedy(service)))
		}
	}
}

// warnOfGRPCWebInNamespace checks the steps of a namespace. It may have ordinary services beside those for gRPC, so one
// service with HTTP/2 is enough.
func (c *checker) warnOfGRPCWebInNamespace(draft *namespaceDraft, changed map[string]*resource.Service) {
	namespace := draft.namespaceAfter
	isAffected := draft.stepsChanged || len(changed) > 0
	if !isAffected || countGRPCWeb(namespace.Steps()) == 0 {
		return
	}

	var services []*resource.Service
	for _, s := range changed {
		services = append(services, s)
	}
	if draft.before != nil {
		for name, stored := range draft.before.Services {
			if changed[name] == nil {
				services = append(services, stored.Resource)
			}
		}
	}

	if len(services) > 0 && !slices.ContainsFunc(services, speaksHTTP2) {
		c.warn(lint.GRPCWebWithoutHTTP2.At(namespace.Key(), "use",
			"namespace %s: grpc-web needs HTTP/2, but all services use HTTP/1.1: give the gRPC service an h2c:// URL",
			namespace.Name))
	}
}

func countGRPCWeb(steps []resource.Step) (count int) {
	for _, step := range steps {
		if step.Policy == "grpc-web" {
			count++
		}
	}
	return count
}

// speaksHTTP2 reports whether HTTP/2 is possible with all URLs of a service.
func speaksHTTP2(s *resource.Service) bool {
	versions := transportVersions(s)
	for _, url := range s.URLs {
		scheme, _, _ := strings.Cut(strings.ToLower(url), ":")
		usesTLS := scheme == "https" || scheme == "wss"

		possible := usesTLS || scheme == "h2c" || s.HTTP2Only
		if len(versions) > 0 { // they override the scheme h2c and http2Only
			possible = slices.Contains(versions, "h2c") || (usesTLS && slices.Contains(versions, "2"))
		}
		if !possible {
			return false
		}
	}
	return true
}

// http2Remedy says how to enable HTTP/2 for a service.
func http2Remedy(s *resource.Service) string {
	if len(transportVersions(s)) > 0 {
		return "list h2c in its proxy.transport.versions, or 2 if it uses TLS"
	}
	return "give it h2c:// URLs, or set http2Only"
}

func transportVersions(s *resource.Service) (versions []string) {
	for _, version := range gjson.GetBytes(s.Proxy, "transport.versions").Array() {
		versions = append(versions, version.String())
	}
	return versions
}
