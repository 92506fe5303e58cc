package bench

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/dgate-io/caddy-dgate/internal/auth/jwt"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const (
	productionClients = 32
	productionOrigin  = "https://shop.example"
)

var productionRun = flag.Duration("turn", time.Second, "how long a server is measured for each row in a round")

// productionWork is a row of BenchmarkProduction.
type productionWork struct {
	name     string
	path     string // the first segment selects the route, and the last the upstream's response
	upload   int
	chunked  bool   // the upload has no Content-Length
	grpc     bool   // a unary call with TLS: the path is its method, and the upstream echoes the upload
	http2    bool   // with TLS; otherwise HTTP/1.1 without
	tokens   int    // each request has the next of so many
	modified string // the response of a script, if it is not the upstream's
	own      bool   // the script responds itself, without the upstream's headers
}

// lessFor reports whether a server leaves out the tokens or the script.
func (w productionWork) lessFor(s productionServer) bool {
	return (w.tokens > 0 && !s.dgate) || (w.modified != "" && !s.scripts)
}

// productionList returns a JSON list of about the given size.
func productionList(size int, owner string) string {
	items := make([]string, size/250)
	for i := range items {
		items[i] = fmt.Sprintf(
			`{"id":%d,"price":19.5,"tags":["new","sale"],"description":%q}`, 1000+i, strings.Repeat("lorem ", 31),
		)
	}
	return fmt.Sprintf(`{"owner":%q,"items":[%s]}`, owner, strings.Join(items, ","))
}

// BenchmarkProduction prints the CPU time per request of DGate, Caddy's reverse_proxy, Traefik and nginx for work as in
// production. Each iteration is a round in which the servers take turns, and every response is checked:
//
//	go test ./tests/bench -run '^$' -bench Production -benchtime 5x
func BenchmarkProduction(b *testing.B) {
	if runtime.GOOS != "linux" {
		b.Skip("the CPU time of the servers is read from /proc")
	}
	works := []productionWork{
		{name: "health checks and `least_conn`, 1 KB", path: "/balanced/1"},
		{name: "POST of 32 KB", path: "/plain/1", upload: 32 << 10},
		{name: "POST of 32 KB, HTTP/2 with TLS", path: "/plain/1", upload: 32 << 10, http2: true},
		{name: "chunked POST of 1 KB", path: "/plain/1", upload: 1 << 10, chunked: true},
		{name: "unary gRPC call of 1 KB", path: "/shop.Orders/Echo", upload: 1 << 10, grpc: true},
		{name: "response of 50 KB", path: "/plain/50"},
		{name: "`cors`, `jwt`, `rate-limit` and access log, 500 tokens", path: "/stack/1", tokens: 500},
		{name: "the same, 10,000 tokens", path: "/stack/1", tokens: 10_000},
		{name: "a hook changes one field in 10 KB of JSON", path: "/hook/10", modified: productionList(10_000, "ada")},
	}

	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		b.Fatal(err)
	}
	load := newProductionLoad(b, map[string]string{
		"1": productionList(1000, ""), "10": productionList(10_000, ""), "50": productionList(50_000, ""),
	})

	load.signTokens(b, key)
	servers := startProductionServers(b, load.upstreams, startGRPCUpstream(b), &key.PublicKey)
	compareServers(b, load, servers, works)
}

// compareServers measures a round in each iteration, and prints a table of the medians.
func compareServers(b *testing.B, load *productionLoad, servers []productionServer, works []productionWork) {
	times := map[[2]int][]float64{} // µs, by work and server
	for round := 0; b.Loop(); round++ {
		for w, work := range works {
			for turn := range servers {
				s := (turn + round) % len(servers)
				if only := servers[s].only; only != nil && !slices.Contains(only, work.path) {
					continue
				}
				times[[2]int{w, s}] = append(times[[2]int{w, s}], load.measure(b, servers[s], work))
			}
		}
	}

	header, rule := "| work |", "| --- |"
	for _, s := range servers {
		header, rule = header+" "+s.name+" |", rule+" --- |"
	}
	fmt.Printf(
		"\nCPU time per request in µs, medians of %d rounds. In parentheses: without policies and scripts.\n\n%s\n%s\n",
		b.N, header, rule,
	)

	for w, work := range works {
		fmt.Printf("| %s |", work.name)
		for s, server := range servers {
			format := " %.0f |"
			if work.lessFor(server) {
				format = " (%.0f) |"
			}
			sorted := slices.Sorted(slices.Values(times[[2]int{w, s}]))
			if len(sorted) == 0 {
				fmt.Print(" |")
				continue
			}
			fmt.Printf(format, (sorted[len(sorted)/2]+sorted[(len(sorted)-1)/2])/2)
		}

		fmt.Println()
	}

	fmt.Println()
}

