package reimport

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// closedMessage is in the first step of a closed route: a leftover route that an import would have weakened. A leftover
// route is from an earlier import, but no longer in the files.
const closedMessage = "left over from an import"

// countClaimsOn returns how many claims a route has on one path (total), and how many of them the imported routes also
// have (taken). A claim stands for the requests that a route matches with one pattern.
func (p *planner) countClaimsOn(route resource.Route, path string) (taken, total int) {
	route.Paths = []string{path}
	for _, claim := range route.Claims() {
		total++
		if p.routesByClaim[claim.Token] != nil {
			taken++
		}
	}
	return taken, total
}

// dropReplacedPaths removes from a leftover route the paths on which an imported route replaces it, as after a change
// of its name.
func (p *planner) dropReplacedPaths(route *resource.Route) {
	route.Paths = slices.DeleteFunc(slices.Clone(route.Paths), func(path string) bool {
		taken, _ := p.countClaimsOn(*route, path)
		if taken > 0 {
			p.recordVacatedPaths(route, []string{path})
		}
		return taken > 0
	})
}

// recordVacatedPaths records those of the paths on which requests of a stored route may now fall to another route.
func (p *planner) recordVacatedPaths(route *resource.Route, paths []string) {
	for _, path := range paths {
		if taken, total := p.countClaimsOn(*route, path); taken < total {
			p.vacatedPrefixes = append(p.vacatedPrefixes, literalPrefix(path))
		}
	}
}

// literalPrefix returns the part of a pattern before its first wildcard, parameter or escape.
func literalPrefix(pattern string) string { return pattern[:strings.IndexAny(pattern+"*", "*{%")] }

// weakeningReason says why obj may admit more requests after this import than before, or returns "" if it does not. obj
// is a leftover route, or a resource that such a route uses.
func (p *planner) weakeningReason(obj resource.Object) string {
	if route, ok := obj.(*resource.Route); ok {
		if p.admitsRevokedLogin(route) {
			return revokedReason
		}
		if slices.ContainsFunc(route.Paths, p.overlapsVacatedPath) {
			return "it may get the requests of a route that has changed"
		}
	}
	if p.changesBehaviorOf(obj) {
		return obj.Key().String() + " has changed"
	}
	checksKeys := func(s resource.Step) bool {
		return s.Policy == "key-auth" || (s.Policy == "auth" && bytes.Contains(s.Options, []byte(`"key-auth"`)))
	}
	holder, ok := obj.(resource.PolicyHolder)
	if ok && p.admitsNewKeys && slices.ContainsFunc(holder.Steps(), checksKeys) {
		return "it would admit new keys or groups"
	}

	// Check the resources that obj uses, such as a route's service, but not those of its own kind.
	for _, key := range dependenciesOf(obj) {
		if used := p.storedByKey[key]; used != nil && used.Key().Kind != obj.Key().Kind {
			if reason := p.weakeningReason(used); reason != "" {
				return reason
			}
		}
	}
	return ""
}

// overlapsVacatedPath reports whether a pattern may match requests that another route no longer takes.
func (p *planner) overlapsVacatedPath(pattern string) bool {
	own := literalPrefix(pattern)
	return slices.ContainsFunc(p.vacatedPrefixes, func(other string) bool {
		return strings.HasPrefix(other, own) || strings.HasPrefix(own, other)
	})
}

// changesBehaviorOf reports whether the import changes the path of a stored service, the code of a module, or the value
// of a secret.
func (p *planner) changesBehaviorOf(obj resource.Object) bool {
	switch old := obj.(type) {
	case *resource.Service:
		next, ok := p.imported[old.Key()].(*resource.Service)
		return ok && firstURL(next).Path != firstURL(old).Path
	case *resource.Module:
		next, ok := p.imported[old.Key()].(*resource.Module)
		return ok && !bytes.Equal(next.Payload, old.Payload)
	}
	return p.ChangedSecrets[obj.Key()]
}

func firstURL(service *resource.Service) *url.URL {
	if u, err := url.Parse(service.URLs[0]); err == nil {
		return u
	}
	return &url.URL{Path: service.URLs[0]}
}

// login is a password hash or a JWT credential in the steps of a service or its routes.
type login struct{ service, text string }

var loginText = regexp.MustCompile(
	`\$2a\$\d\d\$[./\w]{53}|"jwt":\{("issuer":"[^"]*",|"claims":\{[^}]*\},)?"(secret|key)":"[^"]*"`,
)

const revokedReason = "it has a password or JWT credential that the files no longer allow for its service"

func loginsOf(obj resource.Object) (logins []login) {
	var service, use string
	switch obj := obj.(type) {
	case *resource.Route:
		service = obj.Service
		use = string(obj.Use)
	case *resource.Service:
		service = obj.Name
		use = string(obj.Use)
	}

	for _, text := range loginText.FindAllString(use, -1) {
		logins = append(logins, login{service: service, text: text})
	}
	return logins
}

// recordRevokedLogins notes the logins that an earlier import of Kong files has stored, and that this import lacks.
// Unlike keys, they cannot expire.
func (p *planner) recordRevokedLogins(imported []resource.Object) {
	p.revokedLogins = map[login]bool{}
	for _, obj := range p.stored {
		for _, l := range loginsOf(obj) {
			p.revokedLogins[l] = p.revokedLogins[l] || (p.ownedByThisImport[obj.Key()] && p.format == Kong)
		}
	}
	for _, obj := range imported {
		for _, l := range loginsOf(obj) {
			delete(p.revokedLogins, l)
		}
	}
}

