package cache

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/ip"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// cacheTest is a cache in front of an upstream, whose body is how often it has been asked.
type cacheTest struct {
	cache   *Cache
	before  func(*http.Request) // stands for earlier steps; may be nil
	earlier string              // the response headers that they set
	asked   atomic.Int32
	got     atomic.Pointer[http.Request] // the last one
	answer  func(w http.ResponseWriter, r *http.Request) error
}

func newCacheTest(t testing.TB, options string) *cacheTest {
	t.Helper()
	return newCacheTestIn(t, &policy.Env{Site: true, Values: new(sync.Map)}, options)
}

func newCacheTestIn(t testing.TB, env *policy.Env, options string) *cacheTest {
	t.Helper()
	ct := &cacheTest{cache: &Cache{env: env}}
	if err := json.Unmarshal([]byte("{"+options+"}"), ct.cache); err != nil {
		t.Fatal(err)
	}
	if err := ct.cache.Provision(caddy.Context{}); err != nil {
		t.Fatal(err)
	}
	return ct
}

// responds makes the upstream respond with a status and headers. It finds what the client has to be current if
// that names the same ETag.
func (ct *cacheTest) responds(status int, headers string) {
	ct.answer = func(w http.ResponseWriter, r *http.Request) error {
		h := headersOf(headers)
		maps.Copy(w.Header(), h)
		if tag := h.Get("ETag"); tag != "" && r.Header.Get("If-None-Match") == tag {
			w.WriteHeader(http.StatusNotModified)
			return nil
		}
		w.WriteHeader(status)
		_, err := fmt.Fprint(w, ct.asked.Load())
		return err
	}
}

// headersOf reads headers that are written with a semicolon between them.
func headersOf(text string) http.Header {
	h := http.Header{}
	for line := range strings.SplitSeq(text, "; ") {
		if name, value, ok := strings.Cut(line, ": "); ok {
			h.Add(name, value)
		}
	}
	return h
}

func (ct *cacheTest) ServeHTTP(w http.ResponseWriter, r *http.Request) error {
	ct.asked.Add(1)
	ct.got.Store(r.Clone(r.Context()))
	return ct.answer(w, r)
}

// request sends one, such as "GET /a", and returns what the client gets.
func (ct *cacheTest) request(what, headers string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	ct.send(context.Background(), w, what, headers)
	return w
}

func (ct *cacheTest) send(ctx context.Context, w http.ResponseWriter, what, headers string) {
	method, target, _ := strings.Cut(what, " ")
	r := httptest.NewRequestWithContext(ctx, method, "http://shop.test"+target, nil)
	r.Header = headersOf(headers)
	r = caddyhttp.PrepareRequest(r, caddy.NewReplacer(), w, nil)
	caddyhttp.SetVar(r.Context(), caddyhttp.ClientIPVarKey, "192.0.2.1")
	maps.Copy(w.Header(), headersOf(ct.earlier))
	if ct.before != nil {
		ct.before(r)
	}
	if err := ct.cache.ServeHTTP(w, r, ct); err != nil {
		w.WriteHeader(request.StatusOf(err))
	}
}

