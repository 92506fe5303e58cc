package requests

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/grpctest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// grpcHello is a frame with the StringValue "hi".
const grpcHello = "\x00\x00\x00\x00\x04\n\x02hi"

func TestGRPC(t *testing.T) {
	t.Parallel()
	server := grpctest.Start(t)
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "grace_period 5s", "servers {\nprotocols h1 h2 h2c\n}"))
	g.SetNamespace(`"errors": "json"`)
	g.Service("orders", nil, server.URL)
	g.Service("flushed", fields{"proxy": fields{"flush_interval": -1}}, server.URL)
	g.Module("hook", `export const responseModifier = (ctx, upstream) => { upstream.headers.set("X-Hook", "1") }`)

	cors, web := fixture.With("cors", fields{"origins": "*"}), fixture.With("grpc-web", fields{})
	hook := fields{"module": "hook"}
	g.Route("plain", "orders", "", fixture.Use(web))
	g.Route("flushed", "flushed", "", fixture.Use(web))
	g.Route("hook-first", "orders", "", fixture.Use(hook, web))
	g.Route("hook-last", "orders", "", fixture.Use(web, hook))
	g.Route("worker", "orders", `export default { fetch: (request) => fetch(request) }`, fixture.Use(web))
	g.Route("guarded", "orders", "", fixture.Use(cors, web, fixture.With("key-auth", fields{})))

	for name, test := range map[string]func(*testing.T, *fixture.Gateway){
		"gRPC-Web is translated":              testGRPCWebTranslation,
		"pages can read the gateway's errors": testGRPCWebErrors,
		"an immediate error keeps metadata":   testGRPCWebMetadata,
		"a deadline is no failure":            testGRPCDeadline,
		"a lost stream is UNAVAILABLE":        testLostGRPCStream,
		"native calls keep their status":      testNativeGRPCStatus,
		"only SERVING is healthy":             func(t *testing.T, g *fixture.Gateway) { testGRPCHealth(t, g, server) },
	} {
		t.Run(name, func(t *testing.T) { test(t, &fixture.Gateway{Caddy: g.Caddy, T: t}) })
	}
}

func callGRPCWeb(g *fixture.Gateway, path, contentType, body string) *harness.Answer {
	return g.Do(harness.Request{
		Method: http.MethodPost,
		URL:    path,
		Header: http.Header{"Content-Type": {contentType}, "Origin": {"https://shop.test"}},
		Body:   strings.NewReader(body),
	})
}

// trailerFrame returns the last frame of a gRPC-Web response, for fewer than 128 bytes.
func trailerFrame(lines string) string { return fmt.Sprintf("\x80\x00\x00\x00%c%s", len(lines), lines) }

func testGRPCWebTranslation(t *testing.T, g *fixture.Gateway) {
	encode := func(data string) string { return base64.StdEncoding.EncodeToString([]byte(data)) }

	for _, route := range []string{"plain", "flushed", "hook-first", "hook-last", "worker"} {
		for method, want := range map[string]string{
			"Echo":     grpcHello + trailerFrame("grpc-message: \r\ngrpc-status: 0\r\nx-cost: 7\r\n"),
			"Fail":     trailerFrame("grpc-message: no such order\r\ngrpc-status: 5\r\n"),
			"FailLate": grpcHello + trailerFrame("grpc-message: too late\r\ngrpc-status: 10\r\n"),
		} {
			path := "/" + route + "/shop.Orders/" + method
			got := callGRPCWeb(g, path, "application/grpc-web+proto", grpcHello)
			if got.Body != want || len(got.Trailer) > 0 {
				t.Errorf("%s in binary: got %q, want only the body %q", path, got, want)
			}

			// Both bodies have padding in the middle.
			got = callGRPCWeb(g, path, "application/grpc-web-text", encode(grpcHello[:5])+encode(grpcHello[5:]))
			var decoded []byte
			for quantum := range slices.Chunk([]byte(got.Body), 4) {
				decoded, _ = base64.StdEncoding.AppendDecode(decoded, quantum)
			}
			if string(decoded) != want {
				t.Errorf("%s in text: got %q, want base64 of %q", path, got, want)
			}
		}
	}
}

func testGRPCWebErrors(_ *testing.T, g *fixture.Gateway) {
	got := callGRPCWeb(g, "/guarded/shop.Orders/Echo", "application/grpc-web", grpcHello)
	g.WantText(
		"a call without a key", got.String(),
		"Content-Type: application/grpc-web\n", "Grpc-Status: 16", "Expose-Headers: Grpc-Status, Grpc-Message",
	)

	for _, body := range []string{"not base64", "AAAAA"} {
		got = callGRPCWeb(g, "/plain/shop.Orders/Echo", "application/grpc-web-text", body)
		g.WantText("the text "+body, got.String(), "Grpc-Status: 3")
	}
}

