package tests

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/dgate-io/caddy-dgate/controller/internal/dgate"
	"github.com/dgate-io/caddy-dgate/controller/internal/object"
	"github.com/dgate-io/caddy-dgate/controller/internal/render"
	"github.com/dgate-io/caddy-dgate/controller/internal/translate"
)

const caddyfile = `{
	admin off
	default_bind %s
	auto_https disable_redirects
	skip_install_trust
	servers {
		trusted_proxies static 127.0.0.2/32
	}
	dgate {
		storage memory
	}
	on_demand_tls {
		permission dgate
	}
}
http://:10000 http://:10001 http://:10002 {
	dgate {
		by_port
	}
}
https://:11000 https://:11001 https://:11002 {
	tls {
		on_demand
		get_certificate dgate
		issuer internal
	}
	dgate {
		by_port
		client_certificates
	}
}
http://:12000 {
	dgate_admin {
		token the-token-of-the-tests
	}
}`

const (
	token         = "the-token-of-the-tests"
	fromAll       = "allowedRoutes: {namespaces: {from: All}}"
	httpListener  = "{name: http, port: 80, protocol: HTTP, " + fromAll + "}"
	httpsListener = "{name: https, port: 443, protocol: HTTPS, tls: {options: {dgate.io/certificates: automatic}}, " +
		fromAll + "}"
	withSettings = "infrastructure: {parametersRef: {group: dgate.io, kind: Middleware, name: settings}}"
)

// fixture is a DGate node with the Gateway edge/main, and the Services shop/a, shop/b and web/site.
type fixture struct {
	*testing.T
	ip                 string
	dialer             net.Dialer
	clientCertificates []tls.Certificate
	nodes              []string
	objects            object.Map
	endpoints          map[object.Ref][]*discoveryv1.EndpointSlice
	clock              int64
	instances          *dgate.Instances
	syncer             *dgate.Syncer
	out                dgate.Outcome
}

func caddyPath(t *testing.T) string {
	path := os.Getenv("DGATE_CADDY")
	if path == "" {
		t.Skip("DGATE_CADDY must name a Caddy with DGate")
	}
	return path
}

func start(t *testing.T) *fixture {
	t.Parallel()
	// The spare ports are fixed, so each test has its own loopback address.
	ip := fmt.Sprintf("127.%d.%d.%d", 1+rand.N(250), rand.N(250), 1+rand.N(250))
	f := &fixture{
		T: t, ip: ip, nodes: []string{ip + ":12000"},
		objects: object.Map{}, endpoints: map[object.Ref][]*discoveryv1.EndpointSlice{},
	}

	f.startCaddy()
	f.restart()
	f.put("GatewayClass", "dgate", "spec: {controllerName: dgate.io/test}")
	f.put("IngressClass", "dgate", `spec: {controller: dgate.io/test,
  parameters: {apiGroup: gateway.networking.k8s.io, kind: Gateway, namespace: edge, name: main}}`)
	f.gateway("edge/main", "listeners: ["+httpListener+"]")
	for _, name := range []string{"shop/a", "shop/b", "web/site"} {
		f.backend(f.put("Service", name, "spec: {ports: [{name: web, port: 80}]}"), name)
	}

	return f
}

func (f *fixture) startCaddy() {
	cmd := exec.CommandContext(f.Context(), caddyPath(f.T), "run", "--config", "-", "--adapter", "caddyfile")
	cmd.Stdin = strings.NewReader(fmt.Sprintf(caddyfile, f.ip))
	cmd.Env = []string{"HOME=" + f.TempDir(), "TMPDIR=" + f.TempDir()} // it is killed, and cannot delete its files
	stderr, err := cmd.StderrPipe()
	f.check(err)
	f.check(cmd.Start())
	var draining sync.WaitGroup
	f.Cleanup(func() {
		draining.Wait()
		cmd.Wait()
	})

	var log []string
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		log = append(log, lines.Text())
		if strings.Contains(lines.Text(), "serving initial configuration") {
			draining.Go(func() { io.Copy(io.Discard, stderr) })
			return
		}
	}

	f.Fatal(strings.Join(log, "\n"))
}

