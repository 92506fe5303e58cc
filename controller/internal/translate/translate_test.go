package translate_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"
	"sigs.k8s.io/gateway-api/pkg/features"
	"sigs.k8s.io/yaml"

	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/render"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

const (
	http80   = "{name: http, port: 80, protocol: HTTP}"
	https443 = "{name: https, port: 443, protocol: HTTPS, tls: {options: {dgate.io/certificates: automatic}}}"
	gateway  = "Gateway g gatewayClassName: dgate, "
	route    = "HTTPRoute r parentRefs: [{name: g}], "
	toA      = "backendRefs: [{name: a, port: 80}]"
	policy   = "BackendTLSPolicy p targetRefs: [{kind: Service, name: a}], validation: "
)

// input parses lines with a kind, a name and the members of a spec. They add to or replace a working example.
func input(t testing.TB, lines ...string) translate.Input {
	t.Helper()
	manifests := render.Manifests{Namespace: "shop", Objects: object.Map{}}
	for _, line := range append([]string{
		"GatewayClass dgate controllerName: dgate.io/test", gateway + "listeners: [" + http80 + "]",
		"Service a ports: [{port: 80}]", route + "rules: [{" + toA + "}]",
	}, lines...) {
		parts := strings.SplitN(line, " ", 3)
		delete(manifests.Objects, ref(parts[0], parts[1]))
		text := fmt.Sprintf(
			"{apiVersion: %s, kind: %s, metadata: {name: %s}, spec: {%s}}",
			object.Kinds[parts[0]].APIVersion, parts[0], parts[1], parts[2],
		)
		if err := manifests.Read(line, strings.NewReader(text)); err != nil {
			t.Fatal(err)
		}
	}

	return translate.Input{Objects: manifests.Objects, Controller: "dgate.io/test", SparePorts: 2}
}

func ref(kind, name string) object.Ref { return object.Ref{Kind: kind, Namespace: "shop", Name: name} }

// reasons lists the conditions that report a problem.
func reasons(s *translate.Status) string {
	if s == nil {
		return "no status"
	}
	all := slices.Clone(s.Conditions)
	for _, l := range s.Listeners {
		all = append(all, l.Conditions[0])
	}

	for _, p := range s.Parents {
		all = append(all, p.Conditions...)
	}
	var found []string
	for _, c := range all {
		if c.Message != "" {
			found = append(found, map[bool]string{false: "!"}[c.True]+c.Type+":"+c.Reason)
		}
	}

	return strings.Join(found, " ")
}

func TestConditions(t *testing.T) {
	const dead = "!Programmed:Invalid"
	for _, c := range []struct{ line, gateway, route string }{
		{route + "rules: [{}]", "", ""},
		{"Gateway g gatewayClassName: other", "no status", "no status"},
		{"HTTPRoute r parentRefs: [{kind: Service, name: g}]", "", "no status"},
		{"HTTPRoute r parentRefs: [{name: g, port: 81}]", "", "!Accepted:NoMatchingParent " + dead},
		{route + "rules: [{retry: {}}]", "", "!Accepted:UnsupportedValue " + dead},
		{route + "rules: [{retry: {}}, {}]", "", "PartiallyInvalid:UnsupportedValue"},
		{route + "rules: [{backendRefs: [{namespace: web, name: absent}]}]", "", "!ResolvedRefs:RefNotPermitted"},
		{"Service a ports: [{port: 80, protocol: UDP}]", "", "!ResolvedRefs:BackendNotFound"},
		{"Service a ports: [{port: 80, appProtocol: HTTPS}]", "", "!ResolvedRefs:UnsupportedProtocol"},
		{policy + "{caCertificateRefs: [{kind: ConfigMap, name: absent}]}", "", "!ResolvedRefs:UnsupportedValue"},
		{
			gateway + "listeners: [{name: l, port: 80, protocol: HTTP, allowedRoutes: {kinds: [{kind: GRPCRoute}]}}]",
			"", "!Accepted:NotAllowedByListeners " + dead,
		},
		{
			gateway + "listeners: [" + http80 + ", {name: udp, port: 80, protocol: UDP}]",
			"Accepted:ListenersNotValid !Accepted:UnsupportedProtocol", "",
		},
		{
			gateway + "listeners: [" + http80 + ", {name: filtered, port: 81, protocol: HTTP, filters: {}}]",
			"Accepted:ListenersNotValid !Accepted:UnsupportedValue", "",
		},
		{
			gateway + "listeners: [" + https443 + ", {name: l, port: 443, protocol: HTTP}]",
			"!Accepted:ListenersNotValid " + dead + " !Accepted:ProtocolConflict !Accepted:ProtocolConflict", dead,
		},
		{
			gateway + "listeners: [" + https443 + "], tls: {frontend: {default: {validation: {}}}}",
			"!Accepted:ListenersNotValid " + dead + " !Accepted:UnsupportedValue", dead,
		},
		{
			gateway + "listeners: [" + http80 + "], infrastructure: {parametersRef: {kind: ConfigMap, name: x}}",
			"!Accepted:InvalidParameters " + dead + " !ResolvedRefs:InvalidParameters", dead,
		},
	} {
		statuses := translate.Translate(input(t, c.line)).Statuses
		g, r := reasons(statuses[ref("Gateway", "g")]), reasons(statuses[ref("HTTPRoute", "r")])
		if g != c.gateway || r != c.route {
			t.Errorf("%s:\ngot  %q and %q\nwant %q and %q", c.line, g, r, c.gateway, c.route)
		}
	}
}

