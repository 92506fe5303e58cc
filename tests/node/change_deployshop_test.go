package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// shopFiles has the files of a project, each after a line with its name.
const shopFiles = `== shop.yaml
project: shop
# The gateway of the shop.
namespaces: [{denyByDefault: true, errors: json, use: []}]
domains: [{name: shop, patterns: [$NS.test], tls: "off"}]
secrets:
  - {name: pay, literal: true, data: pay-first-credential}
  - {name: client, literal: true, data: client-first-secret}
consumers: [{name: acme}, {name: idle}]
keys:
  - {name: acme, consumer: acme, literal: true, value: q7Zr2mXv9LpT4wYc-acme}
  - {name: idle, consumer: idle, literal: true, value: q7Zr2mXv9LpT4wYc-idle}
modules:
  - {name: price, payloadFile: price.ts}
  - {name: token, payloadFile: token.ts}
  - {name: webhook, payloadFile: webhook.ts}
  - {name: trace, payloadFile: trace.ts}
services:
  - {name: app, urls: [$UP/app], requestTimeout: 10m}
  - {name: next, urls: [$UP/next]}
  - {name: pay, urls: [$UP/paid], credential: {secret: pay}}
  - {name: b2b, urls: [$UP/b2b], identityHeaders: {X-User: consumer}}
  - {name: stock, urls: [$UP/stock], requestTimeout: 11m}
  - {name: catalog, urls: [$REPLICA/catalog], requestTimeout: 12m}
  - {name: rare, urls: [$UP/rare]}
routes:
  - {name: items, paths: [/items], public: true, service: app}
  - {name: web, paths: [/web], public: true, service: next, use: [cors: {origins: [https://a.test]}]}
  - {name: price, paths: [/price], public: true, use: [module: price]}
  - {name: pay, paths: [/pay], service: pay, use: [key-auth: {}]}
  - {name: orders, paths: [/orders], service: b2b, use: [key-auth: {}, rate-limit: {limit: 5000, window: 1h}]}
  - {name: admin, paths: [/admin], service: next, use: [ip: {allow: [127.0.0.1]}, key-auth: {}]}
  - {name: stock, paths: [/stock], public: true, service: stock, use: [module: token]}
  - {name: catalog, paths: [/catalog], public: true, service: catalog, use: [cache: {ttl: 1h}]}
  - {name: webhook, paths: [/hooks/*], public: true, use: [module: webhook]}
  - {name: export, paths: [/export], service: app, public: true}
  - {name: unused, paths: [/unused], service: next, public: true}
  - {name: traced, paths: [/traced/*], public: true, service: next, use: &traced [{module: trace, guard: never}]}
$QUIET
== trace.ts
export const requestModifier = (ctx) => { ctx.request().headers.set("X-Request-Id", crypto.randomUUID()); };
== price.ts
// In euros.
export const requestHandler = () => new Response("7");
== webhook.ts
export const requestHandler = () => new Response("thanks");
== hours.ts
import { service } from "dgate";
export const requestHandler = async (ctx) => {
  if (ctx.request().url.endsWith("?ping")) return new Response("pong");
  const response = await service("hours").fetch("/").catch(() => null);
  return new Response(response?.ok ? "open" : "unknown");
};
== token.ts
import { getSecret } from "dgate/secret";
import { getOrSetCache } from "dgate/storage";
export const requestModifier = async (ctx) => {
  const ask = async () => (await fetch("$UP/token", { method: "POST", body: getSecret("client") })).text();
  ctx.request().headers.set("Authorization", await getOrSetCache("token", ask, { ttl: 3600 }));
};
`

// quietPaths are those of twelve routes that share the steps of the route traced, and rarely get a request.
var quietPaths = strings.Fields("/q1 /q2 /q3 /q4 /q5 /q6 /q7 /q8 /q9 /q10 /q11 /q12")

func quietRoutes() string {
	var lines []string
	for _, path := range quietPaths {
		lines = append(lines, fmt.Sprintf(
			"  - {name: %s, paths: [%s], public: true, service: rare, use: *traced}", path[1:], path,
		))
	}
	return strings.Join(lines, "\n")
}

// someQuietPaths returns a function that draws a third of the quiet paths.
func someQuietPaths(random *rand.Rand) func(mode string) []string {
	return func(string) (paths []string) {
		for _, i := range random.Perm(len(quietPaths))[:len(quietPaths)/3] {
			paths = append(paths, quietPaths[i])
		}
		return paths
	}
}

// shopCopy is a copy of that project in its own namespace, with its own upstream.
type shopCopy struct {
	*fixture.Gateway
	namespace, upstream, files string
	selfSigned                 string   // the URL of the same upstream with TLS
	busy                       []string // the paths that get requests during a deployment

	// quiet returns further paths, of which each gets one request in a rehearsal or canary.
	quiet func(mode string) []string
}

