//go:build apps

package apps

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

func TestMain(m *testing.M) { harness.Main(m) }

// app is an application. testdata/<name>.js starts its server and runs its client.
type app struct {
	name, scheme string
	literalPaths bool
}

var apps = []app{
	{name: "s3", scheme: "http", literalPaths: true},
	{name: "webdav", scheme: "http"},
	{name: "git", scheme: "http"},
	{name: "npm", scheme: "http"},
	{name: "tus", scheme: "http"},
	{name: "vite", scheme: "http"},
	{name: "socketio", scheme: "http"},
	{name: "etcd", scheme: "h2c"},
}

// routes has the fields of the application's route, for each way in which it is served.
var routes = map[string]string{
	"plain":  "public: true",
	"guard":  "use: [ip: { allow: 127.0.0.1 }]",
	"module": "public: true, modules: [marks]",
	"step":   "public: true, use: [module: marks]",
}

// marks has both hooks and creates a Response, as typical modules do, but it touches no body.
const marks = `
export const requestModifier = (ctx) => {
  if (ctx.query().has("reject")) return new Response("rejected", { status: 400 });
  ctx.request().headers.set("X-Module", "request");
};
export const responseModifier = (ctx, upstream) => { upstream.headers.set("X-Module", "response") };
`

// globalOptions begins a Caddyfile.
const globalOptions = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	grace_period 5s
`

// servers begins that global option. gRPC clients need h2c, because the sites have no TLS.
const servers = "servers {\nprotocols h1 h2 h2c\n"

// Each client checks its own results, and must print the same as behind Caddy's reverse_proxy.
func TestApps(t *testing.T) {
	if os.Getenv("DGATE_APPS") == "" {
		t.Skip("DGATE_APPS is not set: run bash .ci/run apps")
	}
	for _, a := range apps {
		t.Run(a.name, func(t *testing.T) {
			data := t.TempDir()
			upstream := a.serve(t, data)
			judge := harness.Start(
				t,
				globalOptions+servers+"}\n}\nhttp://:{$SITE_PORT} {\nreverse_proxy "+upstream+"\n}",
			)

			want := a.runClient(t, judge, data, "judge")
			t.Logf("behind reverse_proxy:\n%s", want)
			for name, route := range routes {
				t.Run(name, func(t *testing.T) {
					if diff := cmp.Diff(want, a.runClient(t, a.project(t, upstream, route), data, name)); diff != "" {
						t.Errorf("-reverse_proxy +dgate:\n%s", diff)
					}
				})
			}
		})
	}
}

// command calls a function of the application's script in an empty directory, without the user's settings.
func (a app) command(ctx context.Context, t *testing.T, args ...string) *exec.Cmd {
	script, err := filepath.Abs("testdata/main.js")
	must(t, err)
	cmd := exec.CommandContext(ctx, "node", append([]string{script, a.name}, args...)...)
	cmd.Dir, cmd.WaitDelay = t.TempDir(), time.Second
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + cmd.Dir}
	return cmd
}

// serve starts the server with a data directory, and returns its URL.
func (a app) serve(t *testing.T, data string) string {
	var reserved ports.Ports
	t.Cleanup(reserved.Close)
	addr, err := reserved.Addr()
	must(t, err)
	log := filepath.Join(t.TempDir(), "log")
	server, err := harness.Run(a.command(context.WithoutCancel(t.Context()), t, "serve", "http://"+addr, data), log)
	must(t, err)
	t.Cleanup(func() {
		server.Kill()
		if text, _ := os.ReadFile(log); t.Failed() {
			t.Logf("log of the server:\n%s", text)
		}
	})

	must(t, harness.Await(func() error {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
		}
		return err
	}))

	return a.scheme + "://" + addr
}

// runClient runs the client, and returns what it prints. name keeps its data apart from that of other runs.
func (a app) runClient(t *testing.T, c *harness.Caddy, data, name string) string {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	cmd, stderr := a.command(ctx, t, "use", c.Site, data, name), new(strings.Builder)
	cmd.Stderr = stderr
	out, err := cmd.Output()
	if err != nil || len(out) == 0 {
		t.Fatalf("client: %v\n%s\n%s", err, out, stderr)
	}
	return strings.NewReplacer(c.Site, "SITE", name, "NAME").Replace(string(out))
}

// project starts the project that init writes, with a route to the application.
func (a app) project(t *testing.T, upstream, route string) *harness.Caddy {
	c := harness.New(t, "")
	dir := filepath.Join(c.Dir, "project")
	if out, err := c.Command(t.Context(), "caddy", "dgate", "init", dir).CombinedOutput(); err != nil {
		t.Fatalf("init: %v\n%s", err, out)
	}

	c.Caddyfile = filepath.Join(dir, "Caddyfile")
	edit(t, c.Caddyfile, "{\n", globalOptions+servers+"}\n")
	edit(t, c.Caddyfile, ":8080", ":{$SITE_PORT}")
	edit(t, c.Caddyfile, "dgate {\n", "dgate {\nlimits {\ncpu 1s\n}\n") // for overloaded machines
	resources := filepath.Join(dir, "resources.yaml")
	edit(t, resources, "[http://localhost:3000]", fmt.Sprintf("[%s]\n    literalPaths: %t", upstream, a.literalPaths))
	edit(t, resources, "\nroutes:\n", "\nroutes:\n  - { name: app, paths: [/*], service: backend, "+route+" }\n")
	edit(t, resources, "\nmodules:\n", "\nmodules:\n  - { name: marks, payloadFile: marks.ts }\n")
	must(t, os.WriteFile(filepath.Join(dir, "marks.ts"), []byte(marks), 0o600))
	must(t, c.Start())
	return c
}

// edit replaces the first occurrence of a text in a file.
func edit(t *testing.T, file, from, to string) {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	before, after, found := strings.Cut(string(text), from)
	if !found {
		t.Fatalf("%s lacks %q", file, from)
	}
	must(t, os.WriteFile(file, []byte(before+to+after), 0o600))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
