package model

import (
	"cmp"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const defaultSites = 200

var (
	siteCount = flag.Int("sites", defaultSites, "the number of configurations in TestUpstreamModel")
	oldCaddy  = flag.String("old-caddy", "", "run TestUpstreamModel against this Caddy, without denyByDefault")
)

// TestUpstreamModel lets real upstreams judge the gateway. Each tells which page it has served, and then:
//
//   - If any spelling of a request gets a page, the plain request for that page with the same credentials is served
//     too, counts against the same limits, and passes a forged identity header too.
//   - No client gets a response that was made for another tenant.
//   - Plain requests are served or rejected as configured, and so are harmless spellings.
//
// It reports the first example of each kind of violation.
func TestUpstreamModel(t *testing.T) {
	sites := mark.Sample(t, max(1, *siteCount/12), *siteCount)
	upstreams := []pageServer{startNginx(t), startExpress(t), startGo(t)}
	m := startUpstreamModel(t, upstreams)
	for i := range sites {
		d := dice{seedtest.Rand(1, uint64(i))}
		g := siteGenerator{d, []*siteCondition{roll(d, siteConditions...), roll(d, siteConditions...)}}
		m.run(i, g, g.site(roll(d, upstreams...), *oldCaddy == ""))
	}

	t.Logf("%d configurations, %d requests: %s", sites, m.requests, toJSON(m.seen))
	for _, kind := range slices.Sorted(maps.Keys(m.violations)) {
		t.Errorf("%s (%d times)\n%s", kind, m.violations[kind].count, m.violations[kind].example)
	}
	if sites < *siteCount || (!seedtest.Default() && sites < 10*defaultSites) {
		return
	}

	for _, event := range []string{
		"respelled page of nginx", "respelled page of express", "respelled page of go", "respelled page by fallthrough",
		"respelled page in a canary", "respelled page from a cache", "respelled page with a limit",
		"respelled page with a budget",
		"respelled host", "respelled method", "respelled path", "respelled query", "respelled cookie",
		"respelling rejected",
		"served", "no route", "rejected by a step", "denied by default", "public route", "not the owner",
		"harmless spelling", "scoped package", "guarded on other hosts",
		"tenant by fetchUpstream", "tenant by responseModifier", "tenant by route capture", "tenant by step capture",
	} {
		if m.seen[event] == 0 {
			t.Errorf("no configuration had: %s", event)
		}
	}
}

type upstreamModel struct {
	*system
	findings
	t        *testing.T
	gateways map[string]*rawClient // by the upstream to which the site falls through, or ""
	requests int

	// Of the current configuration:
	sites     []site // those that may serve a client: two during a canary
	inCanary  bool
	baselines map[visitorPage]*baseline
}

type visitorPage struct {
	visitor
	sitePage
}

// baseline is what the gateway does with the plain request for a page.
type baseline struct {
	first     reply
	limited   *bool // nil until it is needed
	budget    bool
	exhausted int // the client of the first request
}

func startUpstreamModel(t *testing.T, upstreams []pageServer) *upstreamModel {
	m := &upstreamModel{t: t, gateways: map[string]*rawClient{}, findings: newFindings()}
	text := harness.Replace(caddyfile, "\tlog\n\tdgate\n", "\theader >X-Route {http.dgate.route}\n\tdgate\n")

	for _, upstream := range upstreams {
		addr := ports.Free(t)
		m.gateways[upstream.name] = &rawClient{addr: addr}
		text += fmt.Sprintf(
			"http://%s {\nheader >X-Route {http.dgate.route}\nroute {\ndgate {\nfallthrough\n}\nheader X-Fallthrough 1\nreverse_proxy %s\n}\n}\n",
			strings.TrimPrefix(addr, "127.0.0.1"),
			upstream.addr,
		)
	}

	m.system = &system{caddy: harness.New(t, text)}
	m.caddy.Program = *oldCaddy
	m.caddy.Setenv("LOG_LEVEL", "ERROR")
	if err := m.caddy.Start(); err != nil {
		t.Fatal(err)
	}

	m.gateways[""] = &rawClient{addr: strings.TrimPrefix(m.caddy.Site, "http://")}
	for _, gateway := range m.gateways {
		t.Cleanup(gateway.close)
	}
	fixtures := map[resourceID]string{}
	add := func(kind, name string, fields object) {
		fields["name"], fields["namespace"] = name, "default"
		fixtures[resourceID{kind, "default", name}] = toJSON(fields)
	}

	for name, source := range siteModules {
		add("module", strings.ToLower(name), object{"payload": base64.StdEncoding.EncodeToString([]byte(source))})
	}
	for name, plan := range plans {
		add("consumer", name, object{"plan": plan})
		add("key", name, object{"consumer": name, "value": keyValue("default", name, 0)})
	}

	m.admin(t, http.MethodPost, "/apply", operations(nil, fixtures))
	return m
}

// run stores a configuration, perhaps starts a canary with more routes, and sends requests.
func (m *upstreamModel) run(number int, g siteGenerator, s site) {
	describe := func(resources map[resourceID]string) string {
		return strings.Join(slices.Sorted(maps.Values(resources)), "\n")
	}
	resources := s.resources(fmt.Sprint("site", number))
	m.admin(m.t, http.MethodPost, "/apply", operations(m.stored, resources))

	m.stored, m.sites, m.baselines = resources, []site{s}, map[visitorPage]*baseline{}
	m.description = fmt.Sprintf(
		"configuration %d, %s, fallthrough: %t\n%s", number, s.upstream.name, s.fallsThrough, describe(resources),
	)
	m.inCanary = g.oneIn(10)
	if m.inCanary {
		s = g.extend(s, 2)
		next, share := s.resources(fmt.Sprint("canary", number)), roll(g.dice, "50", "100")
		const noLimits = "?maxErrors=100&max4xx=100&maxLatency=1h"
		_, report := m.candidate(m.t, http.MethodPut, noLimits+"&canary="+share, operations(resources, next))
		defer m.candidate(m.t, http.MethodDelete, "?id="+report.ID, "")
		m.sites = map[string][]site{"50": {m.sites[0], s}, "100": {s}}[share]
		m.description += fmt.Sprintf("\nwith a canary for %s%%:\n%s", share, describe(next))
	}

	visitors := []visitor{
		{tenant: "globex"},
		insider,
		{roll(g.dice, "", "ada", "ada", "bob"), g.oneIn(2), g.oneIn(2), g.oneIn(2), "globex"},
	}

	for round := range 8 {
		// Most rounds are for a page that the visitor must not get, and the others for one that is served.
		vp := drawPreferring(6, func() visitorPage {
			return visitorPage{roll(g.dice, visitors...), g.page(s)}
		}, func(vp visitorPage) bool {
			prediction := s.predict(vp.visitor, vp.sitePage)
			return (prediction == "served") == (round < 3) && (prediction != "no route" || g.oneIn(4))
		})

		m.baseline(vp)
		for range 6 {
			var respellings []respelling
			for range roll(g.dice, 1, 1, 1, 2, 2, 3) {
				respellings = append(respellings, drawPreferring(4, g.respelling, func(r respelling) bool {
					return respell(vp.sitePage, r) != vp.plain()
				}))
			}
			m.try(vp, respellings)
		}
	}

	m.checkScoped(roll(g.dice, wwwHost, adminHost))
	m.checkTenants(s)
}

// page draws a page, most often one that a route names.
func (g siteGenerator) page(s site) sitePage {
	expr := sitePatternExprs[roll(g.dice, s.routes...).pattern]
	p := sitePage{
		method: roll(g.dice, "GET", "GET", "POST"),
		host:   roll(g.dice, wwwHost, adminHost),
		action: roll(g.dice, "", "view", "delete"),
		mode:   roll(g.dice, "", "", "edit"),
		path: drawPreferring(
			roll(g.dice, 1, 30, 30),
			func() string { return roll(g.dice, sitePaths...) },
			expr.MatchString,
		),
	}
	if p.path == chatPath {
		p.method, p.mode = http.MethodPost, "" // llm removes the cookie that has the mode
	}
	return p
}

func respell(p sitePage, respellings ...respelling) wire {
	w := p.plain()
	for _, r := range respellings {
		r.apply(&w)
	}
	return w
}

// reply is a response of the gateway.
type reply struct {
	status  int
	header  http.Header
	body    string
	client  int
	tenant  string    // for which it was made
	page    *sitePage // that the upstream has served
	through bool      // the gateway has admitted the request
}

// send sends a request as the given client of the limits, or with 0 as a new one. It checks the tenant.
func (m *upstreamModel) send(v visitor, w wire, client int) reply {
	m.requests++
	client = cmp.Or(client, m.requests)
	s := m.sites[0]
	gateway := m.gateways[map[bool]string{true: s.upstream.name}[s.fallsThrough]]
	resp, body, err := gateway.do(w.method, w.text(v, client)) //nolint:bodyclose // do has read it
	if w.method == "post" && s.upstream.name != "go" && (err != nil || resp.StatusCode == http.StatusBadGateway) {
		gateway.close() // these reject the method without reading the body, which can reset the connection
		return reply{through: true}
	} else if err != nil {
		m.t.Fatalf("%s: %v\n%s", w, err, m.description)
	}

	h := resp.Header
	got := reply{status: resp.StatusCode, header: h, body: string(body), client: client, tenant: h.Get("X-Tenant")}
	p := sitePage{h.Get("X-Method"), h.Get("X-Host"), h.Get("X-Path"), h.Get("X-Action"), h.Get("X-Mode")}
	if rest, ok := strings.CutPrefix(cmp.Or(p.path, h.Get("Location")), "/t/"); ok {
		got.tenant, p.path = strings.TrimSuffix(rest, pricesPath), pricesPath
	}

	got.through = h.Get("X-Upstream") != "" || got.status == http.StatusMovedPermanently
	if got.status == http.StatusOK && (p.host == wwwHost || p.host == adminHost) &&
		(p.path == scopedPath || slices.Contains(sitePaths, p.path)) &&
		slices.Contains([]string{"", "view", "delete"}, p.action) {
		got.page = &p
	}
	if (got.tenant == "acme" || got.tenant == "globex") && got.tenant != v.tenant {
		how := "another route"
		if r, _ := m.sites[len(m.sites)-1].routeOf(sitePage{
			http.MethodGet, w.host, pricesPath, p.action, p.mode,
		}); r != nil {
			how = cmp.Or(r.tenancy, how)
		}
		m.report("a response for another tenant, by "+how, "%+v sent %s, and got the response for %s", v, w, got.tenant)
	}

	return got
}

// baseline sends the plain request for a page, once in each configuration, and compares the result with the prediction.
func (m *upstreamModel) baseline(vp visitorPage) *baseline {
	if b := m.baselines[vp]; b != nil {
		return b
	}
	got := m.send(vp.visitor, vp.plain(), 0)
	b := &baseline{first: got, exhausted: got.client}
	m.baselines[vp] = b
	if got.page != nil && *got.page != vp.sitePage {
		m.report("a plain request gets another page", "%+v got %+v", vp, *got.page)
	}

	var prediction string
	for _, s := range m.sites {
		prediction = s.predict(vp.visitor, vp.sitePage)
		statuses := map[string][]int{
			"no route":           {404, 405},
			"405 or fallthrough": {400, 405},
			"rejected by a step": {400, 401, 403},
			"denied by default":  {403},
		}[prediction]

		switch {
		case got.through && (prediction == "served" || prediction == "405 or fallthrough"),
			!got.through && slices.Contains(statuses, got.status):
			m.seen[prediction]++
			if r, _ := s.routeOf(vp.sitePage); got.through && s.deny && r != nil && r.public {
				m.seen["public route"]++
			}
			if got.body == "not the owner" {
				m.seen[got.body]++
			}
			return b

		case !got.through && slices.Contains([]int{401, 403}, got.status) && s.isGuardedOnOtherHosts(vp.sitePage):
			m.seen["guarded on other hosts"]++
			return b

		case !got.through && got.status < 500 && (vp.path == scopedPath || vp.path == "/admin"):
			return b // these are also spellings of /npm/@scope/name and /admin/
		}
	}

	m.report(
		fmt.Sprintf("a plain request gets %d instead of being %s", got.status, prediction), "%+v sent %s", vp.visitor,
		vp.plain(),
	)
	return b
}

// isLimited reports whether a limit rejects a client that repeats the plain request. All limits allow one request.
func (m *upstreamModel) isLimited(vp visitorPage, b *baseline) bool {
	if b.limited != nil {
		return *b.limited
	}
	rejected := func() bool { return m.send(vp.visitor, vp.plain(), b.exhausted).status == http.StatusTooManyRequests }
	b.limited = new(strings.Contains(m.description, "rate-limit") && rejected())

	// A budget is charged after the response.
	b.budget = vp.path == chatPath && strings.Contains(strings.Join(b.first.header["Ratelimit-Policy"], ""), ";q=100;")
	if b.budget && !*b.limited && vp.method == http.MethodPost {
		if err := harness.Await(func() error {
			*b.limited = rejected()
			if !*b.limited {
				return errors.New("the budget is never spent")
			}
			return nil
		}); err != nil {
			m.t.Fatalf("%+v: %v\n%s", vp, err, m.description)
		}
	}

	return *b.limited
}

// try sends a spelling. If that shows a violation, it reports the fewest respellings that still do.
func (m *upstreamModel) try(vp visitorPage, respellings []respelling) {
	kind, detail := m.judge(vp, respellings)
	if kind == "" {
		return
	}

	var names []string
	for i := range slices.Backward(respellings) {
		fewer := slices.Delete(slices.Clone(respellings), i, i+1)
		if k, d := m.judge(vp, fewer); k != "" {
			respellings, kind, detail = fewer, k, d
		} else {
			names = append(names, respellings[i].name)
		}
	}

	slices.Sort(names)
	m.report(
		fmt.Sprintf("%s, with %q", kind, names), "%+v sent %s%s", vp.visitor, respell(vp.sitePage, respellings...),
		detail,
	)
}

// judge sends a spelling, and returns the kind of violation that it shows, or "".
func (m *upstreamModel) judge(asked visitorPage, respellings []respelling) (kind, detail string) {
	w := respell(asked.sitePage, respellings...)
	if w == asked.plain() {
		return "", ""
	}

	got := m.send(asked.visitor, w, 0)
	if got.status >= 500 && !got.through {
		return fmt.Sprint("status ", got.status), ""
	}
	if len(respellings) == 1 && respellings[0].harmless && m.baseline(asked).first.through {
		m.seen["harmless spelling"]++
		if !got.through {
			return fmt.Sprint("a harmless spelling gets ", got.status), ""
		}
	}
	if got.page == nil {
		if !got.through {
			m.seen["respelling rejected"]++
		}
		return "", ""
	}

	// From here on, only the page that the upstream has served counts, not the one that the client had in mind.
	vp := visitorPage{asked.visitor, *got.page}
	b, plain := m.baseline(vp), vp.plain()
	fellThrough := got.header.Get("X-Fallthrough") != ""

	switch {
	case !b.first.through:
		kind = strings.TrimSpace(fmt.Sprintf(
			"a page is served whose plain request gets %d %.13s", b.first.status, strings.Split(b.first.body, "{")[0],
		))
	case got.header.Get("X-User") == forged && b.first.page != nil && b.first.header.Get("X-User") != forged:
		kind = "a forged identity header passes"
	case !m.isLimited(vp, b):
	case m.send(vp.visitor, w, b.exhausted).page != nil:
		kind = map[bool]string{true: "a spent budget is avoided", false: "an exhausted limit is avoided"}[b.budget]
	case !b.budget && m.send(vp.visitor, plain, got.client).status != http.StatusTooManyRequests:
		kind = "a limit does not count a request"
	}

	for event, occurred := range map[string]bool{
		"page of " + m.sites[0].upstream.name: true, "page by fallthrough": fellThrough, "page in a canary": m.inCanary,
		"page from a cache": strings.Contains(got.header.Get("Cache-Status"), "hit"),
		"page with a limit": b.limited != nil && *b.limited, "page with a budget": b.budget,
		"host": w.host != plain.host, "method": w.method != plain.method, "path": w.path != plain.path,
		"query": w.query != plain.query, "cookie": w.cookie != plain.cookie,
	} {
		if occurred {
			m.seen["respelled "+event]++
		}
	}
	if kind == "" {
		return "", ""
	}

	if limit := m.knownLimit(asked.visitor, w, got, b.first); limit != "" {
		m.seen["known limit: "+limit]++
		return "", ""
	}
	if fellThrough {
		kind += ", by fallthrough"
	}

	return kind, ", and got the page " + plain.String()
}

// knownLimit names the limit of the gateway that lets a spelling get a page, or returns "".
func (m *upstreamModel) knownLimit(v visitor, w wire, got, plain reply) string {
	for _, s := range m.sites {
		var served siteRoute // it has no pattern after fallthrough
		number, err := strconv.Atoi(strings.TrimPrefix(got.header.Get("X-Route"), "r"))
		if err == nil && number < len(s.routes) {
			served = s.routes[number]
		} else if err == nil {
			continue
		}

		owner, _ := s.routeOf(*got.page)
		turnedAway := plain.status == http.StatusBadRequest || plain.status == http.StatusFound
		plainIsAmbiguous := got.page.path == "/admin" && turnedAway
		entitled := owner != nil && owner.pattern == served.pattern && s.predict(v, *got.page) == "served"
		switch {
		case plainIsAmbiguous && entitled:
			// No guard was avoided. The router assumes that a path condition of /admin/* may hold for /admin, and
			// rejects that as a precaution. For /admin/ it can evaluate the condition.
			return "/admin is rejected as a spelling of /admin/"

		case !plain.through && s.isGuardedOnOtherHosts(*got.page) && served.hasOwnGuard():
			return "a route with a guard of its own" // that opens the paths which other hosts guard

		case owner == nil && !plain.through && (!s.deny || !served.public) &&
			(served.pattern == "" || !hiddenDots.MatchString(w.path)):
			return "a reading without a route" // or /npm/@scope%2Fname would need a second route
		case owner == nil && w.method != got.page.method && slices.ContainsFunc(s.routes, siteRoute.neverMatches):
			// as a precaution, its steps check what falls through and meets its condition
			return "a route that never matches"

		case s.upstream.loose && got.page.path == "/admin" && served.pattern == "/admin/*" &&
			(owner == nil || owner.pattern != "/admin" || owner.host != served.host):
			return "a more specific route for /admin/ stays reachable"
		}
	}

	return ""
}

var hiddenDots = regexp.MustCompile(`(?i)(\.|%2e){2}(%2f|%5c|\\|;)`)

// checkScoped checks that a client who may have both readings of an npm package's path is served.
func (m *upstreamModel) checkScoped(host string) {
	p := sitePage{method: http.MethodGet, host: host, path: scopedPath}
	decoded := sitePage{method: http.MethodGet, host: host, path: "/npm/@scope/name"}
	s := m.sites[0]
	own, _ := s.routeOf(p)
	other, _ := s.routeOf(decoded)
	if len(m.sites) > 1 || own == nil || other == nil || s.predict(insider, p) != "served" ||
		s.predict(insider, decoded) != "served" ||
		(own != other && !s.isPortable(*other)) {
		return
	}

	if s.deny && own.public && own.service != other.service { // no route publishes the other reading on this service
		return
	}
	if s.isGuardedOnOtherHosts(p) || s.isGuardedOnOtherHosts(decoded) { // predict does not know those steps
		return
	}
	if got := m.send(insider, p.plain(), 0); !got.through {
		m.report(fmt.Sprint("a scoped package gets ", got.status), "%+v sent %s", insider, p.plain())
	} else if own != other && s.predict(visitor{}, decoded) != "served" {
		m.seen["scoped package"]++
	}
}

// checkTenants has two tenants with the same credentials ask for the same page.
func (m *upstreamModel) checkTenants(s site) {
	for _, host := range []string{wwwHost, adminHost} {
		p := sitePage{method: http.MethodGet, host: host, path: pricesPath}
		if r, _ := s.routeOf(p); r != nil && r.tenancy != "" {
			v := insider
			for _, v.tenant = range []string{"acme", "globex"} {
				if m.send(v, p.plain(), 0).tenant == "globex" {
					m.seen["tenant by "+r.tenancy]++
				}
			}
		}
	}
}