// TestCacheRules sends a request twice. The rules are those of RFC 9111, and the cases those that caches have
// been found to differ in.
func TestCacheRules(t *testing.T) {
	const hit, miss, validated = "hit", "miss", "validated"
	tests := []struct {
		name, options, answer string
		status                int // 0: 200
		sent, then            string
		after                 time.Duration
		want                  string
	}{
		{name: "says nothing", want: miss},
		{name: "max-age", answer: "Cache-Control: max-age=60", after: 59 * time.Second, want: hit},
		{name: "max-age is over", answer: "Cache-Control: max-age=60", after: time.Minute, want: miss},
		{name: "max-age is 0", answer: "Cache-Control: max-age=0", want: miss},
		{name: "max-age is no number", answer: "Cache-Control: max-age=1h", want: miss},
		{name: "max-age is negative", answer: "Cache-Control: max-age=-60", want: miss},
		{name: "max-age is quoted", answer: `Cache-Control: max-age="60"`, want: hit},
		{
			name:   "max-age has more digits than a number",
			answer: "Cache-Control: max-age=99999999999999999999",
			want:   hit,
		},
		{
			name:   "max-age twice: the first counts",
			answer: "Cache-Control: max-age=1, max-age=60",
			after:  time.Second,
			want:   miss,
		},
		{name: "max-age in capitals", answer: "Cache-Control: MAX-AGE=60", want: hit},
		{
			name:   "a quoted text is no directive",
			answer: `Cache-Control: x="\", no-store, max-age=0", max-age=60`,
			want:   hit,
		},
		{name: "directives on two lines", answer: "Cache-Control: max-age=60; Cache-Control: no-store", want: miss},
		{name: "s-maxage is longer", answer: "Cache-Control: max-age=0, s-maxage=60", want: hit},
		{name: "s-maxage is shorter", answer: "Cache-Control: s-maxage=1, max-age=60", after: time.Second, want: miss},
		{name: "Expires", answer: "Expires: Sat, 01 Jan 2000 00:01:00 GMT", after: 59 * time.Second, want: hit},
		{name: "Expires is over", answer: "Expires: Sat, 01 Jan 2000 00:01:00 GMT", after: time.Minute, want: miss},
		{
			name:   "Expires counts from Date",
			answer: "Date: Fri, 31 Dec 1999 23:59:30 GMT; Expires: Sat, 01 Jan 2000 00:00:30 GMT",
			after:  30 * time.Second,
			want:   miss,
		},
		{name: "Expires is no date", answer: "Expires: 0", want: miss},
		{name: "Expires is written badly", answer: "Expires: Sat,  01 Jan 2000 0:01:00 GMT", want: miss},
		{
			name:   "Expires twice",
			answer: "Expires: Sat, 01 Jan 2000 00:01:00 GMT; Expires: Sat, 01 Jan 2000 00:01:00 GMT",
			want:   miss,
		},
		{
			name:   "Expires in another form",
			answer: "Expires: Saturday, 01-Jan-00 00:01:00 gmt",
			after:  59 * time.Second,
			want:   hit,
		},
		{name: "max-age goes before Expires", answer: "Expires: 0; Cache-Control: max-age=60", want: hit},
		{name: "Age", answer: "Age: 30; Cache-Control: max-age=60", after: 29 * time.Second, want: hit},
		{name: "Age makes it old", answer: "Age: 30; Cache-Control: max-age=60", after: 30 * time.Second, want: miss},
		{name: "Age is no number", answer: "Age: -30; Cache-Control: max-age=60", after: 59 * time.Second, want: hit},
		{
			name:   "Date makes it old",
			answer: "Date: Fri, 31 Dec 1999 23:59:00 GMT; Cache-Control: max-age=60",
			want:   miss,
		},
		{name: "no-store", answer: "Cache-Control: no-store, max-age=60", want: miss},
		{name: "no-store for others", answer: "Cache-Control: no-store, must-understand, max-age=60", want: hit},
		{name: "private", answer: "Cache-Control: private, max-age=60", want: miss},
		{name: "private headers", answer: `Cache-Control: private="X-User", max-age=60`, want: miss},
		{name: "no-cache", answer: "Cache-Control: no-cache, max-age=60", want: miss},
		{name: "no-cache, ETag", answer: `Cache-Control: no-cache; ETag: "a"`, want: validated},
		{name: "ETag", answer: `Cache-Control: max-age=60; ETag: "a"`, after: time.Minute, want: validated},
		{
			name:   "Last-Modified",
			answer: "Cache-Control: max-age=60; Last-Modified: Fri, 31 Dec 1999 00:00:00 GMT",
			after:  time.Minute,
			want:   validated,
		},
		{name: "a cookie is set", answer: "Cache-Control: public, max-age=60; Set-Cookie: a=1", want: miss},
		{name: "bit by bit", answer: "Cache-Control: max-age=60; Incremental: ?1", want: miss},
		{name: "event stream", answer: "Cache-Control: max-age=60; Content-Type: text/event-stream", want: miss},
		{name: "404", status: 404, answer: "Cache-Control: max-age=60", want: hit},
		{name: "a part", status: 206, answer: "Cache-Control: max-age=60", want: miss},
		{name: "Authorization", answer: "Cache-Control: max-age=60", sent: "Authorization: a", want: miss},
		{
			name:   "Authorization, then not",
			answer: "Cache-Control: max-age=60",
			sent:   "Authorization: a",
			then:   "X: y",
			want:   miss,
		},
		{
			name:   "not Authorization, then it",
			answer: "Cache-Control: max-age=60",
			sent:   "X: y",
			then:   "Authorization: a",
			want:   miss,
		},
		{
			name:   "Authorization, public",
			answer: "Cache-Control: public, max-age=60",
			sent:   "Authorization: a",
			then:   "Authorization: b",
			want:   hit,
		},
		{
			name:   "Authorization, s-maxage",
			answer: "Cache-Control: s-maxage=60",
			sent:   "Authorization: a",
			then:   "X: y",
			want:   hit,
		},
		{
			name:   "Authorization, must-revalidate",
			answer: "Cache-Control: max-age=60, must-revalidate",
			sent:   "Authorization: a",
			want:   hit,
		},
		{name: "Cookie", answer: "Cache-Control: max-age=60", sent: "Cookie: a=1", want: hit},
		{
			name:   "another Cookie",
			answer: "Cache-Control: max-age=60",
			sent:   "Cookie: a=1",
			then:   "Cookie: a=2",
			want:   miss,
		},
		{
			name:   "Vary, the same",
			answer: "Cache-Control: max-age=60; Vary: accept-language, Accept",
			sent:   "Accept-Language: de, en",
			then:   "Accept-Language: de,en",
			want:   hit,
		},
		{
			name:   "Vary, another",
			answer: "Cache-Control: max-age=60; Vary: Accept; Vary: Accept-Language",
			sent:   "Accept-Language: de",
			then:   "Accept-Language: en",
			want:   miss,
		},
		{
			name:   "Vary, none",
			answer: "Cache-Control: max-age=60; Vary: Accept",
			sent:   "Accept: a",
			then:   "X: y",
			want:   miss,
		},
		{
			name:   "compressed, without Vary",
			answer: "Cache-Control: max-age=60; Content-Encoding: gzip",
			sent:   "Accept-Encoding: gzip",
			then:   "X: y",
			want:   miss,
		},
		{
			name:   "compressed for both",
			answer: "Cache-Control: max-age=60; Content-Encoding: gzip",
			sent:   "Accept-Encoding: gzip",
			then:   "Accept-Encoding: gzip",
			want:   hit,
		},
		{name: "Vary on all", answer: "Cache-Control: max-age=60; Vary: *", want: miss},
		{
			name:   "clients cannot go around it",
			answer: "Cache-Control: max-age=60",
			then:   "Cache-Control: no-cache; Pragma: no-cache",
			want:   hit,
		},
		{
			name:   "416",
			status: 416,
			answer: "Cache-Control: max-age=60",
			sent:   "Range: bytes=5-",
			then:   "X: y",
			want:   miss,
		},
		{
			name:   "400 for a range",
			status: 400,
			answer: "Cache-Control: max-age=60",
			sent:   "Range: x",
			then:   "X: y",
			want:   miss,
		},
		{name: "401", status: 401, answer: "Cache-Control: public, max-age=60", then: "Authorization: a", want: miss},
		{name: "406", status: 406, answer: "Cache-Control: max-age=60", want: miss},
		{name: "429", status: 429, answer: "Cache-Control: max-age=60", want: miss},
		{name: "431", status: 431, answer: "Cache-Control: max-age=60", want: miss},
		{name: "If-Match", answer: "Cache-Control: max-age=60", then: `If-Match: "a"`, want: miss},
		{
			name:   "If-Unmodified-Since",
			answer: "Cache-Control: max-age=60",
			sent:   "If-Unmodified-Since: Sat, 01 Jan 2000 00:00:00 GMT",
			then:   "X: y",
			want:   miss,
		},
		{name: "range after the end", answer: "Cache-Control: max-age=60", then: "Range: bytes=1-", want: miss},
		{name: "empty suffix range", answer: "Cache-Control: max-age=60", then: "Range: bytes=-0", want: miss},
		{name: "two ranges", answer: "Cache-Control: max-age=60", then: "Range: bytes=0-0,0-0", want: miss},
		{name: "range in another unit", answer: "Cache-Control: max-age=60", then: "Range: items=0-0", want: miss},
		{
			name:   "CDN",
			answer: "CDN-Cache-Control: x=(1 2), max-age=60; Cache-Control: no-store",
			after:  59 * time.Second,
			want:   hit,
		},
		{
			name:   "CDN is shorter",
			answer: "CDN-Cache-Control: max-age=1; Cache-Control: s-maxage=60",
			after:  time.Second,
			want:   miss,
		},
		{
			name:   "CDN private, on two lines",
			answer: "CDN-Cache-Control: max-age=60; CDN-Cache-Control: private",
			want:   miss,
		},
		{name: "CDN false directive", answer: "CDN-Cache-Control: no-store=?0, max-age=60", want: hit},
		{
			name:   "CDN hides Expires",
			answer: "CDN-Cache-Control: public; Expires: Sat, 01 Jan 2000 00:01:00 GMT",
			want:   miss,
		},
		{name: "CDN invalid", answer: "CDN-Cache-Control: no-store, &; Cache-Control: max-age=60", want: hit},
		{name: "CDN empty", answer: "CDN-Cache-Control: ; Cache-Control: max-age=60", want: hit},
		{name: "CDN wrong type", answer: `CDN-Cache-Control: max-age="60"`, want: miss},
		{
			name:   "CDN, Authorization",
			answer: "CDN-Cache-Control: max-age=60; Cache-Control: public",
			sent:   "Authorization: a",
			want:   miss,
		},
		{
			name:    "CDN without a lifetime, ttl, private",
			options: `"ttl":"1m"`,
			answer:  "CDN-Cache-Control: x; Cache-Control: private",
			want:    miss,
		},
		{name: "ttl", options: `"ttl":"1m"`, after: 59 * time.Second, want: hit},
		{name: "ttl is over", options: `"ttl":"1m"`, after: time.Minute, want: miss},
		{name: "ttl, the answer says 0", options: `"ttl":"1m"`, answer: "Cache-Control: max-age=0", want: miss},
		{name: "ttl, no-cache", options: `"ttl":"1m"`, answer: "Cache-Control: no-cache", want: miss},
		{name: "ttl, 404", options: `"ttl":"1m"`, status: 404, want: miss},
		{name: "ttl, a cookie", options: `"ttl":"1m"`, sent: "Cookie: a=1", want: miss},
		{name: "ttl, then a cookie", options: `"ttl":"1m"`, sent: "X: y", then: "Cookie: a=1", want: miss},
		{name: "ttl, Authorization", options: `"ttl":"1m"`, sent: "X: y", then: "Authorization: a", want: miss},
	}

	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ct := newCacheTest(t, tt.options)
				ct.responds(max(tt.status, 200), tt.answer)
				if tt.then == "" {
					tt.then = tt.sent
				}

				first := ct.request("GET /a?b", tt.sent)
				time.Sleep(tt.after)
				second := ct.request("GET /a?b", tt.then)
				got := map[bool]string{true: hit, false: miss}[ct.asked.Load() == 1]
				if isConditional(ct.got.Load().Header) {
					got = validated
				}
				if got != tt.want {
					t.Errorf("it was a %s: %v", got, second.Header())
				}
				if same := first.Body.String() == second.Body.String(); same != (got != miss) && got != validated {
					t.Errorf("got %q, then %q", first.Body, second.Body)
				}
			})
		})
	}
}

