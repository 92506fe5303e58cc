package tests

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/controller/internal/dgate"
)

func TestKeepServing(t *testing.T) {
	f := start(t)
	f.route("shop/r", to("a"))
	const valid, typo = "{module: code/m.ts, options: {secret: words/w}}", "headers: {response_sett: {A: b}}"
	edit := func(trusted, step, want, problem string) {
		t.Helper()
		gateway := f.settings(
			"{gateway: {keepServing: true, trustedNamespaces: [" + trusted + "]}, use: [" + step + "]}",
		)
		f.sync()
		f.want("/", want)
		f.wantProblem(gateway, problem)
	}

	const code = `data: {m.ts: "import {getSecret} from 'dgate/secret';
  export const requestModifier = (ctx) => new Response(getSecret(ctx.options.secret))"}`
	f.put("ConfigMap", "edge/code", code)
	f.secret("edge/words", "w", "first")
	edit("edge", typo, "500", "response_sett") // it has never been valid
	edit("edge", valid, "first", "")
	if got := fmt.Sprint(f.out.Warnings); strings.Contains(got, "guard-removed") ||
		strings.Contains(got, "last-valid") {
		t.Errorf("got the warnings %s", got)
	}

	edit("edge", typo, "first", "response_sett")
	f.restart()
	f.secret("edge/words", "w", "rotated")
	edit("edge", typo, "rotated", "response_sett")
	edit("edge", "jwt: {secret: wrods/w}", "rotated", "wrods")
	f.put("ConfigMap", "edge/code", `data: {m.ts: "export * from './other'"}`)
	edit("edge", valid, "rotated", "bundle the module")
	edit("", typo, "500", "response_sett")

	f.put("ConfigMap", "edge/code", code)
	edit("edge", valid, "rotated", "")
	delete(f.objects, refOf("Secret", "edge/words"))
	edit("edge", valid, "500", "no Secret")
}

func TestFaultsOfMiddlewaresAreUnresolved(t *testing.T) {
	f := start(t)
	route := f.route("shop/r", to("a")+using("m"))
	f.put("ConfigMap", "shop/code", `data: {m.ts: "export const = 1"}`)
	for _, keep := range []bool{false, true} {
		f.settings(fmt.Sprintf("{gateway: {keepServing: %t, trustedNamespaces: [shop]}}", keep))
		for step, reason := range map[string]string{
			"jwt: {secret: absent/key}": "no+Secret", "key-auth: {planz: a}": "planz", "module: code/m.ts": "ConfigMap",
		} {
			f.put("Middleware", "shop/m", "spec: {use: ["+step+"]}")
			f.sync()
			f.want("/", "500")
			conditions := f.out.Statuses[route].Parents[0].Conditions
			if accepted, resolved := conditions[0], conditions[1]; accepted.True != keep || resolved.True {
				t.Errorf("%s with keepServing: %t: got %v", step, keep, conditions)
			}
			if routes := f.admin("GET", "api/v1/route?namespace=NS", ""); !strings.Contains(routes, reason) {
				t.Errorf("no tag has %s: %s", reason, routes)
			}
		}
	}
}

func TestTokenRotation(t *testing.T) {
	f := start(t)
	f.route("shop/r", "")
	// The node has restarted with the new token, or still has the old one.
	for _, tokens := range [][2]string{{"the-old-token", token}, {token, "the-new-token"}} {
		client := dgate.NewClient(tokens[0], func() []string { return []string{f.nodes[0]} })
		client.AddToken(tokens[1])
		f.syncer = dgate.NewSyncer(client, dgate.NewInstances(client, nil))
		f.sync()
	}
}

func TestExternalNameNeedsTrust(t *testing.T) {
	f := start(t)
	port := *f.endpoints[refOf("Service", "web/site")][0].Ports[0].Port
	f.put("Service", "shop/outside", "spec: {type: ExternalName, externalName: localhost}")
	f.route("shop/r", fmt.Sprintf("backendRefs: [{name: outside, port: %d}]", port))
	for trusted, want := range map[string]string{"shop": "web/site", "web": "500"} {
		f.settings("{gateway: {trustedNamespaces: [" + trusted + "]}}")
		f.sync()
		f.want("/", want)
	}
}

func TestEditionsOfOneModule(t *testing.T) {
	f := start(t)
	f.settings("{gateway: {trustedNamespaces: [shop]}}")
	f.put("ConfigMap", "shop/code",
		`data: {m.ts: "export const requestHandler = (ctx) => Response.json(ctx.request().query.get('a'))"}`)
	f.put("Middleware", "shop/old", "spec: {use: [module: code/m.ts]}")
	f.put("Middleware", "shop/new", "spec: {edition: 2027, use: [module: code/m.ts]}")
	f.route("shop/r", using("old"), at("/new")+using("new"))
	f.sync()
	f.want("/", `""`)
	f.want("/new", "null")
}

func TestListenerSetBringsItsCertificate(t *testing.T) {
	f := start(t)
	for _, team := range [][2]string{{"shop", "a"}, {"web", "site"}} {
		f.certificate(team[0]+"/tls", "shop.test")
		f.put("ListenerSet", team[0]+"/set", "spec: {parentRef: {namespace: edge, name: main}, listeners: ["+
			tlsListener("https", 443, "shop.test", "name: tls")+"]}")
		f.put(
			"HTTPRoute",
			team[0]+"/r",
			"spec: {parentRefs: [{kind: ListenerSet, name: set}], rules: [{"+to(team[1])+"}]}",
		)
	}

	f.sync()
	f.wantProblem(refOf("ListenerSet", "shop/set"), "allowedListeners")
	f.wantProblem(refOf("HTTPRoute", "shop/r"), "is not accepted")
	for i := range 100 { // more than fit into one condition
		f.put("ListenerSet", fmt.Sprint("web/s", i), "spec: {parentRef: {namespace: edge, name: main}, listeners: ["+
			tlsListener("https", 443, fmt.Sprint("h", i, ".test"), "name: tls")+"]}")
	}

	f.gateway("edge/main", "allowedListeners: {namespaces: {from: All}}, listeners: ["+httpListener+"]")
	f.sync()
	f.want("GET https://shop.test/", "shop/a")
	f.want("/", "404")
	f.wantIssuer("shop.test", "shop/tls")
	f.wantProblem(refOf("ListenerSet", "web/set"), "already has a listener")
}
