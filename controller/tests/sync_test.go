package tests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

func TestRestartAndEndpointsLeaveHistoryAlone(t *testing.T) {
	f := start(t)
	f.secret("shop/jwt", "key", strings.Repeat("long", 8))
	f.put("Middleware", "shop/m", "spec: {use: [jwt: {secret: jwt/key}]}")
	f.route("shop/r", to("a"), at("/api")+to("a")+using("m"))
	f.sync()

	before, service := f.admin("GET", "history", ""), refOf("Service", "shop/a")
	for i := range 20 {
		pod := fmt.Sprint("pod", i)
		f.backend(service, pod)
		if i%5 == 0 {
			f.restart()
			f.sync()
		} else {
			f.check(f.instances.Update(t.Context(), service))
		}
		f.want("/", pod)
	}

	delete(f.endpoints, service)
	f.check(f.instances.Update(t.Context(), service))
	f.want("/", "503")
	if after := f.admin("GET", "history", ""); after != before {
		t.Errorf("the history has changed from %s to %s", before, after)
	}
}

func TestAuditUndoesManualChanges(t *testing.T) {
	f := start(t)
	f.route("shop/r", to("a"))
	f.sync()
	names := map[string]string{}
	for _, r := range f.out.Gateways[0].Resources {
		names[r.Kind] = r.Name
	}

	for _, c := range [][4]string{
		{"PUT", "route/NS/" + names["route"], `{"paths": ["/*"], "use": [{"caddy": "respond edited"}]}`, "edited"},
		{"DELETE", "route/NS/" + names["route"], "", "404"},
		{"DELETE", "domain/NS/" + names["domain"], "", "404"},
		{"PUT", "namespace/NS", `{"use": [{"key-auth": {}}]}`, "401"},
		{"PUT", "instances/NS/k8s.shop.a.80", `{"addresses": []}`, "503"},
	} {
		f.admin(c[0], "api/v1/"+c[1], c[2])
		f.want("/", c[3])
		f.trySync(true)
		f.want("/", "shop/a")
	}
}

func TestDeletedGatewayKeepsItsKeysToItself(t *testing.T) {
	f := start(t)
	gateway := f.settings("{use: [key-auth: {}]}")
	f.route("shop/r", to("a"))
	f.sync()
	key := f.issueKey()
	f.admin("PUT", "api/v1/route/default/own", `{"paths": ["/*"], "use": [{"caddy": "respond own"}]}`)
	delete(f.objects, gateway)
	f.restart()
	f.sync()
	f.want("GET http://shop.test:10000/", "404", key...)

	// The next Gateway needs all ports, so it gets that of the deleted one.
	next := f.gateway("edge/next", withSettings+`, listeners: [{name: a, port: 1, protocol: HTTP},
  {name: b, port: 2, protocol: HTTP}, {name: c, port: 3, protocol: HTTP}, {name: d, port: 4, protocol: HTTP}]`)
	f.sync()
	f.want("GET http://shop.test:10000/", "401", key...)
	f.wantProblem(next, "listener d: all 3 HTTP ports")

	delete(f.objects, next)
	f.trySync(true)
	f.trySync(true)
	for _, list := range []string{"instances", "route?namespace=*", "service?namespace=*", "domain?namespace=*"} {
		if text := f.admin("GET", "api/v1/"+list, ""); strings.Contains(text, translate.NamespacePrefix) {
			t.Errorf("left in %s: %s", list, text)
		}
	}

	if text := f.admin("GET", "api/v1/namespace", ""); strings.Contains(text, "edge.next") {
		t.Errorf("a namespace without data is left: %s", text)
	}
	f.admin("GET", "api/v1/route/default/own", "")
	f.settings("{use: [key-auth: {}]}")
	f.sync()
	f.want("/", "shop/a", key...)
}