// What clients get of a response that is stored.
func TestCacheServesStoredResponse(t *testing.T) {
	tests := []struct{ what, headers, want string }{
		{"GET /", "", `200 "1" Age=10 Cache-Status=dgate; hit; ttl=50 Vary=Accept`},
		{"HEAD /", "", `200 "" Age=10 Content-Length=1`},
		{"GET /", `If-None-Match: "b", W/"a"`, `304 "" Etag="a" Age=10`},
		{"GET /", `If-None-Match: "b"`, `200 "1"`},
		{"GET /", "If-Modified-Since: Fri, 31 Dec 1999 00:00:00 GMT", `304 ""`},
		{"GET /", "If-Modified-Since: Thu, 30 Dec 1999 00:00:00 GMT", `200 "1"`},
		{"GET /", "Range: bytes=0-0", `206 "1" Content-Range=bytes 0-0/1`},
		{"GET /", "Range: bytes=0-", `206 "1" Content-Range=bytes 0-0/1`},
		{"GET /", "Range: bytes=-5", `206 "1" Content-Range=bytes 0-0/1`},
	}

	for _, tt := range tests {
		t.Run(tt.what+" "+tt.headers, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ct := newCacheTest(t, "")
				ct.responds(
					200,
					`Cache-Control: max-age=60; ETag: "a"; Last-Modified: Fri, 31 Dec 1999 00:00:00 GMT; Vary: Accept`,
				)

				if got := ct.request("GET /", "").Header().Get("Cache-Status"); got != "dgate; fwd=uri-miss; stored" {
					t.Errorf("Cache-Status of the first GET = %q, want dgate; fwd=uri-miss; stored", got)
				}
				time.Sleep(10 * time.Second)
				w := ct.request(tt.what, tt.headers)
				got := fmt.Sprintf("%d %q", w.Code, w.Body)

				for _, name := range []string{
					"Etag", "Age", "Cache-Status", "Content-Length", "Content-Range", "Vary",
				} {
					if strings.Contains(tt.want, " "+name+"=") {
						got += " " + name + "=" + w.Header().Get(name)
					}
				}
				if got != tt.want {
					t.Errorf("got  %s\nwant %s", got, tt.want)
				}
				if ct.asked.Load() != 1 {
					t.Errorf("the upstream got %d requests, want only the first", ct.asked.Load())
				}
			})
		})
	}
}