// admitsRevokedLogin reports whether a route still accepts a password or JWT credential that the files have dropped.
func (p *planner) admitsRevokedLogin(route *resource.Route) bool {
	if route.Split != nil {
		return slices.ContainsFunc(splitEntriesAsRoutes(route), p.admitsRevokedLogin)
	}

	logins := loginsOf(cmp.Or(p.imported[serviceOf(route)], p.storedByKey[serviceOf(route)]))
	if logins == nil { // if the service has logins, only those count
		logins = loginsOf(route)
	}
	return slices.ContainsFunc(logins, func(l login) bool { return p.revokedLogins[l] })
}

// consumerList matches the beginning of the directives that change with Kong's consumers.
var consumerList = regexp.MustCompile(`^"(basic_auth|request_header X-Consumer-[\w-]+) `)

// hidesCredentials matches a directive, in JSON, that removes what basic_auth or jwt verifies.
var hidesCredentials = regexp.MustCompile(`(?i)request_header -(Authorization|Cookie)(\\n|")`)

// modernizeIdentityDirective updates the directive, in JSON, with which imports up to 0.5.0 removed Kong's identity
// headers.
var modernizeIdentityDirective = strings.NewReplacer(
	`"request_header -X-Consumer-*\n`,
	`"request_header -X-Consumer-ID\nrequest_header -X-Consumer-Custom-ID\n`+
		`request_header -X-Consumer-Username\nrequest_header -X-Consumer-Groups\n`,
)

// keepServiceSteps appends to a route the steps that its stored service loses through this import, and reports whether
// there were any. The steps before a lost one are appended too, because it may depend on them. For a route that no
// import owns, new settings of limits and CORS, and new passwords, do not count as a loss.
func (p *planner) keepServiceSteps(route *resource.Route) (changed bool) {
	key := serviceOf(route)
	old, stored := p.storedByKey[key].(*resource.Service)
	next, imported := p.imported[key].(*resource.Service)
	if !stored || !imported || bytes.Equal(old.Use, next.Use) {
		return false
	}

	// lostCount is the number of old steps up to and including the last one that is lost.
	lostCount := 0
	remaining := slices.Concat(route.Steps(), next.Steps())
	for i, step := range old.Steps() {
		if !hasCounterpart(step, remaining, p.ownedByThisImport[route.Key()]) {
			lostCount = i + 1
		}
	}
	if lostCount == 0 {
		return false
	}

	kept := withoutCredentialRemoval(splitSteps(old.Use)[:lostCount], next)
	route.Use = joinSteps(splitSteps(route.Use), kept)
	return true
}

// hasCounterpart reports whether one of steps is the same as old, or an update of it that does not count as a loss.
// routeIsImported says whether this import owns the route that runs the steps.
func hasCounterpart(old resource.Step, steps []resource.Step, routeIsImported bool) bool {
	// consumerDirective is the beginning of the step's directive if that lists Kong's consumers, and otherwise nil.
	consumerDirective := consumerList.Find(old.Options)
	adjustable := old.Policy == "rate-limit" || old.Policy == "cors" || consumerDirective != nil
	mapsConsumerIDs := bytes.Contains(consumerDirective, []byte("-ID"))
	optionsMayChange := (!routeIsImported && adjustable) || mapsConsumerIDs
	oldOptions := modernizeIdentityDirective.Replace(string(old.Options))

	return slices.ContainsFunc(steps, func(s resource.Step) bool {
		sameStep := s.Policy == old.Policy && s.Module == old.Module && s.When == old.When
		isAllowedUpdate := optionsMayChange && bytes.HasPrefix(s.Options, consumerDirective)
		sameOptions := modernizeIdentityDirective.Replace(string(s.Options)) == oldOptions
		return sameStep && (isAllowedUpdate || sameOptions)
	})
}

// withoutCredentialRemoval deletes from steps the directives that remove a credential header, if the service has the
// same directive: it verifies that credential, and then removes it itself. Steps that become empty are dropped.
func withoutCredentialRemoval(steps []json.RawMessage, service *resource.Service) []json.RawMessage {
	for i, step := range steps {
		steps[i] = hidesCredentials.ReplaceAllFunc(step, func(line []byte) []byte {
			directive := bytes.TrimSuffix(line, []byte(`"`))
			if bytes.Contains(service.Use, bytes.TrimSuffix(directive, []byte(`\n`))) {
				return line[len(directive):] // only the closing quote, if the match has one
			}
			return line
		})
	}
	return slices.DeleteFunc(steps, func(step json.RawMessage) bool {
		// A caddy step without directives has become empty.
		return bytes.Contains(step, []byte(`"caddy":""`))
	})
}

// closeRoute makes a route respond with 501, by putting a step first.
func (p *planner) closeRoute(route *resource.Route) {
	step := `{"caddy":"error \"` + closedMessage + `\" 501"`
	if p.Namespace.DenyByDefault {
		step += `,"guard":true`
	}
	route.Use = joinSteps([]json.RawMessage{json.RawMessage(step + "}")}, splitSteps(route.Use))
}

func splitSteps(use json.RawMessage) (steps []json.RawMessage) {
	_ = json.Unmarshal(use, &steps) // it is valid or empty
	return steps
}

func joinSteps(first, second []json.RawMessage) json.RawMessage {
	use, _ := resource.MarshalUnescaped(slices.Concat(first, second)) // it comes from JSON
	return use
}
