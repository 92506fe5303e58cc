// Package router finds the namespace of a host and the route of a request, and rejects paths that could avoid a guard:
// a step that admits only some clients.
//
// # Ambiguous paths
//
// The router takes //admin and /admin for different paths, but many upstreams do not. A client could thus reach a
// guarded handler through an open route. Rejecting or normalizing all such paths would break APIs that have %2F in a
// name. So the request keeps its route and its spelling, but must also satisfy the route of each reading: each request
// that an upstream may take it for. [Router.Match] works in these stages:
//
//  1. It finds the route of the path as sent.
//  2. It resolves the segments "." and "..". If the result belongs to another pattern, the response is 400. Hidden dots,
//     which only some servers see, as in /a/..%2Fb and /a/..;/b, get 400 wherever they lead, even without any guard.
//  3. It lists the readings. [urlpath.Readings] merges slashes, and takes %2F and backslashes for slashes. Letter
//     case, a trailing slash and ;parameters are ignored too. A method is also read in upper case, and a repeated field
//     that a route's condition tests is read as each of its values.
//  4. It looks up each reading, to find the entry that would serve it. A step of that entry is missing if it can
//     reject requests, and the matched route does not have it with the same options ([Route.Enforces]).
//
// If no step is missing, the request proceeds. If all missing steps can run on a copy, the match has an [Ambiguity].
// Such steps judge by the client alone, as key-auth, ip and rate-limit do. The router runs none of them: its caller
// does, on a copy of the request, and turns their 401 or 403 into 400. Any other missing step, such as validation or a
// module that may reject, means 400 at once, whatever credentials the request has.
//
// Three more cases get 400: too many readings to check, a reading that changes path parameters by which a step of the
// route decides, and a reading that leaves what a public route publishes under denyByDefault.
//
// A GET for /x that would get 400 because of a route /x/* is redirected to /x/ instead ([ErrRedirectToDirectory]).
//
// A service with literalPaths declares that its upstream reads a path in only one way, so the paths of its routes have
// no other readings and no hidden dots. It also gets dot segments as sent, unless a guard or a rewrite depends on them.
//
// For example, the route site has /* and no steps, and the route admin has /admin/* and key-auth. All of these match
// site:
//
//	/files/a%2Fb    The reading /files/a/b belongs to site too. The request is forwarded as sent.
//	/admin%2Fusers  The reading /admin/users belongs to admin. With a valid key, site forwards the request as sent.
//	                Without one, the response is 400.
//	/Admin/users    It needs a key in the same way.
//
// # A second way to a guarded path
//
// An open route can lead to the same application as a guarded one without being its rival in routing: it has other
// hosts, or strips or rewrites the path. So the router also looks up the path that the application gets, and its
// readings, among the guarded patterns of that application. If one is more specific than the open route's own patterns,
// the match has a [Bypass]. The caller runs the guards of that route on a copy of the request, and returns their own
// rejection, so that a browser can log in.
//
// # Files
//
// Matching:
//   - domains.go: the namespace of a host, by the precedence and ports of domains, and the fallback namespace
//   - router.go: the index of a namespace, made of routes (route.go) and traffic splits (split.go)
//   - entry.go: which of several matching routes wins, and which routes clash. hosts.go: the precedence of their hosts
//   - match.go: the stages above, 404 and 405, and the route of a CORS preflight or a PURGE
//   - search.go: looking up one method and path, and trying the conditions of routes
//   - condition.go: the error for a condition that fails. probe.go: lookups for static analyses
//   - rewrite.go: the path after stripPath or rewrite. params.go: path parameters for policies
//   - editedpath.go: stripPath and rewrite for a path that a step or a hook has set
//
// The syntax of path patterns is in package pathtree.
//
// Ambiguous paths:
//   - dots.go: the segments "." and "..", and when literalPaths leaves them as sent
//   - ambiguous.go: looking up the readings, the limits on their number, and when the response is 400
//   - loose.go: letter case and a trailing slash
//   - guards.go: which steps are guards, and whether one route enforces those of another
//   - effects.go: modules that a request gains nothing by avoiding
//   - pathcondition.go: guards whose `when` tests the path
//   - directory.go: the redirect from /x to /x/
//
// A second way to a guarded path:
//   - application.go: the patterns of a route as its application sees them. guardedpaths.go: their index
//   - claims.go: the guarded patterns that apply to a forwarded path. bypass.go: the guards that a request must pass
//   - hiddenguards.go: those guards for a request without a route, whose reading leads to an open one
package router
