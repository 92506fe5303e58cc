package requests

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// realServers are Node.js, nginx in front of it, and grpc-go as upstreams, and nginx as a proxy for all three.
type realServers struct {
	upstreams       map[string]string // URLs by name
	peer, peerHTTP2 string            // the addresses of the proxy
	ids             atomic.Int64
}

const nginxConf = `daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off; client_max_body_size 0; keepalive_timeout 1d;
	client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
	proxy_http_version 1.1; proxy_buffering off;
	server { listen NGINX1; listen NGINX2 http2; keepalive_requests 25; location / { proxy_pass http://NODE1; } }
	server {
		listen PEER1; listen PEER2 http2; proxy_request_buffering off;
		location /node/ { proxy_pass http://NODE1/; }
		location /nginx/ { proxy_pass http://NGINX1/; }
		location /test. { grpc_pass GRPC; }
	}
}`

func startRealServers(t *testing.T) *realServers {
	if _, err := exec.LookPath("nginx"); err != nil {
		t.Skip("needs nginx")
	}
	at, dir := map[string]string{"GRPC": startGRPC(t)}, t.TempDir()
	for _, name := range []string{"NODE1", "NODE2", "NGINX1", "NGINX2", "PEER1", "PEER2"} {
		at[name] = ports.Free(t)
	}

	conf := nginxConf
	for name, addr := range at {
		conf = strings.ReplaceAll(conf, name, addr)
	}
	if err := os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(conf), 0o600); err != nil {
		t.Fatal(err)
	}

	port := func(name string) string { return at[name][strings.LastIndex(at[name], ":")+1:] }
	for _, cmd := range []*exec.Cmd{
		exec.Command("node", "testdata/bodies.cjs", port("NODE1"), port("NODE2")),
		exec.Command("nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr"),
	} {
		process, err := harness.Run(cmd, filepath.Join(dir, cmd.Args[0]+".log"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(process.Kill)
	}

	for _, name := range []string{"NODE1", "NGINX1"} {
		if err := harness.Await(func() error {
			_, err := harness.Get("http://" + at[name] + "/seen")
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}

	return &realServers{peer: at["PEER1"], peerHTTP2: at["PEER2"], upstreams: map[string]string{
		"node": "http://" + at["NODE1"], "node2": "h2c://" + at["NODE2"], "nginx": "http://" + at["NGINX1"],
		"nginx2": "h2c://" + at["NGINX2"], "grpc": "h2c://" + at["GRPC"],
	}}
}

// startGRPC starts a server that echoes each message, and fails with UNAVAILABLE after an empty one.
func startGRPC(t *testing.T) string {
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		for {
			message := new(wrapperspb.BytesValue)
			switch err := stream.RecvMsg(message); {
			case errors.Is(err, io.EOF):
				return nil
			case err != nil:
				return err
			case len(message.GetValue()) == 0:
				return status.Error(codes.Unavailable, "as requested")
			}

			if err := stream.SendMsg(message); err != nil {
				return err
			}
		}
	}))

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	return l.Addr().String()
}

func randomBytes(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(data)
	return data
}

// abandon breaks an HTTP/1.1 upload off, and returns what the upstream has made of it.
func (s *realServers) abandon(addr, path, framing, part string) string {
	id := s.ids.Add(1)
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err.Error()
	}

	fmt.Fprintf(conn, "POST %s?id=%d HTTP/1.1\r\nHost: a\r\n%s\r\n\r\n%s", path, id, framing, part)
	_, _ = conn.Read(make([]byte, 1)) // the upstream has begun
	_ = conn.Close()
	seen, err := harness.Get(fmt.Sprint(s.upstreams["node"], "/seen?id=", id))
	if err != nil {
		return err.Error()
	}

	return seen.Body
}