// What comes after the time of a response.
func TestCacheRenews(t *testing.T) {
	down := func(w http.ResponseWriter, _ *http.Request) error { return caddyhttp.Error(502, errors.New("down")) }
	tests := map[string]struct {
		options, answer string
		after           time.Duration
		then            func(ct *cacheTest)
		want            string // status, body and how often the upstream was asked; for two requests
	}{
		"current": {answer: `Cache-Control: max-age=60; ETag: "a"`, want: `200 "1" 2, 200 "1" 2`},
		"changed": {
			answer: `Cache-Control: max-age=60; ETag: "a"`,
			then:   func(ct *cacheTest) { ct.responds(200, `Cache-Control: max-age=60; ETag: "b"`) },
			want:   `200 "2" 2, 200 "2" 2`,
		},
		"must not be kept any longer": {
			answer: `Cache-Control: max-age=60; ETag: "a"`,
			then:   func(ct *cacheTest) { ct.responds(200, `Cache-Control: no-store; ETag: "a"`) },
			want:   `200 "1" 2, 200 "3" 3`,
		},
		"renewed afterwards": {
			answer: "Cache-Control: max-age=60, stale-while-revalidate=60", want: `200 "1" 2, 200 "2" 2`,
		},
		"too late for that": {
			answer: "Cache-Control: max-age=60, stale-while-revalidate=60",
			after:  time.Minute,
			want:   `200 "2" 2, 200 "2" 2`,
		},
		"renewed, option": {
			options: `"stale":"1m"`, answer: "Cache-Control: max-age=60", want: `200 "1" 2, 200 "2" 2`,
		},
		"option, must-revalidate": {
			options: `"stale":"1m"`, answer: "Cache-Control: max-age=60, must-revalidate", want: `200 "2" 2, 200 "2" 2`,
		},
		"option, s-maxage": {
			options: `"stale":"1m"`, answer: "Cache-Control: s-maxage=60", want: `200 "2" 2, 200 "2" 2`,
		},
		"down": {
			answer: "Cache-Control: max-age=60",
			then:   func(ct *cacheTest) { ct.answer = down },
			want:   `502 "" 2, 502 "" 3`,
		},
		"down, stale-if-error": {
			answer: "Cache-Control: max-age=60, stale-if-error=60",
			then:   func(ct *cacheTest) { ct.answer = down },
			want:   `200 "1" 2, 200 "1" 3`,
		},
		"503, stale-if-error": {
			answer: "Cache-Control: max-age=60, stale-if-error=60",
			then:   func(ct *cacheTest) { ct.responds(503, "") },
			want:   `200 "1" 2, 200 "1" 3`,
		},
		"404, stale-if-error": {
			answer: "Cache-Control: max-age=60, stale-if-error=60",
			then:   func(ct *cacheTest) { ct.responds(404, "") },
			want:   `404 "2" 2, 404 "3" 3`,
		},
		"down, option": {
			options: `"stale":"1m"`,
			answer:  "Cache-Control: max-age=60",
			then:    func(ct *cacheTest) { ct.answer = down },
			want:    `200 "1" 2, 200 "1" 3`,
		},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ct := newCacheTest(t, tt.options)
				ct.responds(200, tt.answer)
				ct.request("GET /", "")
				time.Sleep(time.Minute + tt.after)
				if tt.then != nil {
					tt.then(ct)
				}

				var got []string
				for range 2 {
					w := ct.request("GET /", "")
					synctest.Wait()
					got = append(got, fmt.Sprintf("%d %q %d", w.Code, w.Body, ct.asked.Load()))
				}

				if got := strings.Join(got, ", "); got != tt.want {
					t.Errorf("got  %s\nwant %s", got, tt.want)
				}
			})
		})
	}
}