// restart replaces the controller with one that knows only the ports.
func (f *fixture) restart() {
	client := dgate.NewClient(token, func() []string { return append([]string{}, f.nodes...) })
	f.instances = dgate.NewInstances(client, func(s object.Ref) []*discoveryv1.EndpointSlice { return f.endpoints[s] })
	f.syncer = dgate.NewSyncer(client, f.instances)
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// backend gives a Service a new pod, which responds with its name. It also reports the request in headers.
func (f *fixture) backend(service object.Ref, name string) {
	f.pod(service, httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		for name, values := range r.Header {
			w.Header()["Got-"+name] = values
		}
		w.Header().Set("Got-Url", r.Host+r.RequestURI)
		io.WriteString(w, name)
	})))
}

func (f *fixture) pod(service object.Ref, server *httptest.Server) {
	f.Cleanup(server.Close)
	port := int32(server.Listener.Addr().(*net.TCPAddr).Port)
	f.endpoints[service] = []*discoveryv1.EndpointSlice{{
		AddressType: "IPv4", Ports: []discoveryv1.EndpointPort{{Name: new("web"), Port: &port}},
		Endpoints: []discoveryv1.Endpoint{{Addresses: []string{"127.0.0.1"}}},
	}}
}

func refOf(kind, key string) object.Ref {
	if namespace, name, ok := strings.Cut(key, "/"); ok {
		return object.Ref{Kind: kind, Namespace: namespace, Name: name}
	}
	return object.Ref{Kind: kind, Name: key}
}

func manifest(ref object.Ref, body string) string {
	return fmt.Sprintf(
		"---\napiVersion: %s\nkind: %s\nmetadata: {namespace: %q, name: %q}\n%s\n",
		object.Kinds[ref.Kind].APIVersion, ref.Kind, ref.Namespace, ref.Name, body,
	)
}

// put creates or replaces an object, which is then the newest.
func (f *fixture) put(kind, key, body string) object.Ref {
	f.Helper()
	ref := refOf(kind, key)
	delete(f.objects, ref)
	f.check((&render.Manifests{Objects: f.objects}).Read(key, strings.NewReader(manifest(ref, body))))
	f.clock++
	f.objects[ref].SetCreationTimestamp(metav1.Unix(f.clock, 0))
	return ref
}

func (f *fixture) secret(key string, pairs ...string) {
	f.clock++
	secret := &corev1.Secret{Data: map[string][]byte{}}
	secret.ResourceVersion = fmt.Sprint(f.clock)
	for i := 0; i < len(pairs); i += 2 {
		secret.Data[pairs[i]] = []byte(pairs[i+1])
	}
	f.objects[refOf("Secret", key)] = secret
}

func (f *fixture) gateway(key, spec string) object.Ref {
	return f.put("Gateway", key, "spec: {gatewayClassName: dgate, "+spec+"}")
}

// settings gives edge/main a Middleware.
func (f *fixture) settings(spec string) object.Ref {
	f.put("Middleware", "edge/settings", "spec: "+spec)
	return f.gateway("edge/main", "listeners: ["+httpListener+"], "+withSettings)
}

func (f *fixture) route(key string, rules ...string) object.Ref {
	f.Helper()
	return f.put("HTTPRoute", key, routeSpec(rules...))
}

func routeSpec(rules ...string) string {
	return "spec: {parentRefs: [{namespace: edge, name: main}], rules: [{" + strings.Join(rules, "}, {") + "}]}"
}

// at, to and using are the parts of a rule.
func at(prefix string) string  { return "matches: [{path: {value: " + prefix + "}}], " }
func to(service string) string { return "backendRefs: [{name: " + service + ", port: 80}], " }
func using(middleware string) string {
	return "filters: [{type: ExtensionRef, extensionRef: {group: dgate.io, kind: Middleware, name: " + middleware + "}}], "
}

