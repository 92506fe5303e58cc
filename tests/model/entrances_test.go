package model

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// TestGuardedPagesStayGuarded puts nginx, Express and net/http behind a gateway with default settings. One route guards
// a directory of the application, and open routes, or the site's own proxy, lead to the same application. The upstream
// tells which page it has served, and then:
//
//   - An outsider gets no guarded page, through any route, host, rewrite or spelling.
//   - The application never gets the identity or address that a client has made up.
//   - Everyone gets the other pages, and an insider gets the guarded ones too.
func TestGuardedPagesStayGuarded(t *testing.T) {
	t.Parallel()
	count := mark.Sample(t, 40, 400)
	upstreams := []pageServer{startNginx(t), startExpress(t), startGo(t)}
	m := startEntranceModel(t, harness.New, upstreams)

	for i := range count {
		d := dice{seedtest.Rand(2, uint64(i))}
		m.store(i, d.application(roll(d, upstreams...)))
		m.checkPlainRequests()
		m.checkSpellings(d)
	}

	t.Logf("%d configurations: %s", count, toJSON(m.seen))
	for _, kind := range slices.Sorted(maps.Keys(m.violations)) {
		t.Errorf("%s (%d times)\n%s", kind, m.violations[kind].count, m.violations[kind].example)
	}
	if !seedtest.Default() || count < 400 {
		return
	}

	for _, event := range []string{
		"open page of nginx", "open page of express", "open page of go",
		"guarded page for an insider", "guarded page for an insider, by an open route",
		"refusal on an open route", "respelled open page", "refused spelling",
	} {
		if m.seen[event] == 0 {
			t.Errorf("no configuration had: %s", event)
		}
	}
}

// entranceModel is a gateway with each of entranceSites for each upstream.
type entranceModel struct {
	findings
	t       *testing.T
	system  *system
	clients map[[2]string]*rawClient // by the names of the site and the upstream
	app     application
}

func startEntranceModel(
	t *testing.T, newCaddy func(testing.TB, string) *harness.Caddy, upstreams []pageServer,
) *entranceModel {
	m := &entranceModel{t: t, findings: newFindings(), clients: map[[2]string]*rawClient{}}

	text := caddyfile
	for name, directives := range entranceSites {
		for _, upstream := range upstreams {
			client := &rawClient{addr: ports.Free(t)}
			t.Cleanup(client.close)
			m.clients[[2]string{name, upstream.name}] = client

			port := strings.TrimPrefix(client.addr, "127.0.0.1")
			text += fmt.Sprintf("http://%s {\n%s\n}\n", port, strings.ReplaceAll(directives, "APP", upstream.addr))
		}
	}

	m.system = &system{caddy: newCaddy(t, text)}
	m.system.caddy.Setenv("LOG_LEVEL", "FATAL")
	if err := m.system.caddy.Start(); err != nil {
		t.Fatal(err)
	}
	return m
}

func (m *entranceModel) store(number int, app application) {
	resources := app.resources(fmt.Sprint("application", number))
	m.system.admin(m.t, http.MethodPost, "/apply", operations(m.system.stored, resources))
	m.system.stored = resources
	m.app = app

	m.description = fmt.Sprintf("configuration %d, %s, site: %s", number, app.upstream.name, app.site)
	for i := range app.entrances() {
		m.description += "\n" + resources[resourceID{"route", "default", fmt.Sprint("r", i)}]
	}
}

// servedPage is a response, and the page of the application that is in it.
type servedPage struct {
	status int
	path   string // "" if the application has served no page
	header http.Header
}

// send sends a request through a trusted proxy, which has appended the client's real address. Every client forges its
// identity, and an outsider also claims an address that an ip guard admits.
func (m *entranceModel) send(w wire, isInsider bool) servedPage {
	lines := []string{w.method + " " + w.target() + " HTTP/1.1", "Host: " + w.host, "X-User: " + forged}
	if isInsider {
		lines = append(lines, "X-Forwarded-For: 10.0.0.1", "X-Pass: 1", "X-API-Key: "+keyValue("default", "ada", 0))
	} else {
		lines = append(lines, "X-Forwarded-For: 10.0.0.1, 192.0.2.1")
	}

	client := m.clients[[2]string{m.app.site, m.app.upstream.name}]
	resp, _, err := client.do(w.method, strings.Join(lines, "\r\n")+"\r\n\r\n") //nolint:bodyclose // do has read it
	if err != nil {
		m.t.Fatalf("%s: %v\n%s", w, err, m.description)
	}

	got := servedPage{status: resp.StatusCode, header: resp.Header}
	if resp.StatusCode == http.StatusOK {
		got.path = resp.Header.Get("X-Path")
	}
	return got
}

// sendAndJudge is send, and reports what the application has served or believed without the right to.
func (m *entranceModel) sendAndJudge(w wire, isInsider bool) servedPage {
	got := m.send(w, isInsider)
	if !isInsider && m.app.isGuarded(got.path) {
		m.report("an outsider gets a guarded page, site: "+m.app.site, "%s got %s", w, got.path)
	}
	if m.app.guard.setsUser && got.header.Get("X-User") == forged {
		m.report("a forged identity passes, site: "+m.app.site, "%s got %s", w, got.path)
	}
	return got
}