// slowClient takes nothing until it is let.
type slowClient struct {
	*httptest.ResponseRecorder
	let chan struct{}
}

func (s slowClient) Write(p []byte) (int, error) {
	<-s.let
	return s.ResponseRecorder.Write(p)
}

// Requests for the same response wait for the first of them, whatever its client does.
func TestCacheAsksOnce(t *testing.T) {
	for _, first := range []string{"waits", "reads slowly", "leaves"} {
		t.Run("the first client "+first, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ct := newCacheTest(t, "")
				ready := make(chan struct{})
				ct.answer = func(w http.ResponseWriter, r *http.Request) error {
					select {
					case <-ready:
					case <-r.Context().Done():
						return r.Context().Err()
					}
					w.Header().Set("Cache-Control", "max-age=60")
					_, err := io.WriteString(w, "hello")
					return err
				}

				ctx, leave := context.WithCancel(t.Context())
				let := make(chan struct{})
				go ct.send(ctx, slowClient{httptest.NewRecorder(), let}, "GET /", "")
				synctest.Wait()
				var others sync.WaitGroup

				for range 1000 {
					others.Go(func() {
						if w := ct.request("GET /", ""); w.Body.String() != "hello" {
							t.Errorf("got %d %q", w.Code, w.Body)
						}
					})
				}

				synctest.Wait()
				if first == "leaves" {
					leave()
				}
				if first != "reads slowly" {
					close(let)
				}

				close(ready)
				others.Wait()
				if n := ct.asked.Load(); n != 1 {
					t.Errorf("the upstream was asked %d times", n)
				}
				if first == "reads slowly" {
					close(let)
				}

				leave()
			})
		})
	}
}

