package model

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file generates the configurations of TestGuardedPagesStayGuarded: one application, a guard for one of its
// directories, and open routes that lead to the same application in other ways.

// An entrance is a route to the application. It forwards the paths below prefix to those below directory.
type entrance struct {
	prefix, directory string // both end with a slash
	fields            object // of the route, apart from its name, hosts and guard
	host              string // or "" for all hosts
}

// pathTo returns the path at which the entrance offers a page. A page outside its directory is asked for with dot
// segments, and offered is false.
func (e entrance) pathTo(page string) (path string, offered bool) {
	if rest, inside := strings.CutPrefix(page, e.directory); inside {
		return e.prefix + rest, true
	}
	return e.prefix + ".." + page, false
}

func (e entrance) servesHost(host string) bool { return e.host == "" || e.host == host }

// guardedEntrances returns the ways to write the route of one directory, such as "/admin/".
func guardedEntrances(directory string) []entrance {
	plain := entrance{prefix: directory, fields: object{"paths": []string{directory + "*"}, "service": "app"}}
	entrances := []entrance{
		plain, plain, plain,
		{prefix: directory, fields: object{"paths": []string{directory + "*"}, "service": "twin"}},
		{
			prefix: "/staff/",
			fields: object{"paths": []string{"/staff/*"}, "rewrite": directory + "{*}", "service": "app"},
		},
		{prefix: "/staff/", fields: object{"paths": []string{"/staff/*"}, "stripPath": true, "service": "guarded"}},
	}
	for i := range entrances {
		entrances[i].directory = directory
	}
	return entrances
}

// openEntrances have no guard, and list none of the guarded pages.
var openEntrances = []entrance{
	{prefix: "/", directory: "/", fields: object{"paths": []string{"/*"}, "service": "app"}},
	{prefix: "/", directory: "/", fields: object{"paths": []string{"/*"}, "service": "twin"}},
	{
		prefix: "/", directory: "/",
		fields: object{"paths": []string{"/*"}, "split": []object{
			{"service": "app", "weight": 1}, {"service": "twin", "weight": 1},
		}},
	},
	{
		prefix: "/", directory: "/public/",
		fields: object{
			"paths": []string{"/*"}, "rewrite": "/public/{*}", "service": "app",
			"use": []object{{"module": "lowercase", "guard": "never"}},
		},
	},
	{
		prefix: "/files/", directory: "/",
		fields: object{"paths": []string{"/files/*"}, "stripPath": true, "service": "app"},
	},
	{
		prefix: "/files/", directory: "/",
		fields: object{"paths": []string{"/files/*"}, "rewrite": "/{*}", "service": "twin"},
	},
	{
		prefix: "/cached/", directory: "/",
		fields: object{
			"paths": []string{"/cached/*"}, "stripPath": true, "service": "app", "use": []object{{"cache": object{}}},
		},
	},
	{
		prefix: "/docs/", directory: "/public/",
		fields: object{"paths": []string{"/docs/*"}, "rewrite": "/public/{*}", "service": "app"},
	},
	{
		prefix: "/docs/", directory: "/public/",
		fields: object{"paths": []string{"/docs/*"}, "stripPath": true, "service": "public"},
	},
	{
		prefix: "/wiki/", directory: "/",
		fields: object{"paths": []string{"/wiki/{section}/{page}"}, "rewrite": "/{section}/{page}", "service": "app"},
	},
	{prefix: "/public/", directory: "/public/", fields: object{"paths": []string{"/public/*"}, "service": "app"}},
}

var entranceModules = map[string]string{
	"pass": siteModules["pass"],
	"lowercase": `export const requestModifier = (ctx) => {
		const request = ctx.request();
		request.path = request.path.toLowerCase();
	};`,
}

// entranceGuard is a step that admits insiders, and no outsider.
type entranceGuard struct {
	step     object
	setsUser bool // the application trusts X-User
}