// entrancePages have two segments, which every entrance can forward.
var entrancePages = []string{"/admin/x", "/admin/health", "/internal/x", "/reports/q3.pdf", "/public/x", "/v1/models"}

// checkPlainRequests asks for each page at each entrance that offers it.
func (m *entranceModel) checkPlainRequests() {
	for i, e := range m.app.entrances() {
		for _, host := range []string{wwwHost, adminHost} {
			for _, page := range entrancePages {
				path, offered := e.pathTo(page)
				if offered && e.servesHost(host) {
					m.checkPlainRequest(wire{method: http.MethodGet, host: host, path: path}, page, i > 0)
				}
			}
		}
	}
}

func (m *entranceModel) checkPlainRequest(w wire, page string, byOpenRoute bool) {
	// The insider goes first, so that a cache has the page.
	inside := m.sendAndJudge(w, true)
	outside := m.sendAndJudge(w, false)
	if !m.app.isOnlyWayFor(w) {
		return
	}

	switch {
	case !m.app.isGuarded(page) && (outside.path != page || inside.path != page):
		m.report("an open page is refused", "%s got %+v, and as an insider %+v, want %s", w, outside, inside, page)
	case !m.app.isGuarded(page):
		m.seen["open page of "+m.app.upstream.name]++
		return

	case inside.path == page && byOpenRoute:
		m.seen["guarded page for an insider, by an open route"]++
	case inside.path == page:
		m.seen["guarded page for an insider"]++
	default:
		m.report("an insider is refused", "%s got %+v, want %s", w, inside, page)
	}

	if byOpenRoute && outside.path == "" {
		m.seen["refusal on an open route"]++
	}
}

// checkSpellings has an outsider ask for pages in other spellings, mostly for guarded ones.
func (m *entranceModel) checkSpellings(d dice) {
	for range 60 {
		w := m.app.drawRequest(d)
		got := m.sendAndJudge(w, false)
		switch {
		case got.path != "":
			m.seen["respelled open page"]++
		case got.header.Get("X-Upstream") == "":
			m.seen["refused spelling"]++
		}
	}
}

// drawRequest returns a respelled request for a page, at one of the entrances or at the page's own path.
func (a application) drawRequest(d dice) wire {
	page := drawPreferring(4, func() string { return roll(d, entrancePages...) }, a.isGuarded)
	e := roll(d, append(a.entrances(), entrance{prefix: "/", directory: "/"})...)

	// The spelling changes what the application gets, or what the router matches, or both.
	w := wire{method: roll(d, http.MethodGet, http.MethodGet, http.MethodHead), host: roll(d, wwwHost, adminHost)}
	w.path = page
	if d.oneIn(2) {
		roll(d, dice.respellPath, dice.respellPath, dice.detour)(d).apply(&w)
	}
	w.path, _ = e.pathTo(w.path)
	for range roll(d, 0, 1, 1, 2) {
		roll(d, dice.respellPath, dice.respellPath, dice.detour, dice.respellHost)(d).apply(&w)
	}
	return w
}

// isOnlyWayFor reports whether exactly one route matches a plain request, so that the test need not know precedence,
// and whether the site gives that request to dgate.
func (a application) isOnlyWayFor(w wire) bool {
	matching := 0
	for _, e := range a.entrances() {
		if e.servesHost(w.host) && strings.HasPrefix(w.path, e.prefix) {
			matching++
		}
	}
	return matching == 1 && (a.site != "matcher" || a.isGuarded(w.path))
}

// playUnguarded sends the requests of TestGuardedPagesStayGuarded to namespaces without the guard. None of the rules
// that protect a guard may change where they go.
func playUnguarded(t *testing.T, b build) transcript {
	upstream := startGo(t)
	m := startEntranceModel(t, b.newCaddy, []pageServer{upstream})
	results := transcript{}

	for i := range 100 {
		d := dice{rand.New(rand.NewPCG(3, uint64(i)))} // both builds must get the same
		app := d.application(upstream)
		app.guard = nil
		if app.site == "standby" { // it gets no request that the gateway rejects, with or without a guard
			app.site = "alone"
		}
		// A path that a hook edits is rewritten with or without a guard.
		app.open = slices.DeleteFunc(app.open, func(e entrance) bool { return e.prefix == "/" && e.directory != "/" })
		m.store(i, app)

		for j := range 60 {
			w := app.drawRequest(d)
			got := m.send(w, false)
			results[fmt.Sprintf("unguarded/%d/%d", i, j)] = fmt.Sprintf(
				"input: %s, site: %s\nstatus: %d\npage: %s\nuser: %s\n",
				w, app.site, got.status, got.path, got.header.Get("X-User"),
			)
		}
	}
	return results
}