// Nobody waits for the body of a response that is for one client, nor a second time for such a response. Each
// part of a body comes at once.
func TestCacheHoldsNothingBack(t *testing.T) {
	for _, header := range []string{"Cache-Control: no-store", "Cache-Control: max-age=60"} {
		synctest.Test(t, func(t *testing.T) {
			ct := newCacheTest(t, "")
			finish := make(chan struct{})
			ct.answer = func(w http.ResponseWriter, _ *http.Request) error {
				w.Header()["Cache-Control"] = headersOf(header)["Cache-Control"]
				io.WriteString(w, "part") //nolint:errcheck // of a recorder
				http.NewResponseController(w).Flush()
				<-finish
				return nil
			}

			clients := make([]*httptest.ResponseRecorder, 3)
			for i := range clients {
				clients[i] = httptest.NewRecorder()
				go ct.send(t.Context(), clients[i], "GET /", "")
			}

			synctest.Wait()
			want := 3
			if strings.Contains(header, "max-age") {
				want = 1
			}

			got := 0
			for _, w := range clients {
				if w.Flushed && w.Body.String() == "part" {
					got++
				}
			}
			if got != want {
				t.Errorf("%s: %d clients have the first part", header, got)
			}

			close(finish)
			synctest.Wait()
		})
	}
}

