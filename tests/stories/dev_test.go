package stories

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource/resourcetest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// project is a folder that `caddy dgate dev` serves.
type project struct {
	t         *testing.T
	dir, site string
	log       string
	seen      int // bytes of the log that were waited for
}

// TestDev: what is saved is served, mistakes are shown with their place and change nothing, and Ctrl+C ends it.
func TestDev(t *testing.T) {
	t.Parallel()
	c := harness.New(t, "")
	p := &project{t: t, dir: filepath.Join(c.Dir, "shop"), site: c.Site, log: filepath.Join(c.Dir, "dev.log")}
	if out, err := c.Command(t.Context(), "caddy", "dgate", "init", p.dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	stop := p.serve(c)
	p.await("for the console, run caddy dgate console --admin " + c.Admin + "\n")
	p.await("+ route hello  GET /hello/{name}")
	p.await("try " + c.Site + "/hello/example\n")
	p.get("/hello/example", http.StatusOK, `{"message":"hello example"}`)
	p.get("/hello/ada", http.StatusOK, `{"message":"hello ada"}`)
	p.await("200 GET /hello/ada ")
	if out, err := c.Command(
		t.Context(), "caddy", "dgate", "dev", p.dir, "--listen", host(c.Site),
	).CombinedOutput(); err == nil || !strings.Contains(string(out), "or omit it to use the next free port") {
		t.Errorf("on a port in use: %v\n%s", err, out)
	}

	p.save(
		"hello.ts",
		"export const requestHandler = (ctx) => {\n\tconsole.log('greets');\n\tctx.response().send('hi');\n};\n",
	)

	p.await("~ module hello")
	p.get("/hello/ada", http.StatusOK, "hi")
	p.await("  hello: greets\n")

	p.save("hello.ts", "export const requestHandler = (ctx) => {\n\tctx.response().send(;\n};\n")
	p.await("hello.ts:2:22: Unexpected")
	p.await("  > 2 |   ctx.response().send(;\n      |                       ^\n")
	p.await("still serving the last working version")
	p.get("/hello/ada", http.StatusOK, "hi")

	p.save("hello.ts", "export const requestModifier = () => {};\n")
	p.await("~ module hello")
	p.get("/hello/ada", http.StatusNotImplemented, "")
	p.await("resources.yaml:15: route hello has no service, and no module in its use has responded")

	declaration := regexp.MustCompile(`project: shop-\w+`).FindString(read(t, filepath.Join(p.dir, "resources.yaml")))
	p.save("resources.yaml", "modules: [{ name: hello, payloadFile: new.ts }]\n"+declaration)
	p.await("resources.yaml:1: module: payloadFile: open ")
	p.save("new.ts", "export const requestHandler = () => { null.x };\n")
	p.await("- route hello")
	p.get("/hello/ada", http.StatusNotFound, "")
	p.await("404 GET /hello/ada ")

	stop()
	p.save(
		"resources.yaml",
		"routes: [{ name: again, paths: [/again], methods: [GET], modules: [hello] }]\nmodules: [{ name: hello, payloadFile: new.ts }]\n",
	)

	for range 2 { // what is served is shown, also if nothing differs from the last time
		stop = p.serve(c)
		p.await("+ route again  GET /again\n")
		stop()
	}

	if text := read(t, p.log); strings.Contains(text, "\x1b") {
		t.Errorf("a file has colours:\n%q", text)
	}
}

func TestDevSuggestsAURLThatResponds(t *testing.T) {
	t.Parallel()
	c := harness.New(t, "")
	p := &project{t: t, dir: t.TempDir(), site: c.Site, log: filepath.Join(c.Dir, "dev.log")}
	p.save("r.yaml", "routes: [{name: unfinished}]")
	defer p.serve(c)()
	p.await("r.yaml:1")

	p.save("r.yaml", `
edition: 2027
services: [{name: down, urls: [http://`+ports.Free(t)+`]}]
routes:
  - {name: a, paths: [/guarded], use: [key-auth: {}, caddy: respond no]}
  - {name: b, paths: [/proxied], public: true, service: down}
  - {name: c, paths: [/post], public: true, methods: [POST], use: [caddy: respond no]}
  - {name: d, paths: [/host], public: true, hosts: [shop.test], use: [caddy: respond no]}
  - {name: e, paths: ["/year/{n:[0-9]{4}}", "/files/{user}/*"], public: true, use: [caddy: respond found]}
`)
	p.await("try " + c.Site + "/files/example/\n")
	p.get("/files/example/", http.StatusOK, "found")
}

func TestDevEnvFile(t *testing.T) {
	t.Parallel()
	c := harness.New(t, "")
	p := &project{t: t, dir: t.TempDir(), site: c.Site, log: filepath.Join(c.Dir, "dev.log")}
	p.save(".env", "STAGE=local\nSIGN=hunter2\n")
	p.save(
		"hello.ts",
		`import { getSecret } from "dgate/secret"; export const requestHandler = () => new Response(process.env.STAGE + " " + getSecret("sign"))`,
	)

	p.save(
		"resources.yaml",
		`{modules: [{name: m, payloadFile: hello.ts}], routes: [{name: r, paths: [/], methods: [GET], modules: [m]}], secrets: [{name: sign, data: "{env.SIGN}"}]}`,
	)
	defer p.serve(c, "--env", "STAGE")()
	p.await("+ route r")
	p.get("/", http.StatusOK, "local hunter2")
}

func TestDevNamesWhatItLeavesOut(t *testing.T) {
	t.Parallel()
	c := harness.New(t, "")
	p := &project{t: t, dir: t.TempDir(), site: c.Site, log: filepath.Join(c.Dir, "dev.log")}
	p.save("r.yaml", "project: old\nconsumers: [{name: ada}, {name: bob}]")
	stop := p.serve(c)
	p.await("+ consumer bob")
	p.save("r.yaml", "project: new\nconsumers: [{name: ada}]")
	p.await("consumer default/bob is not listed, and stays in project old")
	stop()
}

func TestDevExplainsClientCertificates(t *testing.T) {
	t.Parallel()
	c := harness.New(t, "")
	p := &project{t: t, dir: t.TempDir(), site: c.Site, log: filepath.Join(c.Dir, "dev.log")}
	ca, _ := resourcetest.Certificate(t)
	p.save("ca.pem", ca)
	p.save("r.yaml", `domains: [{name: d, patterns: [d.test], clientCA: "{file.ca.pem}"}]`)
	stop := p.serve(c)
	p.await("domain d has clientCA, but dev serves only plain HTTP")
	stop()
}

// serve starts `caddy dgate dev`. stop ends it as Ctrl+C does.
func (p *project) serve(c *harness.Caddy, flags ...string) (stop func()) {
	p.t.Helper()
	log, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		p.t.Fatal(err)
	}
	defer log.Close() // the process has it

	cmd := c.Command(p.t.Context(), "caddy", "dgate", "dev", p.dir, "--listen", host(c.Site), "--admin", host(c.Admin))
	cmd.Args = append(cmd.Args, flags...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}

	return func() {
		p.t.Helper()
		if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
			p.t.Fatal(err)
		}
		if err := cmd.Wait(); err != nil {
			p.t.Errorf("after Ctrl+C: %v\n%s", err, read(p.t, p.log))
		}
	}
}

// save replaces a file at once: half of it would be something else to apply.
func (p *project) save(name, text string) {
	p.t.Helper()
	write(p.t, p.dir+".new", text)
	if err := os.Rename(p.dir+".new", filepath.Join(p.dir, name)); err != nil {
		p.t.Fatal(err)
	}
}

// await waits for a text in what is printed after what was waited for before.
func (p *project) await(text string) {
	p.t.Helper()
	err := harness.Await(func() error {
		printed := read(p.t, p.log)
		i := strings.Index(printed[p.seen:], text)
		if i < 0 {
			return fmt.Errorf("no %q in:\n%s", text, printed[p.seen:])
		}
		p.seen += i + len(text)
		return nil
	})
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *project) get(path string, status int, body string) {
	p.t.Helper()
	answer, err := harness.Get(p.site + path)
	if err == nil && (answer.Status != status || !strings.Contains(answer.Body, body)) {
		err = errors.New(answer.String())
	}
	if err != nil {
		p.t.Fatal(err)
	}
}