func TestPendingUntilEveryNodeServes(t *testing.T) {
	f := start(t)
	old := f.route("shop/old", to("a"))
	f.sync()
	lagging := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusGatewayTimeout)
	}))
	defer lagging.Close()

	ready := f.nodes
	added := f.route("shop/added", at("/added")+to("b"))
	for _, f.nodes = range [][]string{nil, {lagging.Listener.Addr().String(), ready[0]}} {
		f.trySync(false)
		f.trySync(false)
		pending := f.out.Pending[refOf("Gateway", "edge/main")]
		if !pending.ChangedObjects[added] {
			t.Errorf("with the nodes %v, the added route is not pending, want it in %+v", f.nodes, pending)
		}
		if pending.ChangedObjects[old] {
			t.Errorf("with the nodes %v, the unchanged route is pending, want it absent from %+v", f.nodes, pending)
		}
		if want := f.nodes != nil; pending.Committed != want {
			t.Errorf("with the nodes %v, Committed = %t, want %t", f.nodes, pending.Committed, want)
		}
	}

	f.want("/added", "shop/b")
	f.nodes = ready
	f.sync()
	if len(f.out.Pending) > 0 {
		t.Errorf("pending once every node serves: %+v, want nothing", f.out.Pending)
	}
}

func TestMoreRoutesThanOneTransactionHolds(t *testing.T) {
	f := start(t)
	for i := range 700 {
		var rules []string
		for j := range 15 {
			rules = append(rules, at(fmt.Sprintf("/r%d-%d", i, j))+to("a"))
		}
		f.route(fmt.Sprint("shop/r", i), rules...)
	}
	f.sync()
	f.want("/r0-0", "shop/a")
	f.want("/r699-14", "shop/a")
}

func TestRenamedPortKeepsItsEndpoints(t *testing.T) {
	f := start(t)
	f.route("shop/r", to("a"))
	target := *f.endpoints[refOf("Service", "shop/a")][0].Ports[0].Port
	for ports, want := range map[string]string{
		"{name: new, port: 80, targetPort: http}":                                         "shop/a",
		fmt.Sprintf("{name: new, port: 80, targetPort: %d}, {name: x, port: 81}", target): "shop/a",
		"{name: new, port: 80, targetPort: 1}, {name: web, port: 81}":                     "503",
	} {
		f.put("Service", "shop/a", "spec: {ports: ["+ports+"]}")
		f.sync()
		f.want("/", want)
	}
}

func TestGatewayOutlivesItsClass(t *testing.T) {
	f := start(t)
	f.route("shop/r", to("a"))
	f.sync()
	delete(f.objects, refOf("GatewayClass", "dgate"))
	f.sync()
	f.want("GET http://shop.test:10000/", "shop/a")
	f.put("GatewayClass", "dgate", "spec: {controllerName: example.com/other}")
	f.sync()
	f.want("GET http://shop.test:10000/", "404")
}

func TestOnlyRealOpeningsWarn(t *testing.T) {
	f := start(t)
	f.put("Middleware", "shop/keys", "spec: {use: [key-auth: {}]}")
	f.sync()
	for _, rule := range []string{to("a"), to("none"), to("a"), using("none"), to("a"), to("a") + using("keys")} {
		f.route("shop/r", at("/api")+rule)
		f.sync()
		if len(f.out.Warnings) > 0 {
			t.Errorf("%s: got %v", rule, f.out.Warnings)
		}
	}

	f.route("shop/hole", at("/api/orders")+to("a"))
	f.sync()
	if !strings.Contains(fmt.Sprint(f.out.Warnings), "no longer requires key-auth") {
		t.Errorf("got %v, want a warning about the opening", f.out.Warnings)
	}
}

func TestRestoreIsNoticedAndRepaired(t *testing.T) {
	f := start(t)
	f.route("shop/r", to("a"))
	f.sync()
	backup := f.admin("POST", "cluster/backup", "")
	f.backend(refOf("Service", "shop/a"), "new pod")
	f.check(f.instances.Update(t.Context(), refOf("Service", "shop/a")))
	f.route("shop/added", at("/b")+to("b"))
	f.sync()
	if f.syncer.BackupWasRestored(t.Context()) {
		t.Error("an ordinary change counts as a restore")
	}

	f.admin("POST", "cluster/restore", backup)
	f.want("/b", "new pod") // the added route is gone, but the list of pods stays

	for i := range 30 { // later transactions must not hide it
		f.admin("PUT", fmt.Sprint("api/v1/namespace/other", i), "{}")
	}
	for poll := range 2 { // the audit after the first may fail
		if !f.syncer.BackupWasRestored(t.Context()) {
			t.Errorf("the restore goes unnoticed in poll %d", poll)
		}
	}

	f.trySync(true)
	f.want("/", "new pod")
	f.want("/b", "shop/b")
	if f.syncer.BackupWasRestored(t.Context()) {
		t.Error("the restore is reported again")
	}
}