// Bodies arrive whole or visibly broken, on every path, as they do with nginx as the proxy.
func TestBodiesAreLikeNginx(t *testing.T) {
	mark.Thorough(t)
	sizes := mark.Sample(t, []int{8 << 10}, []int{100, 8 << 10, 300 << 10, 3 << 20})
	t.Parallel()
	s := startRealServers(t)
	g := fixture.Start(
		t,
		strings.NewReplacer(
			"grace_period", "servers {\n\t\tprotocols h1 h2c\n\t}\n\tgrace_period", "cpu 1s", "cpu 1m", "timeout 2s",
			"timeout 1m",
		).Replace(fixture.Caddyfile),
	)

	clients := map[string]*http.Client{s.peer: fixture.NewClient(t, false), s.peerHTTP2: fixture.NewClient(t, true)}
	for _, upstream := range []string{"node", "node2", "nginx", "nginx2"} {
		for kind, route := range fixture.BodyRoutes {
			name, peerPath := upstream+"-"+kind, "/"+strings.TrimSuffix(upstream, "2")
			g.Service(name, fields{"proxy": route.Proxy, "requestTimeout": "1m"}, s.upstreams[upstream])
			g.Route(name, map[bool]string{true: name}[kind != "fetched"], route.Code, nil)
			t.Run(name, func(t *testing.T) {
				for peer, client := range clients {
					for _, sized := range []bool{true, false} {
						check := func(path string, data []byte, overtaken bool, want string) {
							t.Helper()
							got := fixture.Post(t.Context(), client, g.Site+"/"+name+path, data, sized, overtaken)
							if got != want {
								t.Errorf(
									"%s, %d bytes, sized: %t, HTTP/2: %t: got %s, want %s", path, len(data), sized,
									peer == s.peerHTTP2, got, want,
								)
							}
						}

						for _, size := range sizes {
							data := randomBytes(size)
							want := fixture.Post(
								t.Context(),
								client,
								"http://"+peer+peerPath+"/sum",
								data,
								sized,
								false,
							)
							if want != "200 "+fixture.Checksum([]byte(fixture.Checksum(data))) {
								t.Fatalf("POST through nginx = %s, want 200 with the checksum of the body", want)
							}

							check("/sum", data, false, want)
							// nginx ends an upload that a response overtakes
							if size > 100 && strings.HasPrefix(upstream, "node") {
								check(
									"/early",
									data,
									true,
									"200 "+fixture.Checksum([]byte("started\n"+fixture.Checksum(data))),
								)
								check("/echo", data, true, "200 "+fixture.Checksum(data))
							}
						}
						if upstream != "node2" { // where the reset can overtake the header
							check(
								"/broken", []byte("body"), false,
								fixture.Post(
									t.Context(), client, "http://"+peer+peerPath+"/broken", []byte("body"), sized,
									false,
								),
							)
						}
					}
				}

				for framing, part := range map[string]string{
					"Content-Length: 100000": strings.Repeat("x", 9000), "Transfer-Encoding: chunked": "1\r\nx\r\n",
				} {
					if strings.HasPrefix(upstream, "node") {
						got, want := s.abandon(
							strings.TrimPrefix(g.Site, "http://"), "/"+name+"/early", framing, part,
						), s.abandon(s.peer, "/node/early", framing, part)
						if got != "broken" || want != "broken" {
							t.Errorf(
								"abandoned with %s: the upstream saw %q, and %q through nginx, want broken for both",
								framing,
								got,
								want,
							)
						}
					}
				}
			})
		}
	}

	t.Run("GOAWAY", func(t *testing.T) {
		var all sync.WaitGroup
		for i := range 8 {
			all.Go(func() {
				data := randomBytes([]int{8 << 10, 200 << 10}[i%2])
				for range 40 {
					got := fixture.Post(t.Context(), clients[s.peer], g.Site+"/nginx2-plain/sum", data, i < 4, false)
					if got != "200 "+fixture.Checksum([]byte(fixture.Checksum(data))) {
						t.Errorf("POST of %d bytes = %s, want 200 with their checksum", len(data), got)
					}
				}
			})
		}

		all.Wait()
	})

	t.Run("gRPC", func(t *testing.T) {
		g.Service("grpc", fields{"requestTimeout": "1m"}, s.upstreams["grpc"])
		g.Put("route", "grpc", fields{
			"paths": []string{"/test.Echo/*"}, "methods": []string{"POST"}, "service": "grpc",
		})

		for _, sizes := range [][]int{{1}, {3 << 20}, {10, 100_000, 10}, {0}, {10, 0}} {
			if got, want := exchangeGRPCMessages(
				t, strings.TrimPrefix(g.Site, "http://"), sizes,
			), exchangeGRPCMessages(t, s.peerHTTP2, sizes); got != want {
				t.Errorf("messages of %d bytes: got %s, and through nginx %s", sizes, got, want)
			}
		}

		for _, e := range g.AwaitFailures("route=grpc", 2) {
			if e.Status != http.StatusServiceUnavailable {
				t.Errorf("a failed call is recorded as %+v, want the status 503", e)
			}
			if e.Outcome != "upstream" {
				t.Errorf("a failed call is recorded as %+v, want the outcome upstream", e)
			}
			if e.Reason != "gRPC status UNAVAILABLE" {
				t.Errorf("a failed call is recorded as %+v, want the reason gRPC status UNAVAILABLE", e)
			}
		}
	})
}

// exchangeGRPCMessages sends each message after the echo of the last, and returns the checksums of the echoes and the
// status.
func exchangeGRPCMessages(t *testing.T, addr string, sizes []int) (result string) {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })

	ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
	t.Cleanup(cancel)
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, "/test.Echo/Talk")
	if err != nil {
		t.Fatal(err)
	}

	echo := new(wrapperspb.BytesValue)
	for _, size := range sizes {
		_ = stream.SendMsg(wrapperspb.Bytes(randomBytes(size))) // RecvMsg has the status
		if err := stream.RecvMsg(echo); err != nil {
			return result + err.Error()
		}
		result += fixture.Checksum(echo.GetValue()) + ", "
	}

	_ = stream.CloseSend()
	return fmt.Sprint(result, stream.RecvMsg(echo))
}