func testGRPCWebMetadata(t *testing.T, g *fixture.Gateway) {
	const statusLines = "grpc-message: refused\r\ngrpc-status: 9\r\n"
	web, hook := fixture.With("grpc-web", fields{}), fields{"module": "hook"}
	edit := fixture.With("headers", fields{
		"response_remove": "X-Internal", "response_set": fields{"X-Frame-Options": "DENY"},
	})
	g.Route("edited-first", "orders", "", fixture.Use(edit, hook, web))
	g.Route("edited-last", "orders", "", fixture.Use(web, edit, hook))

	for _, route := range []string{"edited-first", "edited-last"} {
		for client, want := range map[string]string{
			"grpc-web-javascript/0.1": trailerFrame(statusLines + "x-reason: sold-out\r\n"),
			"":                        trailerFrame(statusLines + "x-reason: sold-out\r\n"),
			"connect-es/2.4.1":        trailerFrame(statusLines),
		} {
			got := g.Do(harness.Request{
				Method: http.MethodPost,
				URL:    "/" + route + "/shop.Orders/Refuse",
				Header: http.Header{"Content-Type": {"application/grpc-web"}, "X-User-Agent": {client}},
				Body:   strings.NewReader(grpcHello),
			})
			if got.Body != want {
				t.Errorf("%s for client %q: got the body %q, want %q", route, client, got.Body, want)
			}
			g.WantText(route, got.String(), "X-Reason: sold-out", "Set-Cookie: session=1", "X-Hook: 1", "DENY")
		}
	}
}

func TestGRPCWebWarnsOfHTTP1Service(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)

	const (
		route     = "routes: [{name: r, paths: [/r], service: s, use: [{grpc-web: {}}]}]\n"
		plain     = "routes: [{name: r, paths: [/r], service: s}]\n"
		split     = "routes: [{name: r, paths: [/r], split: [{service: s, weight: 1, use: [{grpc-web: {}}]}]}]\n"
		namespace = "namespaces: [{name: web, use: [{grpc-web: {}}]}]\n"
	)
	service := func(fields string) string { return "services: [{name: s, " + fields + "}]\n" }
	versions := func(list string) string { return ", proxy: {transport: {protocol: http, versions: " + list + "}}" }

	file := filepath.Join(t.TempDir(), "resources.yaml")
	write := func(resources string) {
		if err := os.WriteFile(file, []byte(resources), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	check := func(resources string, want bool) {
		t.Helper()
		t.Logf("applying\n%s", resources)
		write(resources)
		expectWarning(g, "grpc-web-without-http2", want, "apply", "-n", "web", "-f", file, "--dry-run")
	}

	write("namespaces: [{name: web}]")
	g.CLI("apply", "-f", file)
	for resources, want := range map[string]bool{
		route + service("urls: [http://a]"):                        true,
		route + service("urls: [h2c://a, http://b]"):               true,
		route + service("urls: [https://a]"):                       false,
		route + service("urls: [http://a], http2Only: true"):       false,
		route + service("urls: [http://a]"+versions("[h2c]")):      false,
		route + service("urls: [http://a]"+versions(`["2"]`)):      true,
		route + service("urls: [https://a]"+versions(`["1.1"]`)):   true,
		split + service("urls: [http://a]"):                        true,
		plain + service("urls: [http://a]"):                        false,
		plain + service("urls: [http://a], use: [{grpc-web: {}}]"): true,
		namespace + plain + service("urls: [http://a]"):            true,

		namespace + plain + "services: [{name: s, urls: [http://a]}, {name: rpc, urls: [h2c://b]}]": false,
	} {
		check(resources, want)
	}

	// The route is stored, and only its service changes.
	write(route + service("urls: [h2c://a]"))
	g.CLI("apply", "-n", "web", "-f", file)
	check(service("urls: [h2c://b]"), false)
	check(service("urls: [http://a]"), true)
}

// The methods ignore their deadline, so grpc-go resets the stream. The clients wait longer than they say.
func testGRPCDeadline(t *testing.T, g *fixture.Gateway) {
	passive := fields{"health_checks": fields{"passive": fields{"fail_duration": "1h"}}}
	g.Service("slow", fields{"proxy": passive}, grpctest.Start(t).URL)
	g.Route("slow", "slow", "", fixture.Use(fixture.With("grpc-web", fields{})))

	for _, method := range []string{"Hang", "Stall"} {
		for _, contentType := range []string{"application/grpc-web", "application/grpc"} {
			got := g.Do(harness.Request{
				Method: http.MethodPost,
				URL:    "/slow/shop.Orders/" + method,
				Header: http.Header{"Content-Type": {contentType}, "Grpc-Timeout": {"200m"}},
				Body:   strings.NewReader(grpcHello),
			})
			if got.Status != http.StatusOK || !strings.Contains(strings.ToLower(got.String()), "grpc-status: 4") {
				t.Errorf("%s as %s: got %q, want the gRPC status 4", method, contentType, got)
			}
		}
	}

	for _, e := range g.AwaitFailures("route=slow", 4) {
		if e.Status != http.StatusGatewayTimeout || e.Reason != "gRPC status DEADLINE_EXCEEDED" {
			t.Errorf("a call is recorded as %+v, want 504 for DEADLINE_EXCEEDED", e)
		}
	}
	health := g.Do(harness.Request{URL: g.Admin + "/dgate/api/v1/service/default/slow/health"})
	g.WantText("the health of the service", health.Body, `"healthy":true`)
}

func testNativeGRPCStatus(t *testing.T, g *fixture.Gateway) {
	address := strings.TrimPrefix(g.Site, "http://")
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	for i := range 100 { // the timer of flush_interval would race with the end of the response
		err := conn.Invoke(t.Context(), "/flushed/shop.Orders/Fail", wrapperspb.String(""), wrapperspb.String(""))
		if status.Code(err) != codes.NotFound {
			t.Fatalf("call %d: got %v, want NotFound", i, err)
		}
	}

	for method, want := range map[string]codes.Code{"Echo": codes.OK, "Fail": codes.NotFound, "FailLate": codes.Aborted} {
		err := conn.Invoke(t.Context(), "/worker/shop.Orders/"+method, wrapperspb.String(""), wrapperspb.String(""))
		if status.Code(err) != want {
			t.Errorf("%s behind a Worker: got %v, want %v", method, err, want)
		}
	}
}

func testLostGRPCStream(t *testing.T, g *fixture.Gateway) {
	address := strings.TrimPrefix(g.Site, "http://")
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	// With flush_interval, a call takes Caddy's reverse proxy instead of the fast path.
	for name, options := range map[string]fields{"lost": nil, "lost-flushed": {"proxy": fields{"flush_interval": -1}}} {
		server := grpctest.Start(t)
		g.Service(name, options, server.URL)
		g.Route(name, name, "", nil)

		stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, "/"+name+"/shop.Orders/Stall")
		if err != nil {
			t.Fatal(err)
		}
		message := wrapperspb.String("hi")
		if err := errors.Join(stream.SendMsg(message), stream.RecvMsg(message)); err != nil {
			t.Fatal(err)
		}

		server.Stop()
		if err := stream.RecvMsg(message); status.Code(err) != codes.Unavailable {
			t.Errorf("%s: got %v, want Unavailable", name, err)
		}
		if e := g.AwaitFailures("route="+name, 1)[0]; e.Status != http.StatusBadGateway || e.Outcome != "upstream" {
			t.Errorf("the call is recorded as %+v, want 502 by the upstream", e)
		}
	}
}