func (f *fixture) trySync(audit bool) {
	in := translate.Input{
		Objects:            f.objects,
		Controller:         "dgate.io/test",
		SparePorts:         3,
		Ports:              f.out.Ports,
		ClientCertificates: true,
	}
	f.out = f.syncer.Sync(f.Context(), in, audit)
}

// sync also retries as the controller does, because a starved node can miss a timeout.
func (f *fixture) sync() {
	f.Helper()
	for range 5 {
		f.trySync(false)
		if f.out.Err == nil {
			return
		}
	}
	f.Fatal(f.out.Err)
}

// send sends a request such as "GET http://host:80/path" to the first Gateway with that port. It returns the body of a
// response with status 200, and otherwise the status. A third word is the body of the request.
func (f *fixture) send(line string, headers ...string) (string, *http.Response) {
	f.Helper()
	if strings.HasPrefix(line, "/") {
		line = "GET http://shop.test" + line
	}

	method, url, _ := strings.Cut(line, " ")
	url, content, _ := strings.Cut(url, " ")
	req, err := http.NewRequest(method, url, strings.NewReader(content))
	f.check(err)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Add(headers[i], headers[i+1])
	}

	req.Host = req.Header.Get("Host")
	transport := http.Transport{
		DialContext: f.dial, DisableKeepAlives: true,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: f.clientCertificates},
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err.Error(), nil
	}
	defer resp.Body.Close()

	body, err := io.ReadAll(resp.Body)
	f.check(err)
	if resp.StatusCode != http.StatusOK {
		return strconv.Itoa(resp.StatusCode), resp
	}
	return string(body), resp
}

// dial stands in for the Services. A port that none has is one of the node itself.
func (f *fixture) dial(_ context.Context, network, address string) (net.Conn, error) {
	_, number, _ := net.SplitHostPort(address)
	for _, g := range f.out.Gateways {
		for _, port := range g.Ports {
			if fmt.Sprint(port.Number) == number {
				number = fmt.Sprint(port.Target)
			}
		}
	}
	return f.dialer.Dial(network, net.JoinHostPort(f.ip, number))
}

func (f *fixture) want(line, want string, headers ...string) *http.Response {
	f.Helper()
	got, resp := f.send(line, headers...)
	if got != want {
		f.Errorf("%s %q: got %q, want %q", line, headers, got, want)
	}
	return resp
}

// wantProblem checks that the status of an object has a message with some text, or none for "".
func (f *fixture) wantProblem(ref object.Ref, text string) {
	f.Helper()
	got := strings.Join(f.out.Statuses[ref].Problems(), "\n")
	if !strings.Contains(got, text) {
		f.Errorf("%s has the problems %q, want one containing %q", ref, got, text)
	}
	if text == "" && got != "" {
		f.Errorf("%s has the problems %q, want none", ref, got)
	}
}

// admin calls the admin API as an operator would. NS stands for the namespace of edge/main.
func (f *fixture) admin(method, path, body string) string {
	f.Helper()
	url := "http://" + f.ip + ":12000/dgate/" + strings.ReplaceAll(path, "NS", "k8s.edge.main")
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	f.check(err)
	req.Header.Set("Authorization", "Bearer "+token)

	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	f.check(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	f.check(err)
	if resp.StatusCode >= http.StatusMultipleChoices {
		f.Fatalf("%s %s: the admin API responded %d, want 2xx: %s", method, path, resp.StatusCode, text)
	}

	return string(text)
}

// issueKey returns the header with a new API key.
func (f *fixture) issueKey() []string {
	f.admin("PUT", "api/v1/consumer/NS/acme", "{}")
	f.admin("PUT", "api/v1/key/NS/acme", `{"consumer": "acme", "value": "the-key-of-the-tests"}`)
	return []string{"X-API-Key", "the-key-of-the-tests"}
}
