package node

import (
	"bufio"
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// commit is a change of shopFiles, and what deploy does with it.
type commit struct {
	name    string
	before  string // edits that are live already
	command string // runs after those
	copied  string // edits that are deployed after the command
	edit    string
	busy    string // the paths with traffic. Default: /items
	rare    string // a path with one request in the rehearsal, and one whenever the command looks at its canary
	flags   string
	failed  string // resources whose failures are named, and for which no value skips the test
	// want is a part of the output, which ends with the values to accept, apart from those of quiet routes.
	// Default: viaCanary.
	want string
}

const (
	viaCanary = "are live, after a rehearsal and a canary."
	unserved  = "are live, after a rehearsal and a canary that has served no request."
	atOnce    = "are live, without a canary"
	noChange  = "are live already."
	aborted   = "canary aborted"
	onlyQuiet = "still live.\n[]"

	itemsStep  = "service: app} → service: app, use: "
	beginSplit = "service: app} → split: [{service: app, weight: 90}, {service: next, weight: 10}]}"
	hotfix     = "service set app requestTimeout=20m"
	revokeKey  = "- {name: acme, consumer → # "
	firstStep  = "&traced [ → &traced ["
	dropHook   = "- {name: webhook, paths → # "

	busyTimeout = "10m → 20m\n"
	useGRPC     = "$UP/app] → $TLS/grpc-0], tlsSkipVerify: true"
	addDocs     = `services: → services: + {name: docs, urls: [$TLS/strict], tlsSkipVerify: true}
		routes: → routes: + {name: docs, paths: [/docs/*], public: true, service: docs}`
	addHours = `services: → services: + {name: hours, urls: [$UP/hours]}
		modules: → modules: + {name: hours, payloadFile: hours.ts}
		routes: → routes: + {name: hours, paths: [/hours], public: true, use: [module: hours]}`
	renameHours = "name: hours, urls → name: times, urls\n"
)

var harmlessCommits = []commit{
	{name: "refactor a module", edit: `"7" → String(3+4)`, busy: "/price"},
	{name: "a comment in YAML", edit: "The gateway → Our gateway", want: noChange},
	{name: "a comment in a module", edit: "In euros → In EUR", busy: "/price"},
	{name: "the webhook's message", edit: "thanks → thank you", want: "[untested:module/webhook]"},
	{name: "a timeout", edit: "10m → 20m"},
	{name: "a timeout behind a token", edit: "11m → 20m", busy: "/stock"},
	{name: "a timeout behind a cache", edit: "12m → 20m", busy: "/catalog"},
	{name: "a route", edit: "routes: → routes: + {name: new, paths: [/new], service: app, public: true}", want: atOnce},
	{name: "a path", edit: "[/items] → [/items, /products]"},
	{name: "a replica", edit: "[$UP/app] → [$UP/app, $REPLICA/app]"},
	{name: "a partner", busy: "/orders /stock", want: atOnce, edit: `{name: idle}] → {name: idle}, {name: new}]
		keys: → keys: + {name: new, consumer: new, literal: true, value: q7Zr2mXv9LpT4wYc-new}`},
	{name: "an origin", edit: "https://a.test → https://a.test, https://b.test", busy: "/web"},
	{
		name: "an office", edit: "[127.0.0.1] → [127.0.0.1, 192.0.2.7]", busy: "/admin",
		want: "[guard-weakened:route/admin:",
	},
	{name: "a health check", edit: "10m → 10m, proxy: {health_checks: {active: {uri: /health, timeout: 5m}}}"},
	{name: "validate", edit: itemsStep + "[validate: {query: {properties: {page: {type: integer}}}}]}"},
	{name: "cors", edit: itemsStep + "[cors: {origins: https://a.test}]}", want: "[response:route/items:header-Vary]"},
	{name: "cache", edit: itemsStep + "[cache: {ttl: 1m}]}"},
	{name: "raise a limit", edit: "5000 → 9000", busy: "/orders"},
	{name: "rotate a credential", edit: "pay-first → pay-second", busy: "/pay"},
	{name: "rotate an OAuth secret", edit: "client-first → client-second", busy: "/stock"},
	{name: "rename an unused route", edit: "name: unused → name: spare", want: atOnce},
	{name: "tag an unused route", edit: "name: unused → name: unused, tags: [old]", want: atOnce},
	{name: "remove an unused route", edit: "- {name: unused → #", want: atOnce},
	{name: "remove a partner", edit: ", {name: idle} →\n- {name: idle → #", busy: "/orders", want: atOnce},
	{name: "begin a split", edit: beginSplit},
	{name: "shift a split", before: beginSplit, edit: "weight: 90 → weight: 10"},
	{
		name: "end a split", before: beginSplit,
		edit: "split: [{service: app, weight: 90}, {service: next, weight: 10}] → service: next",
	},
	{name: "instances", command: "instance add app $ADDR", edit: "10m → 10m, instances: app"},
	{name: "copy a hotfix", command: hotfix, edit: "10m → 20m", want: noChange},
	{name: "take it back", command: hotfix, copied: "10m → 20m", edit: "20m → 10m"},
	{
		name: "a security header", edit: "use: [] → use: [caddy: header X-Frame-Options DENY]", busy: "/items /price",
		want: "[response:namespace:header-X-Frame-Options]",
	},
	{name: "a new response", edit: `"7" → "7.00"`, busy: "/price", want: "[response:route/price:body]"},
	{name: "a revert", before: `"7" → "0"`, edit: `"0" → "7"`, busy: "/price", want: "[response:route/price:body]"},
	{name: "revoke a key", edit: revokeKey, busy: "/orders", want: "[response:route/orders:401]"},

	{
		name: "a header on quiet routes", edit: firstStep + "headers: {response_set: {X-New: a}},", busy: "/traced/a",
		want: "[response:route/traced:header-X-New]",
	},
	{
		name: "compression", edit: `use: [] → use: [caddy: "encode {\ngzip\nminimum_length 1\n}"]`,
		want: "[response:namespace:header-Content-Encoding response:namespace:header-Vary]",
	},
	{
		name: "a request header before the ID", edit: firstStep + "headers: {request_set: {X-New: a}},",
		busy: "/traced/a", want: onlyQuiet,
	},
	{
		name: "a limit for bodies", edit: firstStep + `caddy: "request_body {\nmax_size 1MB\n}",`,
		busy: "/traced/a", want: onlyQuiet,
	},
	{
		name: "rename the ID's module", edit: "name: trace, → name: id,\nmodule: trace → module: id",
		busy: "/traced/a", flags: "--accept deleted:module/trace", want: onlyQuiet,
	},
	{
		name: "a route below the ID's", busy: "/traced/a",
		edit: "routes: → routes: + {name: new, paths: [/traced/new], service: next, public: true}",
		// Whether the route traced counts as rarely used depends on its earlier requests.
		flags: "--accept untested:route/new", want: unserved,
	},
	{
		name:   "declare the ID's module",
		before: ", guard: never →",
		edit:   "module: trace → module: trace, guard: never",
		busy:   "/traced/a",
		want:   onlyQuiet,
	},
	{name: "move a rare service", edit: "$UP/rare → $REPLICA/rare"},
	{name: "an upstream with 304s", edit: "$UP/app → $UP/unmodified"},

	{name: "a rare replica", edit: busyTimeout + "$UP/rare → $UP/rare, $REPLICA/rare"},
	{name: "move a service behind a fallback", before: addHours, edit: "$UP/hours → $REPLICA/hours", busy: "/hours"},
	{
		name: "move a service that has only 404s", before: addHours + "\n$UP/hours → $UP/missing",
		edit: "$UP/missing → $REPLICA/missing", busy: "/hours",
	},
	{
		name: "move a rare service that only redirects", before: "$UP/stock → $UP/loop",
		edit: busyTimeout + "$UP/loop → $REPLICA/loop", rare: "/stock",
	},
	{
		name: "a standby", before: "10m → 10m, proxy: {load_balancing: {selection_policy: {policy: first}}}",
		edit: "$UP/app → $UP/app, $REPLICA/app", want: "a canary cannot test it\n",
	},
	{name: "rename a quiet route", edit: "name: export → name: dump", want: "/export is renamed to dump"},
	{
		name: "rename a service and its call", before: addHours, busy: "/hours",
		edit: renameHours + `service("hours") → service("times")`,
	},
	{
		name: "delete a service and its call", before: addHours, busy: "/hours",
		edit: "- {name: hours, urls → #\n" + `service("hours").fetch("/") → Promise.resolve({ ok: true })`,
	},
}

var harmfulCommits = []commit{
	{name: "public", edit: "use: [key-auth: {}]} → public: true}", busy: "/pay", want: "[guard-removed:route/pay:"},
	{name: "no ip guard", edit: "ip: {allow: [127.0.0.1]}, →", busy: "/admin", want: "[guard-removed:route/admin:"},
	{
		name: "no identity",
		edit: ", identityHeaders: {X-User: consumer} →",
		busy: "/orders",
		want: "[guard-removed:route/",
	},
	{name: "a wrong address", edit: "$UP/app → $UP/dead", want: aborted},
	{name: "a truncated credential", edit: "first-credential → first-cred", busy: "/pay", want: aborted},
	{name: "a slow upstream", edit: "$UP/app → $UP/slow", flags: "--max-latency 200ms", want: aborted},
	{name: "a redirect loop", edit: "$UP/app → $UP/loop", want: "[response:route/items:3xx]"},
	{name: "a wrong rare address", edit: "$UP/app → $REPLICA/app\n$UP/rare → $UP/dead", want: aborted},
	{name: "errors", edit: "$UP/app → $UP/flaky", want: aborted},
	{name: "an exception", edit: `"7" → JSON.parse("{")`, busy: "/price", want: "[response:route/price:500]"},
	{name: "a limit of 5", edit: "5000 → 5", busy: "/orders", want: "[response:route/orders:429]"},
	{name: "no instances", edit: "10m → 10m, instances: app", want: "[no-instances:service/app:"},
	{name: "delete the webhook", edit: dropHook, want: "[deleted:route/webhook]"},
	{name: "a wrong price", edit: `"7" → "0"`, busy: "/price", want: "[response:route/price:body]"},
	{
		name: "a wrong second address", edit: busyTimeout + "$UP/rare → $UP/rare, $UP/missing",
		want: aborted, failed: "service/rare",
	},
	{
		name: "a dead second address behind retries", edit: "$UP/app → $UP/app, $REPLICA/dead",
		want: aborted, failed: "service/app",
	},
	{
		name: "a dead address behind a fallback", before: addHours, edit: "$UP/hours → $UP/dead", busy: "/hours",
		want: aborted, failed: "service/hours",
	},
	{
		name: "a wrong path behind a fallback", before: addHours + "\n$UP/hours → $UP", busy: "/hours",
		edit: `fetch("/") → fetch("/missing")`, want: aborted, failed: "module/hours",
	},
	{
		name: "verify a self-signed certificate", before: addDocs, edit: busyTimeout + ", tlsSkipVerify: true →",
		rare: "/docs/a", want: aborted, failed: "service/docs",
	},
	{
		name: "a wrong stripPath", before: addDocs, edit: busyTimeout + "[/docs/*] → [/docs/*], stripPath: true",
		rare: "/docs/a", want: aborted, failed: "route/docs",
	},
	{
		name: "a wrong address and nothing busy", before: addDocs, edit: "$TLS/strict → $TLS/dead",
		rare: "/docs/a", want: aborted, failed: "service/docs route/docs",
	},
	{
		name: "rename a service behind a fallback", before: addHours, edit: renameHours, busy: "/hours",
		want: "is deleted, but a module still calls it", failed: "service/hours",
	},
	{
		name: "delete a rare service behind a fallback", before: addHours, rare: "/hours",
		edit: busyTimeout + "- {name: hours, urls → #",
		want: "is deleted, but a module still calls it", failed: "service/hours",
	},
	// The busy route tests the service, and nothing shows that the rare one needs longer.
	{name: "a timeout too short for the export", edit: "10m → 5m", want: viaCanary},
}

// otherCommits try the limits of acceptances, and of skipping the canary.
var otherCommits = []commit{
	{
		name: "an accepted header and a wrong price", edit: `"7" → "0", {headers: {"X-New": "1"}}`, busy: "/price",
		flags: "--accept response:route/price:header-X-New", want: "[response:route/price:body]",
	},
	{
		name: "an accepted 401 and a truncated credential", edit: "first-credential → first-cred", busy: "/pay",
		flags: "--accept response:route/pay:401", want: aborted,
	},
	{name: "accepted redirects", edit: "$UP/app → $UP/loop", flags: "--accept response:route/items:3xx"},
	{
		name: "accepted rejections and a redirect loop", edit: "$UP/app → $UP/loop",
		flags: "--accept response:route/items:4xx", want: "[response:route/items:3xx]",
	},
	{
		name: "a quiet route with a new status", edit: `"7" → JSON.parse("{")`, busy: "/price",
		flags: "--accept quiet:route/price", want: "[response:route/price:500]",
	},
	{
		name:   "a guard is declared to be none",
		before: "guard: never → guard: true",
		edit:   "guard: true → guard: never",
		flags:  "--now",
		want:   "[guard-removed:route/",
	},
	{name: "an accepted deletion", edit: dropHook, busy: "/hooks/pay", flags: "--accept deleted:route/webhook"},
	{name: "a broken token", edit: "$UP/token → $UP/dead", busy: "/stock", want: aborted},
	{
		name: "undecided and untested",
		edit: "3600 → 900\nthanks → ok",
		busy: "/stock",
		want: "[untested:module/webhook]",
	},
	{
		name: "shadow the webhook", want: "[untested:route/new]",
		edit: "routes: → routes: + {name: new, paths: [/hooks/pay], service: app, public: true}",
	},
	{name: "drop a path", before: "[/items] → [/items, /old]", edit: ", /old →", want: "[untested:route/items]"},
	{
		name: "drop a method", before: "[/items] → [/items], methods: [GET, POST]", edit: ", POST →",
		want: "[untested:route/items]",
	},
	{
		name: "widen a path and move a method", before: "[/items] → [/items, /old/a], methods: [GET, POST]",
		edit: `/old/a], methods: [GET, POST] → /old/*], methods: [GET]
			routes: → routes: + {name: new, paths: [/items, /old/*], methods: [POST], service: app, public: true}`,
		flags: "--accept untested:route/new",
	},
	{name: "list the methods", edit: "[/items] → [/items], methods: [GET]", want: "[untested:route/items]"},
	{
		name: "drop a host", before: `[/items] → [/items], hosts: ["*.test", old.example]`, edit: ", old.example →",
		want: "[untested:route/items]",
	},
	{name: "rename a busy route", edit: "name: items → name: goods"},
	{name: "extend a rare route", edit: "[/export] → [/export, /dump], tags: [slow]", want: unserved},
	{name: "an old warning", before: "[/unused] → [/unused/:id]", edit: "10m → 20m"},
	{name: "a new warning", edit: "[/unused] → [/unused/:id]", flags: "--now", want: "[path-syntax:route/unused:"},
	{name: "a lost hotfix", command: hotfix, flags: "--now", want: "[overwritten-edit:service/app:"},
	{
		name: "a fallback beside requests that need no upstream", before: addHours + "\n$UP/hours → $UP",
		edit: `fetch("/") → fetch("/missing")`, busy: "/hours /hours?ping", want: aborted, failed: "module/hours",
	},
	{
		name: "a fallback for a misspelled service", before: addHours, busy: "/hours",
		edit: `service("hours") → service("hour")`, want: aborted, failed: "module/hours",
	},
	{
		name: "a renaming with a wrong stripPath", before: addDocs, rare: "/docs/a",
		edit: "name: docs, paths → name: manual, stripPath: true, paths",
		want: aborted, failed: "route/docs route/manual",
	},
	{name: "a gRPC replica", before: useGRPC, edit: "$TLS/grpc-0 → $TLS/grpc-0, $TLS/grpc-0/replica"},
	{
		name: "a gRPC replica that lacks the method", before: useGRPC, edit: "$TLS/grpc-0 → $TLS/grpc-0, $TLS/grpc-12",
		want: "/grpc-12: 0 of ", failed: "service/app",
	},
	{
		name: "a standby without weight", want: "its weight is 0, so a canary cannot test it",
		edit: "$UP/app] → $UP/app, $REPLICA/app], " +
			"proxy: {load_balancing: {selection_policy: {policy: weighted_round_robin, weights: [1, 0]}}}",
	},
}

var printedAcceptance = regexp.MustCompile(`--accept \S+`)

// deployAndCheck deploys a commit. If a harmless one stops, it must pass with what the command has printed.
func (c commit) deployAndCheck(s *shopCopy, harmless bool) {
	s.busy = strings.Fields(cmp.Or(c.busy, "/items"))
	if c.rare != "" {
		s.quiet = func(string) []string { return []string{c.rare} }
	}
	c.flags += " --await-upstreams"

	s.edit(c.before)
	s.mustRun("apply -f $NS")
	s.send(1, slices.Concat(s.busy, quietPaths, strings.Fields(c.rare), []string{"/hooks/pay", "/export"})...)
	if c.command != "" {
		s.mustRun(c.command)
	}
	if c.copied != "" {
		s.edit(c.copied)
		s.mustRun("apply -f $NS")
	}

	s.edit(c.edit)
	out, code := s.deploy(c.flags)
	printed := printedAcceptance.FindAllString(out, -1)
	accept := c.flags + " " + strings.Join(printed, " ")
	printed = slices.DeleteFunc(printed, func(flag string) bool { return strings.HasPrefix(flag, "--accept quiet:") })
	out += "[" + strings.ReplaceAll(strings.Join(printed, " "), "--accept ", "") + "]"

	want, wantCode := cmp.Or(c.want, viaCanary), 2
	if strings.HasPrefix(want, "are live") {
		wantCode = 0
	}
	if code != wantCode || !strings.Contains(out, want) {
		s.T.Fatalf("exit code %d, want %d and %q:\n%s", code, wantCode, want, out)
	}
	for name := range strings.FieldsSeq(c.failed) {
		s.wantFailureWithoutValue(out, name)
	}
	if harmless && code != 0 {
		out, code = s.deploy(accept)
		if code != 0 {
			s.T.Fatalf("with %s:\n%s", accept, out)
		}
	}

	if diff, differs := s.cli("diff -f $NS --prune"); differs != code {
		s.T.Errorf("deploy exits with %d, but diff says:\n%s", code, diff)
	}
}

// Of a team's harmless commits, only those stop that change a response, widen access or edit rarely used code.
func TestDeployStopsOnlyRiskyCommits(t *testing.T) {
	mark.Thorough(t)
	stride := mark.Sample(t, 10, 1)
	t.Parallel()
	g := fixture.Start(t, fixture.WithLimits("cpu 10s"))

	// The commits mostly wait, so more of them run at once than t.Parallel would allow.
	var running sync.WaitGroup
	slots := make(chan struct{}, 20)
	for i, c := range slices.Concat(harmlessCommits, harmfulCommits, otherCommits) {
		if i%stride != 0 {
			continue
		}
		running.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			t.Run(c.name, func(t *testing.T) {
				s := newShop(t, g, fmt.Sprint("shop", i))
				s.quiet = someQuietPaths(seedtest.Rand(1, uint64(i)))
				c.deployAndCheck(s, i < len(harmlessCommits))
			})
		})
	}

	running.Wait()
}