// productionLoad has the clients and the upstreams of BenchmarkProduction.
type productionLoad struct {
	upstreams [2]string
	served    [2]atomic.Int64 // without health checks
	tokens    []string
	responses map[string]string // by the last segment of the path
}

func newProductionLoad(b *testing.B, responses map[string]string) *productionLoad {
	l := &productionLoad{responses: responses}
	for i := range l.upstreams {
		up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/health" {
				return
			}
			l.served[i].Add(1)
			received, _ := io.Copy(io.Discard, r.Body)
			body := responses[r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]]
			if strings.HasSuffix(r.URL.Path, "/paced") {
				sendPaced(w, body)
				return
			}

			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Content-Length", fmt.Sprint(len(body)))
			w.Header().Set("X-Received", fmt.Sprint(received, " ", r.Header.Get("X-User")))
			_, _ = io.WriteString(w, body)
		}))
		b.Cleanup(up.Close)

		l.upstreams[i] = up.Listener.Addr().String()
	}

	return l
}

// sendPaced sends server-sent events 10 ms apart, as a language model does.
func sendPaced(w http.ResponseWriter, events string) {
	pace := time.NewTicker(10 * time.Millisecond)
	defer pace.Stop()

	w.Header().Set("Content-Type", "text/event-stream")
	for event := range strings.SplitAfterSeq(events, "\n\n") {
		<-pace.C
		_, _ = io.WriteString(w, event)
		_ = http.NewResponseController(w).Flush()
	}
}

func (l *productionLoad) signTokens(b *testing.B, key *rsa.PrivateKey) {
	l.tokens = make([]string, 10_000)
	for i := range l.tokens {
		claims := fmt.Appendf(
			nil,
			`{"iss":"https://id.example","aud":"shop","sub":"user-%d","scope":"openid profile orders","iat":%d,"exp":%d}`,
			i,
			time.Now().Unix(),
			time.Now().Add(24*time.Hour).Unix(),
		)
		var err error
		if l.tokens[i], err = jwt.Sign(claims, key, jose.RS256); err != nil {
			b.Fatal(err)
		}
	}
}

// productionClient sends the requests of one work to one server, from many goroutines.
type productionClient struct {
	send  func(n int, body *bytes.Buffer) error // sends the nth request and checks the response; body is for reuse
	close func()
}

// client returns a client that speaks the protocol of a work.
func (l *productionLoad) client(b *testing.B, s productionServer, work productionWork) productionClient {
	if work.grpc {
		return grpcClient(b, s, work)
	}

	transport := &http.Transport{
		MaxIdleConnsPerHost: productionClients, Protocols: new(http.Protocols), TLSClientConfig: s.trust.Clone(),
	}
	transport.Protocols.SetHTTP1(!work.http2)
	transport.Protocols.SetHTTP2(work.http2)

	upload := make([]byte, work.upload)
	return productionClient{
		send:  func(n int, body *bytes.Buffer) error { return l.send(transport, s, work, n, upload, body) },
		close: transport.CloseIdleConnections,
	}
}