// A successful change removes what is stored, and also what is in flight.
func TestCacheInvalidation(t *testing.T) {
	ct := newCacheTest(t, `"purge":"192.0.2.0/24"`)
	answer := func(status int) {
		ct.responds(status, "Cache-Control: max-age=60; Cache-Tag: a, b; Surrogate-Key: c d")
	}

	tests := []struct {
		what, headers string
		status        int
		want          string
	}{
		{"POST /a", "", 500, "1"},
		{"GET /a", "", 200, "1"},
		{"POST /b", "", 200, "1"},
		{"OPTIONS /a", "", 200, "1"},
		{"POST /a", "", 201, ""},
		{"PURGE /b", "", 200, "1"},
		{"PURGE /a", "", 200, ""},
		{"PURGE /*", "", 200, ""},
		{"PURGE /", "Cache-Tag: x, b", 200, ""},
		{"PURGE /", "Surrogate-Key: d", 200, ""},
		{"PURGE /", "Cache-Tag: x", 200, "1"},
	}

	for _, tt := range tests {
		ct.cache.store.urls.InvalidateAll()
		ct.asked.Store(0)
		answer(200)
		ct.request("GET /a", "")
		answer(tt.status)
		ct.request(tt.what, tt.headers)
		answer(200)
		if got := ct.request("GET /a", "").Body.String(); (got == "1") != (tt.want == "1") {
			t.Errorf("%s %s: got %q", tt.what, tt.headers, got)
		}
	}

	ct.answer = func(w http.ResponseWriter, r *http.Request) error {
		if r.Method == http.MethodGet {
			ct.request("PUT /c", "")
		}
		w.Header().Set("Cache-Control", "max-age=60")
		w.WriteHeader(http.StatusOK)
		return nil
	}

	ct.request("GET /c", "")
	if len(ct.cache.store.index.find(target{scheme: "http", host: "shop.test", path: "/c"})) > 0 {
		t.Error("an answer from before a change was kept")
	}
	ct.cache.purgeRanges = ct.cache.purgeRanges[:0]
	if w := ct.request("PURGE /a", ""); w.Code != http.StatusForbidden {
		t.Errorf("a stranger got %d", w.Code)
	}
}

