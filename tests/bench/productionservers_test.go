package bench

import (
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// productionServer is a column of BenchmarkProduction.
type productionServer struct {
	name                  string
	dgate, scripts        bool
	pid                   int
	plain, logged, secure string // addresses: without and with an access log, and with TLS
	trust                 *tls.Config
	only                  []string // the paths that it serves; nil for all
	reorders              bool     // its scripts do not keep the order of keys
}

// productionCaddyfile is completed with global options and with the directives of the sites.
const productionCaddyfile = `{
	admin off
	auto_https off
	default_bind 127.0.0.1
	log {
		level ERROR
	}
	%s
}
(routes) {
	%s
}
http://$PLAIN {
	import routes
}
http://$LOGGED {
	log {
		output file access.log {
			roll_disabled
		}
	}
	import routes
}
https://$SECURE {
	tls cert.pem key.pem
	import routes
}
`

const productionReverseProxy = `reverse_proxy /balanced/* $UP0 $UP1 {
		lb_policy least_conn
		health_uri /health
		health_interval 2s
		fail_duration 30s
		unhealthy_status 502 503
	}
	reverse_proxy /shop.Orders/* h2c://$GRPC
	reverse_proxy $UP0`

const productionResources = `
services:
  - {name: plain, urls: ["http://$UP0"]}
  - {name: grpc, urls: ["h2c://$GRPC"]}
  - name: balanced
    urls: ["http://$UP0", "http://$UP1"]
    proxy:
      load_balancing: {selection_policy: {policy: least_conn}}
      health_checks:
        active: {uri: /health, interval: 2s}
        passive: {fail_duration: 30s, unhealthy_status: [502, 503]}
modules:
  - {name: owner, payloadFile: owner.ts}
routes:
  - {name: plain, paths: [/plain/*], methods: [GET, POST], service: plain}
  - {name: balanced, paths: [/balanced/*], methods: [GET], service: balanced}
  - {name: grpc, paths: [/shop.Orders/*], methods: [POST], service: grpc}
  - {name: hook, paths: [/hook/*], methods: [GET], service: plain, modules: [owner]}
  - name: stack
    paths: [/stack/*]
    methods: [GET]
    service: plain
    use:
      - cors: {origins: "` + productionOrigin + `"}
      - jwt: {audience: shop, headers: {X-User: sub}, key: $JWTKEY}
      - rate-limit: {limit: 1000000, window: 1m}
`

const productionHook = `export const responseModifier = async (ctx) => {
	const list = await ctx.upstream().readJson()
	list.owner = "ada"
	ctx.upstream().writeJson(list)
}`

// Traefik has no least_conn, but p2c is the same for two servers.
const (
	productionTraefik = `
global: {checkNewVersion: false, sendAnonymousUsage: false}
log: {level: ERROR}
accessLog: {filePath: access.log, format: json}
providers: {file: {filename: routes.yaml}}
entryPoints:
  plain: {address: "$PLAIN", observability: {accessLogs: false}}
  logged: {address: "$LOGGED"}
  secure: {address: "$SECURE", observability: {accessLogs: false}, http: {tls: {}}}
`
	productionTraefikRoutes = `
tls: {stores: {default: {defaultCertificate: {certFile: cert.pem, keyFile: key.pem}}}}
http:
  routers:
    plain: {rule: 'PathPrefix("/")', service: plain}
    balanced: {rule: 'PathPrefix("/balanced/")', service: balanced}
    grpc: {rule: 'PathPrefix("/shop.Orders/")', service: grpc}
  services:
    grpc: {loadBalancer: {servers: [{url: "h2c://$GRPC"}]}}
    plain: {loadBalancer: {servers: [{url: "http://$UP0"}]}}
    balanced:
      loadBalancer: {strategy: p2c, healthCheck: {path: /health, interval: 2s, timeout: 1s}, servers: [{url: "http://$UP0"}, {url: "http://$UP1"}]}
`
)

// nginx runs as one process, and has only passive health checks. Its buffers keep the bodies off the disk.
const productionNginx = `
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
	client_body_temp_path tmp; proxy_temp_path tmp; fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
	access_log off;
	keepalive_requests 1000000;
	client_body_buffer_size 64k;
	proxy_buffers 8 16k;
	proxy_http_version 1.1;
	proxy_set_header Connection "";
	proxy_set_header X-Forwarded-For $remote_addr;
	grpc_set_header X-Forwarded-For $remote_addr;
	upstream plain { server $UP0; keepalive 64; }
	upstream balanced { least_conn; server $UP0; server $UP1; keepalive 64; }
	upstream grpc { server $GRPC; keepalive 64; }
	server {
		listen $PLAIN;
		listen $SECURE ssl http2;
		ssl_certificate cert.pem;
		ssl_certificate_key key.pem;
		location / { proxy_pass http://plain; }
		location /balanced/ { proxy_pass http://balanced; }
		location /shop.Orders/ { grpc_pass grpc://grpc; }
	}
	server {
		listen $LOGGED;
		access_log access.log;
		location / { proxy_pass http://plain; }
	}
}
`

// startProductionServers starts those of the servers that are installed.
func startProductionServers(
	b *testing.B, upstreams [2]string, grpcUpstream string, tokenKey *rsa.PublicKey,
) (servers []productionServer) {
	encode := func(kind string, der []byte, err error) string {
		if err != nil {
			b.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}

	certified := httptest.NewTLSServer(nil)
	certified.Close()
	der, err := x509.MarshalPKCS8PrivateKey(certified.TLS.Certificates[0].PrivateKey)
	cert, key := encode("CERTIFICATE", certified.Certificate().Raw, nil), encode("PRIVATE KEY", der, err)
	der, err = x509.MarshalPKIXPublicKey(tokenKey)
	jwtKey := strconv.Quote(encode("PUBLIC KEY", der, err))

	for _, program := range []struct {
		name, command string
		files         map[string]string
	}{
		{"DGate", "caddy run", map[string]string{
			"Caddyfile": fmt.Sprintf(
				productionCaddyfile, "dgate {\n\t\tstorage memory\n\t\tresources resources.yaml\n\t}", "dgate",
			),
			"resources.yaml": productionResources, "owner.ts": productionHook,
		}},
		{
			"Caddy",
			"caddy run",
			map[string]string{"Caddyfile": fmt.Sprintf(productionCaddyfile, "", productionReverseProxy)},
		},
		{
			"Traefik",
			"traefik --configFile=traefik.yaml",
			map[string]string{"traefik.yaml": productionTraefik, "routes.yaml": productionTraefikRoutes},
		},
		{"nginx", "nginx -p . -e stderr -c nginx.conf", map[string]string{"nginx.conf": productionNginx}},
	} {
		args := strings.Fields(program.command)
		if _, err := exec.LookPath(args[0]); err != nil {
			fmt.Printf("%s is skipped: %s is not in PATH\n", program.name, args[0])
			continue
		}

		s := productionServer{
			name: program.name, dgate: program.name == "DGate", plain: ports.Free(b), logged: ports.Free(b),
			secure: ports.Free(b), scripts: program.name == "DGate",
			trust: certified.Client().Transport.(*http.Transport).TLSClientConfig,
		}

		fill := strings.NewReplacer(
			"$PLAIN", s.plain, "$LOGGED", s.logged, "$SECURE", s.secure, "$UP0", upstreams[0], "$UP1", upstreams[1],
			"$GRPC", grpcUpstream, "$JWTKEY", jwtKey,
		)
		program.files["cert.pem"], program.files["key.pem"] = cert, key
		s.start(b, args, program.files, fill, "/balanced/1")

		servers = append(servers, s)
	}

	return servers
}

// start runs the server in a folder with the files, and waits until it serves the path.
func (s *productionServer) start(
	b *testing.B, args []string, files map[string]string, fill *strings.Replacer, path string,
) {
	dir := b.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(fill.Replace(text)), 0o600); err != nil {
			b.Fatal(err)
		}
	}

	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+dir, "XDG_CONFIG_HOME="+dir, "XDG_DATA_HOME="+dir)
	p, err := harness.Run(cmd, filepath.Join(dir, "log"))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(p.Kill)
	if err := awaitProxy("http://" + s.plain + path); err != nil {
		log, _ := os.ReadFile(filepath.Join(dir, "log"))
		b.Fatalf("%s does not start: %v\n%s", s.name, err, log)
	}

	s.pid = cmd.Process.Pid
}