func newShop(t *testing.T, g *fixture.Gateway, namespace string) *shopCopy {
	var flaky atomic.Int64
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch service, _, _ := strings.Cut(r.URL.Path[1:], "/"); {
		case service == "paid" && !strings.HasSuffix(r.Header.Get("Authorization"), "-credential"):
			w.WriteHeader(http.StatusUnauthorized)
		case service == "flaky" && flaky.Add(1)%20%7 == 1: // 3 of 20
			w.WriteHeader(http.StatusInternalServerError)
		case service == "loop":
			w.Header().Set("Location", "https://"+r.Host+r.URL.Path)
			w.WriteHeader(http.StatusPermanentRedirect)

		case service == "missing" || (service == "strict" && r.URL.Path != "/strict/docs/a"):
			w.WriteHeader(http.StatusNotFound)
		case strings.HasPrefix(service, "grpc-"): // the rest is the status
			w.Header().Set("Content-Type", "application/grpc")
			w.Header().Set(http.TrailerPrefix+"Grpc-Status", strings.TrimPrefix(service, "grpc-"))
		case service == "unmodified":
			w.WriteHeader(http.StatusNotModified)
		case service == "dead":
			panic(http.ErrAbortHandler)
		case service == "slow":
			<-time.After(3 * time.Second)
		}

		fmt.Fprint(w, "ok")
	})
	upstream := httptest.NewServer(handler)
	t.Cleanup(upstream.Close)

	selfSigned := httptest.NewUnstartedServer(handler)
	selfSigned.Config.ErrorLog = log.New(io.Discard, "", 0)
	selfSigned.EnableHTTP2 = true
	selfSigned.StartTLS()
	t.Cleanup(selfSigned.Close)

	return &shopCopy{
		Gateway: &fixture.Gateway{Caddy: g.Caddy, T: t}, namespace: namespace, upstream: upstream.URL, files: shopFiles,
		quiet: func(string) []string { return nil }, selfSigned: selfSigned.URL,
	}
}

func (s *shopCopy) expand(text string) string {
	address := strings.TrimPrefix(s.upstream, "http://")
	other := strings.Replace(s.upstream, "127.0.0.1", "localhost", 1)
	return strings.NewReplacer(
		"$NS", s.namespace, "$UP", s.upstream, "$ADDR", address, "$REPLICA", other, "$QUIET", quietRoutes(),
		"$TLS", s.selfSigned,
	).Replace(text)
}

// edit changes the files by lines of the form "old → new", and saves them.
func (s *shopCopy) edit(edits string) {
	for line := range strings.Lines(edits) {
		before, after, _ := strings.Cut(strings.TrimSpace(line), " →")
		if !strings.Contains(s.files, before) {
			s.T.Fatalf("the files lack %q", before)
		}
		s.files = strings.Replace(s.files, before, strings.ReplaceAll(strings.TrimSpace(after), " + ", "\n  - "), 1)
	}
	for _, file := range strings.Split(s.expand(s.files), "== ")[1:] {
		name, text, _ := strings.Cut(file, "\n")
		fixture.WriteFile(s.T, s.Caddy, s.namespace+"/"+name, text)
	}
}

func (s *shopCopy) cli(args string) (output string, code int) {
	cmd := s.Command(s.T.Context(), "dgate-cli", strings.Fields(s.expand(args+" -n $NS"))...)
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

func (s *shopCopy) mustRun(args string) {
	if out, code := s.cli(args); code != 0 {
		s.T.Fatalf("dgate-cli %s exited with %d, want 0:\n%s", args, code, out)
	}
}

// send makes n requests at once for each path.
func (s *shopCopy) send(n int, paths ...string) {
	var clients sync.WaitGroup
	for i := range n * len(paths) {
		clients.Go(func() {
			header := http.Header{"Host": {s.namespace + ".test"}, "X-Api-Key": {"q7Zr2mXv9LpT4wYc-acme"}}
			header.Set("Accept-Encoding", "gzip")
			request := harness.Request{URL: s.Site + paths[i%len(paths)], Header: header}
			if _, err := harness.Do(s.T.Context(), request); err != nil {
				s.T.Error(err)
			}
		})
	}

	clients.Wait()
}

// deploy runs the command through a proxy that sends the traffic: when a rehearsal has begun, and whenever the command
// looks at its canary. If the machine is too slow for the rehearsal to get its requests, it tries a longer one.
func (s *shopCopy) deploy(flags string) (output string, code int) {
	var late atomic.Bool
	admin, _ := url.Parse(s.Admin)
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite:  func(r *httputil.ProxyRequest) { r.SetURL(admin); r.Out.Header.Del("Accept-Encoding") },
		ErrorLog: log.New(io.Discard, "", 0),
		ModifyResponse: func(res *http.Response) error {
			body, err := io.ReadAll(res.Body)
			res.Body = io.NopCloser(bytes.NewReader(body))
			var reply struct{ Data candidate.Report }
			_ = json.Unmarshal(body, &reply) // other responses have no mode

			switch r := reply.Data; {
			case r.Mode == candidate.Canary && r.State == candidate.Running:
				s.send(20, s.busy...)
				s.send(1, s.quiet(r.Mode)...)
			case r.Mode == candidate.Rehearsal && res.Request.Method == http.MethodPut:
				s.send(1, s.quiet(r.Mode)...)
				s.send(7, s.busy...)
				if time.Now().After(*r.Ends) {
					late.Store(true)
					return errors.New("too late")
				}
			}

			return err
		},
	})
	defer proxy.Close()

	for length := time.Second; ; length *= 2 {
		output, code = s.cli(fmt.Sprintf(
			"deploy -f $NS --admin %s --rehearse %s --step 1s --max-latency 1h --deadline %s %s",
			proxy.URL, length, harness.Patience, flags,
		))
		if !late.Swap(false) {
			return output, code
		}
	}
}
