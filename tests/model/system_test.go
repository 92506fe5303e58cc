package model

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/openid"
)

const caddyfile = `{
	admin {$ADMIN_ADDR}
	default_bind 127.0.0.1
	grace_period 5s
	log {
		level {$LOG_LEVEL}
	}
	servers {
		trusted_proxies static 127.0.0.1
	}
	dgate {
		storage memory
		limits {
			cpu 10s
		}
	}
}

http://:{$SITE_PORT} {
	log
	dgate
}
`

const tokenSecret = "the key that signs the tokens of both issuers"

// system is a real gateway with its upstream, and the credentials that clients can hold.
type system struct {
	generator generator
	caddy     *harness.Caddy
	upstream  string
	// applications has a URL of the upstream for each of routeNames.
	applications map[string]string

	tokens, sessions []*credential
	stored           map[resourceID]string
	openStreams      atomic.Int64 // those that a key has opened

	mu    sync.Mutex
	pages []page
	tail  strings.Builder
}

// page is a response of the upstream, and the request that it was made for.
type page struct {
	requestID string
	route     string // as namespace/name
	path      string
	header    http.Header
}

func start(t *testing.T, logLevel string) *system { return startWith(t, logLevel, caddyfile) }

func startWith(t *testing.T, logLevel, caddyfile string) *system {
	return startOn(t, logLevel, harness.New(t, caddyfile))
}

func startOn(t *testing.T, logLevel string, caddy *harness.Caddy) *system {
	s := &system{caddy: caddy, applications: map[string]string{}}
	for _, name := range routeNames {
		upstream := httptest.NewServer(http.HandlerFunc(s.serveUpstream))
		t.Cleanup(func() {
			upstream.CloseClientConnections()
			upstream.Close()
		})
		s.applications[name] = upstream.URL
	}

	sink := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(sink.Close)
	idp := openid.New(t)
	s.upstream = s.applications["rest"]
	s.generator = generator{provider: idp.URL, sink: sink.URL, allKinds: stepKinds()}
	s.caddy.Setenv("LOG_LEVEL", logLevel)
	if err := s.caddy.Start(); err != nil {
		t.Fatal(err)
	}

	s.watchTail(t)
	s.storeFixtures(t)
	for _, user := range slices.Sorted(maps.Keys(users)) {
		s.tokens = append(s.tokens, &credential{sign(t, tokenSecret, staff, user, time.Hour*24), user, staff})
		idp.Claims = users[user]
		s.sessions = append(s.sessions, &credential{s.logIn(t), user, provider})
	}

	s.tokens = append(s.tokens,
		&credential{sign(t, tokenSecret, partners, "ada", time.Hour*24), "ada", partners},
		&credential{sign(t, tokenSecret, staff, "ada", -time.Hour), "ada", ""},
		&credential{sign(t, "not "+tokenSecret, staff, "ada", time.Hour*24), "ada", ""})
	name, value, _ := strings.Cut(s.sessions[0].value, "=")
	s.sessions = append(s.sessions, &credential{name + "=AAAA" + value, "ada", ""})
	return s
}

// storeFixtures stores the resources that no test case changes.
func (s *system) storeFixtures(t *testing.T) {
	var operations []string
	put := func(kind, namespace, name string, fields object) {
		fields["name"] = name
		if namespace != "" {
			fields["namespace"] = namespace
		}
		operations = append(operations, toJSON(object{"kind": kind, "put": fields}))
	}

	for _, namespace := range append([]string{"default"}, namespaceNames...) {
		put("namespace", "", namespace, object{})
		put("secret", namespace, "tokens", object{"data": tokenSecret})
		put("secret", namespace, "passwords", object{"data": "ada:$apr1$TozHCltB$rEbypOX4rS/OpX/er3VBd/"})
		put("secret", namespace, "login", object{"data": openid.ClientSecret})
		for name, source := range modules {
			put("module", namespace, name, object{"payload": []byte(source), "edition": 2027})
		}
		for name, plan := range plans {
			put("consumer", namespace, name, object{"plan": plan})
		}
	}

	put("service", "default", "up", object{"urls": []string{s.upstream}})
	for path, use := range map[string]object{
		"/*":    {"oidc": object{"issuer": s.generator.provider, "client_id": openid.ClientID, "secret": "login"}},
		"/keys": {"key-auth": object{"key_query": "apikey"}}, // a parameter is a credential once a step names it
	} {
		put("route", "default", fmt.Sprint("route", len(path)), object{
			"paths": []string{path}, "methods": []string{"GET"}, "service": "up", "use": []object{use},
		})
	}

	s.admin(t, http.MethodPost, "/apply", `{"operations": [`+strings.Join(operations, ",")+`]}`)
}

