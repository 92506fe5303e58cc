package requests

import (
	"cmp"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/evanw/esbuild/pkg/api"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// packageCases have a file each, named by handlers, and run with the default cpu and heap.
var packageCases = []workerCase{
	{handlers: "ai", run: (*workerClient).get, want: "200 300 tokens"},
	{handlers: "arktype", run: (*workerClient).get, want: "200 age must be non-negative"},
	{handlers: "jose", run: (*workerClient).afterHangUp, want: "200 " + emptyKeySet},
	{handlers: "lru-cache", want: "200 expired", workerd: "200 cached", run: func(c *workerClient) string {
		c.get()
		<-time.After(200 * time.Millisecond) // longer than the entry lives
		return c.get()
	}},
	{handlers: "redact", want: "true", run: func(c *workerClient) string {
		const item = `{"id":1,"email":"a@example.com","tags":["a","b"],"address":{"city":"x","zip":1}},`
		body := "[" + strings.Repeat(item, 10<<20/len(item)-1) + "0]"
		return fmt.Sprint(
			c.post(strings.NewReader(body)) == "200 "+strings.ReplaceAll(body, `"email":"a@example.com",`, ""),
		)
	}},
}

// TestWorkerd runs the same Workers in DGate and in workerd, the runtime of Cloudflare Workers.
func TestWorkerd(t *testing.T) {
	if os.Getenv("DGATE_WORKERD") == "" {
		t.Skip("DGATE_WORKERD is not set: run bash .ci/run long")
	}
	compare := func(t *testing.T, tt workerCase, ours, theirs string) {
		t.Helper()
		if got := tt.run(newWorkerClient(t, ours, false)); got != tt.want {
			t.Errorf("DGate: got %q, want %q", got, tt.want)
		}
		if got, want := tt.run(newWorkerClient(t, theirs, false)), cmp.Or(tt.workerd, tt.want); got != want {
			t.Errorf("workerd: got %q, want %q", got, want)
		}
	}

	g, workerd := startWorkerGateway(t), startWorkerd(t, "testdata/workers/plain.js")
	for _, tt := range workerCases {
		for handler := range strings.FieldsSeq(tt.handlers) {
			t.Run(tt.name+"/"+handler, func(t *testing.T) {
				compare(t, tt, g.Site+"/plain/"+handler, workerd+"/"+handler)
			})
		}
	}

	for _, tt := range packageCases {
		t.Run(tt.handlers, func(t *testing.T) {
			file, err := filepath.Abs("testdata/workers/" + tt.handlers + ".js")
			if err != nil {
				t.Fatal(err)
			}
			c := harness.Start(
				t,
				strings.NewReplacer(
					"cpu 1s", "timeout 5m", "\tdgate\n", fmt.Sprintf("\tdgate_js * %q\n", file),
				).Replace(harness.DefaultCaddyfile),
			)
			compare(t, tt, c.Site+"/", startWorkerd(t, file)+"/")
		})
	}
}

const workerdConfig = `using Workerd = import "/workerd/workerd.capnp";
const config :Workerd.Config = (
  services = [
    (name = "main", worker = (modules = [(name = "main", esModule = embed "main.js")], compatibilityDate = "2026-06-01")),
    (name = "internet", network = (allow = ["local"])),
  ],
  sockets = [(name = "http", address = %q, http = (), service = "main")],
);
`

// startWorkerd bundles a Worker, serves it, and returns its URL.
func startWorkerd(t *testing.T, file string) string {
	t.Helper()
	dir, addr := t.TempDir(), ports.Free(t)
	config, log := filepath.Join(dir, "config.capnp"), filepath.Join(dir, "log")
	built := api.Build(api.BuildOptions{
		EntryPoints: []string{file}, Outfile: filepath.Join(dir, "main.js"), Bundle: true, Write: true,
		Format: api.FormatESModule, Conditions: []string{"workerd", "worker"},
	})
	if err := os.WriteFile(config, fmt.Appendf(nil, workerdConfig, addr), 0o600); err != nil {
		t.Fatalf("write the config of workerd: %v", err)
	}
	if len(built.Errors) > 0 {
		t.Fatalf("bundling %s reported %v, want no errors", file, built.Errors)
	}

	programs, _ := filepath.Glob("testdata/workers/node_modules/@cloudflare/workerd-*/bin/workerd")
	if len(programs) == 0 {
		t.Fatal("workerd is not installed: run npm ci in tests/requests/testdata/workers")
	}
	process, err := harness.Run(exec.Command(programs[0], "serve", "--verbose", config), log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		process.Kill()
		if t.Failed() {
			text, _ := os.ReadFile(log)
			t.Logf("log of workerd:\n%s", text)
		}
	})

	if err := harness.Await(func() error {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	}); err != nil {
		t.Fatal(err)
	}

	return "http://" + addr
}