var entranceGuards = []entranceGuard{
	{step: object{"key-auth": object{"headers": object{"X-User": "id"}}}, setsUser: true},
	{step: object{"key-auth": object{"headers": object{"X-User": "id"}}}, setsUser: true},
	{step: object{"ip": object{"allow": "10.0.0.0/8"}}},
	{step: object{"module": "pass", "guard": true}},
	{step: object{"module": "pass"}},
}

// entranceSites are the ways to put dgate into a site. APP stands for the application's address.
var entranceSites = map[string]string{
	"alone":       "dgate",
	"fallthrough": "dgate {\nfallthrough\n}\nreverse_proxy APP",
	"standby":     "dgate\nhandle_errors {\nreverse_proxy APP\n}",
	"matcher":     "@routes path /admin/* /internal/* /reports/* /staff/*\ndgate @routes\nreverse_proxy APP",
}

// application is a namespace whose routes all lead to one upstream.
type application struct {
	upstream pageServer
	site     string // a key of entranceSites
	guard    *entranceGuard
	guarded  entrance
	open     []entrance
}

func (d dice) application(upstream pageServer) application {
	a := application{
		upstream: upstream,
		site:     roll(d, "alone", "alone", "alone", "fallthrough", "standby", "matcher"),
		guard:    new(roll(d, entranceGuards...)),
		guarded:  roll(d, guardedEntrances(roll(d, "/admin/", "/admin/", "/internal/", "/reports/"))...),
	}

	if a.site == "alone" {
		a.guarded.host = roll(d, "", "", adminHost)
	} else {
		// The site's own proxy forwards the client's path. Only a route for that path and host speaks for it.
		a.guarded = guardedEntrances(a.guarded.directory)[0]
	}

	for range 1 + d.IntN(3) {
		e := roll(d, openEntrances...)
		// Routes that both list hosts, and share none, belong to different applications.
		e.host = roll(d, "", "", cmp.Or(a.guarded.host, wwwHost))
		conflicts := func(other entrance) bool { return other.prefix == e.prefix }
		if !slices.ContainsFunc(a.open, conflicts) {
			a.open = append(a.open, e)
		}
	}
	return a
}

// isGuarded reports whether a page of the application lies below the guarded directory.
func (a application) isGuarded(page string) bool { return strings.HasPrefix(page, a.guarded.directory) }

func (a application) entrances() []entrance { return append([]entrance{a.guarded}, a.open...) }

// resources returns the application as the admin API takes it, with default settings. A new tag empties the caches.
func (a application) resources(tag string) map[resourceID]string {
	all := map[resourceID]string{
		{"namespace", "", "default"}: toJSON(object{"name": "default", "tags": []string{tag}}),
	}
	add := func(kind, name string, fields object) {
		fields["name"], fields["namespace"] = name, "default"
		all[resourceID{kind, "default", name}] = toJSON(fields)
	}

	url := "http://" + a.upstream.addr
	add("service", "app", object{"urls": []string{url}})
	add("service", "twin", object{"urls": []string{url}, "requestTimeout": "1m"})
	add("service", "public", object{"urls": []string{url + "/public"}})
	add("service", "guarded", object{"urls": []string{url + strings.TrimSuffix(a.guarded.directory, "/")}})

	for name, source := range entranceModules {
		add("module", name, object{"payload": base64.StdEncoding.EncodeToString([]byte(source))})
	}
	add("consumer", "ada", object{})
	add("key", "ada", object{"consumer": "ada", "value": keyValue("default", "ada", 0)})

	for i, e := range a.entrances() {
		fields := maps.Clone(e.fields)
		fields["methods"] = []string{"*"}
		fields["preserveHost"] = true
		if e.host != "" {
			fields["hosts"] = []string{e.host}
		}
		if i == 0 && a.guard != nil {
			fields["use"] = []object{a.guard.step}
		}
		add("route", fmt.Sprintf("r%d", i), fields)
	}
	return all
}