func TestDeployBesideOtherCandidates(t *testing.T) {
	t.Parallel()
	s := newShop(t, fixture.Start(t, fixture.WithLimits("cpu 10s")), "shop")
	s.edit("")
	s.mustRun("apply -f shop")
	s.edit("10m → 20m")
	s.mustRun("apply -f shop --canary 5%")

	fixture.WriteFile(t, s.Caddy, "blog.yaml", "project: blog\nconsumers: [{name: reader}]")
	blog := s.Command(t.Context(), "dgate-cli", strings.Fields("deploy -f blog.yaml -n shop --rehearse 1s")...)
	pipe, _ := blog.StdoutPipe()
	if err := blog.Start(); err != nil {
		t.Fatal(err)
	}

	lines := bufio.NewScanner(pipe)
	await := func(want string) {
		for !strings.Contains(lines.Text(), want) {
			if !lines.Scan() {
				t.Fatalf("the other project's deployment has not printed %q", want)
			}
		}
	}

	await("waiting for the canary of project shop/shop")

	s.edit("20m → 10m")
	out, _ := s.cli("deploy -f shop")
	s.WantText("a revert", out, "aborted the earlier canary", noChange)
	await(atOnce)
	if err := blog.Wait(); err != nil {
		t.Error(err)
	}
}