func testGRPCHealth(t *testing.T, g *fixture.Gateway, server *grpctest.Server) {
	service := func(active fields) fields {
		active["interval"] = "100ms"
		return fields{"urls": []string{server.URL}, "proxy": fields{"health_checks": fields{"active": active}}}
	}
	await := func(what string, healthy bool) {
		t.Helper()
		g.Eventually(func() error {
			got := g.Do(harness.Request{URL: g.Admin + "/dgate/api/v1/service/default/checked/health"}).Body
			if !strings.Contains(got, fmt.Sprint(`"healthy":`, healthy)) {
				return fmt.Errorf("%s: got %s, want healthy=%t", what, got, healthy)
			}
			return nil
		})
	}
	set := func(name string, state grpc_health_v1.HealthCheckResponse_ServingStatus) {
		t.Helper()
		server.Health.SetServingStatus(name, state)
		await(fmt.Sprintf("service %q is %s", name, state), state == grpc_health_v1.HealthCheckResponse_SERVING)
	}

	g.Put("service", "checked", service(fields{"grpc": fields{}}))
	set("", grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	set("", grpc_health_v1.HealthCheckResponse_SERVING)

	g.Put("service", "checked", service(fields{"grpc": fields{"service": "shop.Orders"}}))
	await("a service that the server lacks", false)
	set("shop.Orders", grpc_health_v1.HealthCheckResponse_SERVING)
	set("shop.Orders", grpc_health_v1.HealthCheckResponse_UNKNOWN)

	err := g.TryPut("service", "checked", service(fields{"grpc": fields{}, "uri": "/health"}))
	g.WantText("grpc with uri", fmt.Sprint(err), "uri cannot be used with grpc")
}
