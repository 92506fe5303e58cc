package model

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

const (
	wwwHost   = "www.example.test"
	adminHost = "admin.example.test"

	chatPath   = "/v1/chat/completions"
	pricesPath = "/prices"
	// scopedPath is a page of its own in Express and Go. To nginx, it is /npm/@scope/name.
	scopedPath = "/npm/@scope%2Fname"

	pageBody = `{"usage":{"prompt_tokens":500,"completion_tokens":500}}`
)

var (
	// sitePaths are the pages that clients ask for. Every upstream has them on both hosts.
	sitePaths = []string{
		"/", "/login", "/admin", "/admin/x", "/admin/health", "/public/x", "/internal/x", "/users/ada/x",
		"/users/bob/x",
		"/reports/q3.pdf", "/npm/name", "/npm/@scope/name", chatPath, "/v1/models", pricesPath,
	}
	// servedPaths also has each tenant's version of pricesPath.
	servedPaths = append([]string{"/t/acme/prices", "/t/globex/prices"}, sitePaths...)
)

// pageServer is a real upstream. Its response headers tell which page it has served.
type pageServer struct {
	name, addr string
	loose      bool // it ignores letter case and a trailing slash
}

func startNginx(t *testing.T) pageServer {
	if _, err := exec.LookPath("nginx"); err != nil {
		t.Skip("needs nginx")
	}
	dir, addr := t.TempDir(), ports.Free(t)
	var conf strings.Builder

	fmt.Fprintf(&conf, `daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off; keepalive_requests 1000000000; keepalive_timeout 1d; keepalive_time 1d; default_type application/json;
	client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
	map $request_method $method { HEAD GET; default $request_method; }
	add_header X-Upstream nginx always;
	add_header X-Host $server_name; add_header X-Method $method; add_header X-Path $uri;
	add_header X-Action $arg_action; add_header X-Mode $cookie_mode; add_header X-User $http_x_user;
	add_header Cache-Control max-age=600; add_header Vary Cookie;
	server { listen %s default_server; return 404; }
`, addr)

	for _, host := range []string{wwwHost, adminHost} {
		fmt.Fprintf(&conf, "server { listen %s; server_name %s; location / { return 404; }\n", addr, host)
		for _, path := range servedPaths {
			fmt.Fprintf(&conf, "location = %s { return 200 '%s'; }\n", path, pageBody)
		}
		conf.WriteString("}\n")
	}

	if err := os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(conf.String()+"}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	runUntil(t, exec.Command("nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr"), func(string) bool {
		_, err := harness.Get("http://" + addr)
		return err == nil
	})

	return pageServer{name: "nginx", addr: addr}
}

func startExpress(t *testing.T) pageServer {
	const packages = "../packages/node_modules"
	if _, err := os.Stat(packages); err != nil {
		t.Skip("needs `npm ci` in tests/packages")
	}

	files := t.TempDir()
	if err := os.CopyFS(files, fstest.MapFS{
		"public/x": {}, "internal/x": {}, "reports/q3.pdf": {}, "users/ada/x": {}, "users/bob/x": {},
	}); err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command("node", append([]string{"testdata/pages.cjs", files}, servedPaths...)...)
	cmd.Env = append(os.Environ(), "NODE_PATH="+packages)
	var found []string
	runUntil(t, cmd, func(output string) bool {
		found = regexp.MustCompile(`listening on (\S+)\.\n`).FindStringSubmatch(output)
		return found != nil
	})

	return pageServer{name: "express", addr: found[1], loose: true}
}

// runUntil starts a server for the duration of the test, and waits until it is ready.
func runUntil(t *testing.T, cmd *exec.Cmd, ready func(output string) bool) {
	log := filepath.Join(t.TempDir(), "log")
	process, err := harness.Run(cmd, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(process.Kill)
	if err := harness.Await(func() error {
		if output, err := os.ReadFile(log); err != nil || !ready(string(output)) {
			return cmp.Or(err, fmt.Errorf("%s is not ready: %s", cmd.Path, output))
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// startGo serves the pages with a ServeMux, and leaves what that does not match to a FileServer. It takes methods in
// any letter case, as Django and Flask do. nginx and Node.js reject those.
func startGo(t *testing.T) pageServer {
	mux := http.NewServeMux()
	for _, host := range []string{wwwHost, adminHost} {
		describe := func(w http.ResponseWriter, r *http.Request, path string) {
			mode, _ := r.Cookie("mode")
			for name, value := range map[string]string{
				"X-Host": host, "X-Method": strings.Replace(r.Method, http.MethodHead, http.MethodGet, 1),
				"X-Path":   path,
				"X-Action": url.QueryEscape(r.FormValue("action")), "X-Mode": cmp.Or(mode, &http.Cookie{}).Value,
				"X-User":        r.Header.Get("X-User"),
				"Cache-Control": "max-age=600", "Vary": "Cookie", "Content-Type": "application/json",
			} {
				w.Header().Set(name, value)
			}
		}

		for _, path := range append([]string{scopedPath}, servedPaths...) {
			mux.HandleFunc(host+cmp.Or(
				map[string]string{"/": "/{$}"}[path], path,
			), func(w http.ResponseWriter, r *http.Request) {
				describe(w, r, path)
				io.WriteString(w, pageBody)
			})
		}

		mux.HandleFunc(host+"/", func(w http.ResponseWriter, r *http.Request) {
			http.FileServerFS(pageFiles(func(path string) { describe(w, r, path) })).ServeHTTP(w, r)
		})
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Upstream", "go")
		r = r.Clone(r.Context())
		// to the gateway, the response to "head" has a body
		r.Method = strings.ToUpper(strings.Replace(r.Method, "head", "get", 1))
		mux.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return pageServer{name: "go", addr: server.Listener.Addr().String()}
}

// pageFiles is a file system of the pages. It is called with the path of each that is opened.
type pageFiles func(path string)

func (opened pageFiles) Open(name string) (fs.File, error) {
	if !slices.Contains(servedPaths, "/"+name) {
		return nil, fs.ErrNotExist
	}
	opened("/" + name)
	return fstest.MapFS{"page": {Data: []byte(pageBody)}}.Open("page")
}

// rawClient sends requests byte for byte, which net/http does not, and keeps its connection open.
type rawClient struct {
	addr   string
	conn   net.Conn
	reader *bufio.Reader
}

func (c *rawClient) do(method, text string) (resp *http.Response, body []byte, err error) {
	if c.conn == nil {
		if c.conn, err = net.Dial("tcp", c.addr); err != nil {
			return nil, nil, err
		}
		c.reader = bufio.NewReader(c.conn)
	}

	c.conn.SetDeadline(time.Now().Add(harness.Patience))
	if _, err = io.WriteString(c.conn, text); err != nil {
		return nil, nil, err
	}
	if resp, err = http.ReadResponse(c.reader, &http.Request{Method: method}); err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(resp.Body); resp.Close {
		c.close()
	}

	return resp, body, err
}

func (c *rawClient) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}