func sign(t *testing.T, secret, issuer, user string, lifetime time.Duration) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(secret)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(users[user]).Claims(object{
		"iss": issuer, "exp": time.Now().Add(lifetime).Unix(),
	}).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// logIn returns the session cookie of the provider's current user.
func (s *system) logIn(t *testing.T) string {
	jar, _ := cookiejar.New(nil)
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, s.caddy.Site, nil)
	req.Header.Set("Accept", "text/html")
	resp, err := (&http.Client{Jar: jar}).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	cookies := jar.Cookies(req.URL)
	if resp.StatusCode != http.StatusOK || len(cookies) != 1 {
		t.Fatalf("login: status %d, cookies %v", resp.StatusCode, cookies)
	}
	return cookies[0].String()
}

// reporter is what both testing.T and rapid.T offer.
type reporter interface {
	Helper()
	Logf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// admin returns the body of a successful response of the admin API.
func (s *system) admin(t reporter, method, path, body string) string {
	t.Helper()
	req, _ := http.NewRequest(method, s.caddy.Admin+"/dgate/api/v1"+path, strings.NewReader(body))
	req.Header.Set("Content-Type", "application/json")
	resp, err := harness.Client.Do(req)
	if err != nil {
		t.Fatalf("%s %s on the admin API: %v", method, path, err)
	}
	defer resp.Body.Close()

	result, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode >= 300 {
		t.Fatalf("%s %s on the admin API = %s %s, %v, want a status below 300", method, path, resp.Status, result, err)
	}
	return string(result)
}

// store makes the gateway's resources those of c in one change, and returns the response.
func (s *system) store(t reporter, c config) string {
	wanted := c.resources(s.applications)
	operations := s.operations(wanted)
	if operations == nil {
		return ""
	}
	t.Logf("change:\n%s", strings.Join(operations, "\n"))
	response := s.admin(t, http.MethodPost, "/apply", `{"operations": [`+strings.Join(operations, ",")+`]}`)
	s.stored = wanted
	return response
}

// operations returns what turns the stored resources into the wanted ones.
func (s *system) operations(wanted map[resourceID]string) (operations []string) {
	for id, fields := range wanted {
		if s.stored[id] != fields {
			operations = append(operations, `{"kind":"`+id.kind+`","put":`+fields+`}`)
		}
	}

	for id := range s.stored {
		if wanted[id] == "" {
			operations = append(
				operations,
				toJSON(object{"kind": id.kind, "delete": object{"namespace": id.namespace, "name": id.name}}),
			)
		}
	}

	slices.Sort(operations)
	return operations
}

// outcome is what became of a request.
type outcome struct {
	status  int
	header  http.Header
	body    string // empty for a stream
	page    *page  // the page that the client got
	arrived []page // the requests that the upstream got
}

// send sends a request to a subdomain of its host. With keepStream, a stream stays open until the gateway ends it.
func (s *system) send(t reporter, subdomain, id string, r request, keepStream bool) outcome {
	uri, header := r.encode()
	header.Set("X-Request", id)
	if strings.HasSuffix(id, uncachedSuffix) {
		header.Set(skipCaches, "1")
	}

	target, err := url.Parse(s.caddy.Site + uri)
	if err != nil {
		t.Fatalf("%v", err)
	}
	s.mu.Lock()
	known := len(s.pages)
	s.mu.Unlock()

	resp, err := harness.Client.Transport.RoundTrip(&http.Request{
		Method: r.method, URL: target, Host: subdomain + "." + r.host, Header: header,
	})
	if err != nil {
		t.Fatalf("%s: %v", r, err)
	}

	var body []byte
	switch isStream := resp.Header.Get("Content-Type") == "text/event-stream"; {
	case isStream && keepStream:
		s.openStreams.Add(1)
		go func() {
			defer s.openStreams.Add(-1)
			defer resp.Body.Close()
			io.Copy(io.Discard, resp.Body)
		}()

	case isStream:
		resp.Body.Close()
	default:
		body, err = io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil {
			t.Fatalf("%s: %v", r, err)
		}
	}

	body = problemID.ReplaceAll(body, nil)

	s.mu.Lock()
	defer s.mu.Unlock()
	got := outcome{status: resp.StatusCode, header: resp.Header, body: string(body)}
	for _, p := range s.pages[known:] {
		if p.requestID == id { // others are background revalidations
			got.arrived = append(got.arrived, p)
		}
	}

	if number, err := strconv.Atoi(resp.Header.Get("X-Page")); err == nil {
		got.page = new(s.pages[number])
	}
	return got
}

func (s *system) watchTail(t *testing.T) {
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, s.caddy.Admin+"/dgate/tail", nil)
	resp, err := harness.Client.Transport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}

	go func() {
		defer resp.Body.Close()
		for lines := bufio.NewReader(resp.Body); ; {
			line, err := lines.ReadString('\n')
			if err != nil {
				return
			}
			s.mu.Lock()
			s.tail.WriteString(line)
			s.mu.Unlock()
		}
	}()
}