func TestResources(t *testing.T) {
	const anyMethod = "allowOrigins: ['https://a.test'], allowMethods: ['*']"
	const grpc = "GRPCRoute g parentRefs: [{name: g}], rules: [{" + toA + ", matches: [{method: "
	for line, want := range map[string]string{
		grpc + "{service: .pkg.Shop, method: Buy}}]}]":                          `"paths":["/pkg.Shop/Buy"]`,
		grpc + "{method: Buy}}]}]":                                              `^(?:/(?:[^/]+)/(?:Buy))$`,
		grpc + "{service: Shop}}]}]":                                            `"http2Only":true`,
		route + "rules: [{" + toA + ", timeouts: {request: 2s}}]":               `"totalTimeout":"2s"`,
		route + "rules: [{backendRefs: [{name: a, port: 80}, {name: b}]}]":      `{"weight":1,"use":[{"caddy":"error 500"}]}`,
		route + "rules: [{filters: [{type: CORS, cors: {" + anyMethod + "}}]}]": `"methods":["*"]`,
		policy + "{hostname: a.test, wellKnownCACertificates: System}":          `"tls":{"server_name":"a.test"}`,
	} {
		var all strings.Builder
		for _, r := range translate.Translate(input(t, line)).Gateways[0].Resources {
			all.Write(r.Body)
		}
		if !strings.Contains(all.String(), want) {
			t.Errorf("%s: got %s, want %s", line, &all, want)
		}
	}
}

// A result that depended on the order of a map would make every reconciliation write.
func TestTranslationIsPure(t *testing.T) {
	lines := []string{"Middleware m use: [rate-limit: {name: all, limit: 1, window: 1s}]"}
	for i := range 20 {
		lines = append(
			lines,
			fmt.Sprintf(`HTTPRoute r%d parentRefs: [{name: g}], hostnames: [h%d.test, a.test], rules: [{
			matches: [{headers: [{name: a, value: v%d}]}], filters: [{extensionRef: {group: dgate.io, kind: Middleware, name: m}},
			{requestHeaderModifier: {set: [{name: Host, value: x}, {name: B, value: x}]}}], %s}]`, i, i%3, i%4, toA),
		)
	}

	in := input(t, lines...)
	first := translate.Translate(in)
	for range 10 {
		if !reflect.DeepEqual(translate.Translate(in), first) {
			t.Fatal("the results differ")
		}
	}
	if !reflect.DeepEqual(in, input(t, lines...)) {
		t.Error("the input has changed")
	}
}

func TestPortsAreKeptAndReusedLast(t *testing.T) {
	var ports translate.Ports
	for _, c := range []struct {
		listeners []int
		want      string
	}{
		{[]int{80}, "[{HTTP 80 10000}]"},
		{[]int{81}, "[{HTTP 81 10001}]"},
		{[]int{79, 82, 81}, "[{HTTP 79 10000} {HTTP 81 10001}]"},
	} {
		var listeners []string
		for _, port := range c.listeners {
			listeners = append(listeners, fmt.Sprintf("{name: l%d, port: %[1]d, protocol: HTTP}", port))
		}
		in := input(t, gateway+"listeners: ["+strings.Join(listeners, ", ")+"]")
		in.Ports = ports
		result := translate.Translate(in)
		ports = result.Ports
		if fmt.Sprint(result.Gateways[0].Ports) != c.want {
			t.Errorf("%v: got %v, want %s", c.listeners, result.Gateways[0].Ports, c.want)
		}
	}
}

func TestAddresses(t *testing.T) {
	const (
		v4       = "{addressType: IPv4, ports: [{name: other, port: 1}, {name: web, port: 80}], endpoints: "
		ready    = v4 + "[{addresses: [10.0.0.1]}]},"
		draining = v4 + "[{addresses: [10.0.0.2], conditions: {ready: false, serving: true, terminating: true}}]},"
		starting = v4 + "[{addresses: [10.0.0.3], conditions: {ready: false, serving: false}}]},"
		v6       = "{addressType: IPv6, ports: [{name: web, port: 80}], endpoints: [{addresses: ['fd00::1']}]},"
		named    = "{addressType: FQDN, ports: [{name: web, port: 80}], endpoints: [{addresses: [site.web.svc]}]},"
		noPort   = "{addressType: IPv4, ports: [{name: web, port: 70000}], endpoints: [{addresses: [10.0.0.4]}]},"
	)

	for text, want := range map[string]string{
		ready + ready + draining + starting + v6: "10.0.0.1:80",
		draining + starting:                      "10.0.0.2:80",
		v6:                                       "[fd00::1]:80",
		starting + named + noPort:                "",
	} {
		var all []*discoveryv1.EndpointSlice
		if err := yaml.Unmarshal([]byte("["+text+"]"), &all); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(translate.Backend{PortName: "web"}.Addresses(all), " "); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestFeaturesAreKnownAndSorted(t *testing.T) {
	known := features.SetsToNamesSet(features.AllFeatures, features.GRPCRouteExtendedFeatures)
	for _, name := range translate.Features {
		if !known.Has(features.FeatureName(name)) {
			t.Errorf("the Gateway API has no feature %s", name)
		}
	}
	if !slices.IsSorted(translate.Features) {
		t.Error("the features are not sorted")
	}
}

func BenchmarkTranslate(b *testing.B) {
	var lines []string
	for i := range 3000 {
		lines = append(lines, fmt.Sprintf("Service s%d ports: [{port: 80}]", i), fmt.Sprintf(
			`HTTPRoute r%d parentRefs: [{name: g}], hostnames: [h%[1]d.test],
			rules: [{matches: [{path: {value: /api}}], backendRefs: [{name: s%[1]d, port: 80}]}]`, i,
		))
	}

	in := input(b, lines...)
	b.ReportAllocs()
	for b.Loop() {
		translate.Translate(in)
	}
}