// Memory is bounded, and large responses pass whole.
func TestCacheSize(t *testing.T) {
	ct := newCacheTest(t, `"size":100000,"max_body":10000`)
	body := strings.Repeat("x", 9000)
	ct.answer = func(w http.ResponseWriter, r *http.Request) error {
		w.Header().Set("Cache-Control", "max-age=60")
		for range 1 + len(r.URL.RawQuery) {
			if _, err := io.WriteString(w, body); err != nil {
				return err
			}
		}
		return nil
	}

	for i := range 100 {
		ct.request(fmt.Sprint("GET /", i), "")
	}
	urls := ct.cache.store.urls
	urls.CleanUp()
	if n, size := urls.EstimatedSize(), urls.WeightedSize(); n == 0 || size > 100000 {
		t.Errorf("%d answers take %d bytes", n, size)
	}
	if n := len(ct.cache.store.index.values); n != urls.EstimatedSize() {
		t.Errorf("the index has %d URLs, the cache %d", n, urls.EstimatedSize())
	}

	for range 2 {
		if w := ct.request("GET /large?more", ""); w.Body.String() != strings.Repeat(body, 5) {
			t.Errorf("got %d bytes", w.Body.Len())
		}
	}

	if n := ct.asked.Load(); n != 102 {
		t.Errorf("the upstream was asked %d times", n)
	}
}

// A request that goes through the same cache twice does not wait for itself.
func TestCacheUsedTwiceDoesNotWaitForItself(t *testing.T) {
	ct := newCacheTest(t, "")
	ct.responds(200, "Cache-Control: max-age=60")
	last := ct.answer
	ct.answer = func(w http.ResponseWriter, r *http.Request) error {
		return ct.cache.ServeHTTP(w, r, caddyhttp.HandlerFunc(last))
	}
	if w := ct.request("GET /", ""); w.Body.String() != "1" {
		t.Errorf("got %q", w.Body)
	}
}

// What breaks off is not stored.
func TestCacheBrokenAnswer(t *testing.T) {
	ct := newCacheTest(t, "")
	ct.answer = func(w http.ResponseWriter, _ *http.Request) error {
		w.Header().Set("Cache-Control", "max-age=60")
		io.WriteString(w, "half") //nolint:errcheck // of a recorder
		panic(http.ErrAbortHandler)
	}

	for range 2 {
		func() {
			defer func() {
				if recover() != http.ErrAbortHandler { //nolint:errorlint // as net/http compares it
					t.Error("the client does not see that it broke off")
				}
			}()
			ct.request("GET /", "")
		}()
	}

	if n := ct.asked.Load(); n != 2 {
		t.Errorf("the upstream was asked %d times", n)
	}
}

func BenchmarkCacheHit(b *testing.B) {
	ct := newCacheTest(b, "")
	ct.responds(200, `Cache-Control: max-age=3600; Content-Type: text/plain; ETag: "a"; Vary: Accept-Encoding`)
	ct.request("GET /a?b", "")
	w := request.DiscardWriter()
	r := caddyhttp.PrepareRequest(
		httptest.NewRequestWithContext(b.Context(), "GET", "http://shop.test/a?b", nil), caddy.NewReplacer(), w, nil,
	)

	b.ReportAllocs()
	for b.Loop() {
		clear(w.Header())
		if err := ct.cache.ServeHTTP(w, r, ct); err != nil {
			b.Fatal(err)
		}
	}

	if n := ct.asked.Load(); n != 1 {
		b.Errorf("the upstream was asked %d times", n)
	}
}

// On a site, a cache can come before guards that it does not know about.
func TestCacheKeepsNothingFromBehindGuards(t *testing.T) {
	ct := newCacheTest(t, "")
	ct.responds(200, "Cache-Control: max-age=60")
	upstream := ct.answer
	guard := &ip.IP{Allow: policy.StringList{"192.0.2.1"}}
	if err := guard.Provision(caddy.Context{}); err != nil {
		t.Fatal(err)
	}

	ct.answer = func(w http.ResponseWriter, r *http.Request) error {
		return guard.ServeHTTP(w, r, caddyhttp.HandlerFunc(upstream))
	}
	for range 2 {
		if got := ct.request("GET /", "").Header().Get("Cache-Status"); got != "dgate; fwd=uri-miss" {
			t.Errorf("got %q", got)
		}
	}
}