// checkStreamsEnd revokes all keys, and waits for the streams that they have opened.
func (s *system) checkStreamsEnd(t *testing.T) {
	s.store(t, config{namespaces: map[string]*namespace{"a": {keyVersion: -1}, "b": {keyVersion: -1}}})
	if err := harness.Await(func() error {
		if open := s.openStreams.Load(); open > 0 {
			return fmt.Errorf("%d streams of revoked keys are still open", open)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
}

// checkLogs searches the logs and tail for every credential.
func (s *system) checkLogs(t *testing.T) {
	const marker = "/the-last-request"
	var written map[string]string
	if err := harness.Await(func() error {
		s.mu.Lock()
		written = map[string]string{"log": s.caddy.Log(), "tail": s.tail.String()}
		s.mu.Unlock()
		if strings.Contains(written["log"], marker) && strings.Contains(written["tail"], marker) {
			return nil
		}
		_, err := harness.Get(s.caddy.Site + marker) // again and again, because tail drops events under load
		return errors.Join(errors.New("the last request is not in the log and in tail"), err)
	}); err != nil {
		t.Fatal(err)
	}

	secrets := []string{keyPrefix, tokenSecret, openid.ClientSecret, basicCredential.value}
	for _, c := range slices.Concat(s.tokens, s.sessions) {
		secrets = append(secrets, c.value[len(c.value)-24:])
	}
	reported, message := map[string]bool{}, regexp.MustCompile(`"msg":"[^"]*"`)

	for name, text := range written {
		for line := range strings.Lines(text) {
			if !slices.ContainsFunc(secrets, func(secret string) bool { return strings.Contains(line, secret) }) {
				continue
			}
			if kind := name + message.FindString(line); !reported[kind] {
				reported[kind] = true
				t.Errorf("the %s has a credential: %s", name, line)
			}
		}
	}
}

// problemID matches the value that differs between otherwise equal problem responses.
var problemID = regexp.MustCompile(`,"id":"[0-9a-f-]{36}"`)
