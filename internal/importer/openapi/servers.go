package openapi

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// bareHost matches the beginning of a URL that has a host and no scheme. A relative path such as v1.0 does not match.
var bareHost = regexp.MustCompile(
	`^([\w.-]+:\d+|localhost|([\w-]+\.){2,}[a-z]+|[\w-]+\.(com|net|org|io)|\d+(\.\d+){3})(/|$)`,
)

// firstServer returns the origin and the path of the first server in a list. A relative URL has no origin.
func (r *reader) firstServer(list node) (origin, basePath string) {
	servers := list.items()
	if len(servers) == 0 {
		return "", ""
	}
	if len(servers) > 1 {
		r.warn(lint.OpenAPIServer, servers[1].place, "is not used, only the first server is")
	}

	return r.parseServer(servers[0])
}

// parseServer returns the origin and the path of a server's URL, with the defaults of its variables filled in.
func (r *reader) parseServer(server node) (origin, basePath string) {
	urlNode := server.member("url")
	address := urlNode.text()
	variables := server.member("variables")
	for name := range variables.object() {
		address = strings.ReplaceAll(address, "{"+name+"}", fmt.Sprint(variables.member(name).member("default").value))
	}

	if host := bareHost.FindString(address); host != "" {
		r.warn(
			lint.OpenAPIServer, urlNode.place,
			"has no scheme, so only its path is used; begin it with http:// or https://",
		)
		address = address[len(host):]
	}

	if u, err := url.Parse(address); err == nil {
		basePath = u.Path
		if u.Host != "" {
			origin = cmp.Or(u.Scheme, "https") + "://" + u.Host
		}
	} else {
		// The path may still be usable: it is what follows the host.
		r.warn(lint.OpenAPIServer, urlNode.place, "is not a valid URL")
		_, address, _ = strings.Cut(address, "//")
		_, basePath, _ = strings.Cut(address, "/")
	}

	if strings.Contains(basePath, "{") {
		r.warn(
			lint.OpenAPIServer, urlNode.place,
			"has an undefined variable, which becomes a parameter of every path; give it a default in variables",
		)
	}
	return origin, strings.TrimSuffix(path.Clean("/"+basePath), "/")
}

// addMainService creates the service of the description's own server.
func (r *reader) addMainService(root node) {
	list := root.member("servers")
	if r.isSwagger {
		list.value = nil
		if len(r.doc.Servers) > 0 {
			list.value = []any{object{"url": r.doc.Servers[0].URL}}
		}
	}

	name := cmp.Or(r.options.Service, resourceNameOr(root.member("info").member("title").text(), "api"))
	r.result.Service = &resource.Service{Name: name, Namespace: r.options.Namespace, Retries: 3}
	r.origin, r.basePath = r.firstServer(list)
	if r.origin != "" && r.options.Service == "" {
		r.result.Service.URLs = []string{r.origin}
	}
}

// serverOf returns the name of the service and the base path of an operation. lists are the lists of servers that may
// apply to it, and the first that is not empty counts. Without one, the description's own server applies.
func (r *reader) serverOf(lists ...node) (service, base string) {
	mainName := r.result.Service.Name
	i := slices.IndexFunc(lists, func(list node) bool { return len(list.items()) > 0 })
	if i < 0 { // no list has a server
		return mainName, r.basePath
	}

	origin, base := r.firstServer(lists[i])
	switch {
	case origin == "" || origin == r.origin:
		return mainName, base
	case r.options.Service != "":
		r.warn(lint.OpenAPIServer, lists[i].place, "has another host, but its routes lead to the service "+mainName)
		return mainName, base
	}
	return r.ensureServiceFor(origin), base
}

// ensureServiceFor returns the name of the service for an origin other than the main one, and creates it on first use.
func (r *reader) ensureServiceFor(origin string) string {
	if name := r.serviceNamesByOrigin[origin]; name != "" {
		return name
	}

	const maxPrefix = 64 // bytes of mainName in the new name
	mainName := r.result.Service.Name
	_, host, _ := strings.Cut(origin, "://")
	name := resourceNameOr(mainName[:min(len(mainName), maxPrefix)]+"-"+host, mainName)
	name = r.serviceNames.reserveUnique(name)
	r.serviceNamesByOrigin[origin] = name

	service := &resource.Service{Name: name, Namespace: r.options.Namespace, URLs: []string{origin}, Retries: 3}
	r.result.OtherServices = append(r.result.OtherServices, service)
	return name
}

// Services returns the services that routes lead to.
func (f *Result) Services() []*resource.Service {
	usesMain := func(r *resource.Route) bool { return r.Service == f.Service.Name }
	if f.OtherServices != nil && !slices.ContainsFunc(f.Routes, usesMain) {
		return f.OtherServices
	}
	return append([]*resource.Service{f.Service}, f.OtherServices...)
}