// measure returns the CPU time in µs that a server takes for each request of a work.
func (l *productionLoad) measure(b *testing.B, s productionServer, work productionWork) float64 {
	client := l.client(b, s, work)
	defer client.close()

	// The first request opens the connection that all HTTP/2 clients share.
	if err := client.send(0, new(bytes.Buffer)); err != nil {
		b.Fatalf("%s, %s: %v", s.name, work.name, err)
	}

	var sent atomic.Int64
	run := func(d time.Duration, atLeast int64) {
		var clients sync.WaitGroup
		end := time.Now().Add(d)
		for range productionClients {
			clients.Go(func() {
				var body bytes.Buffer
				for !b.Failed() && (time.Now().Before(end) || sent.Load() < atLeast) {
					if err := client.send(int(sent.Add(1)), &body); err != nil {
						b.Errorf("%s, %s: %v", s.name, work.name, err)
					}
				}
			})
		}

		clients.Wait()
		if b.Failed() {
			b.FailNow()
		}
	}

	warmUp := int64(0)
	if s.dgate { // every token has been seen, as after the first minutes in production
		warmUp = int64(work.tokens)
	}
	run(*productionRun/5, warmUp)
	requests, second, cpu := sent.Load(), l.served[1].Load(), processCPU(b, s.pid)
	run(*productionRun, 0)

	requests, second, cpu = sent.Load()-requests, l.served[1].Load()-second, processCPU(b, s.pid)-cpu
	if strings.HasPrefix(work.path, "/balanced/") {
		if second == 0 || second == requests {
			b.Fatalf("%s sent %d of %d requests to the second upstream, want both used", s.name, second, requests)
		}
	}
	return float64(cpu.Microseconds()) / float64(requests)
}

// send sends the nth request of a work, and checks the response.
func (l *productionLoad) send(
	rt http.RoundTripper, s productionServer, work productionWork, n int, upload []byte, body *bytes.Buffer,
) error {
	method, url := http.MethodGet, "http://"+s.plain
	if len(upload) > 0 {
		method = http.MethodPost
	}
	if work.http2 {
		url = "https://" + s.secure
	} else if work.tokens > 0 {
		url = "http://" + s.logged
	}

	var content io.Reader = bytes.NewReader(upload)
	if work.chunked {
		content = io.MultiReader(content) // hides the length from net/http
	}

	req, err := http.NewRequest(method, url+work.path, content)
	if err != nil {
		return err
	}
	req.Header = http.Header{
		"Accept": {"application/json, text/plain, */*"}, "Accept-Encoding": {"gzip, deflate, br"},
		"Accept-Language": {"en-GB,en;q=0.9"},
		"Cookie":          {"theme=dark; consent=all"}, "Origin": {productionOrigin},
		"Referer":    {productionOrigin + "/cart"},
		"User-Agent": {"Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"},
	}

	want, received := l.responses[work.path[strings.LastIndex(work.path, "/")+1:]], fmt.Sprint(len(upload))
	if work.tokens > 0 {
		req.Header.Set("Authorization", "Bearer "+l.tokens[n%work.tokens])
		if s.dgate {
			received += fmt.Sprint(" user-", n%work.tokens)
		}
	}
	if work.own {
		received = ""
	}
	if s.scripts && work.modified != "" {
		want = work.modified
	}

	res, err := rt.RoundTrip(req)
	if err != nil {
		return err
	}
	defer res.Body.Close() //nolint:errcheck // it was read
	body.Reset()
	if _, err := body.ReadFrom(res.Body); err != nil {
		return err
	}

	right := res.StatusCode == http.StatusOK && s.sameBody(n, body.Bytes(), want)
	if !right || res.Header.Get("X-Received") != received ||
		(s.dgate && work.tokens > 0 && res.Header.Get("Access-Control-Allow-Origin") != productionOrigin) {
		return fmt.Errorf("wrong response: %s %v %.100s", res.Status, res.Header, body)
	}
	return nil
}

// processCPU returns the user and system time of a process.
func processCPU(b *testing.B, pid int) time.Duration {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		b.Fatal(err)
	}
	var user, system int64
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if _, err := fmt.Sscan(fields[11]+" "+fields[12], &user, &system); err != nil {
		b.Fatal(err)
	}
	return time.Duration(user+system) * 10 * time.Millisecond // USER_HZ is 100
}

// awaitProxy waits until a server proxies requests.
func awaitProxy(url string) error {
	return harness.Await(func() error {
		a, err := harness.Get(url)
		if err == nil && a.Status != http.StatusOK {
			err = fmt.Errorf("status %d", a.Status)
		}
		return err
	})
}
