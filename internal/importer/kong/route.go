package kong

import (
	"bytes"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// pendingRoute is a route resource whose steps are not final.
type pendingRoute struct {
	*resource.Route
	steps []step
}

// convertRoutes converts all routes with their plugins and services.
func (c *converter) convertRoutes() {
	var chains []*chain
	var matches []*match
	for _, r := range c.routes {
		switch {
		case r.service != nil && !r.service.enabled:
			c.report(
				Differs, r.service.line("enabled"), "%s and its routes are left out, because it is disabled",
				r.service.label,
			)
		case !servesHTTP(r.texts("protocols")) || (r.service != nil && r.service.scheme == ""): // "" unless HTTP
			c.report(Omitted, r.startLine, "%s is for TCP or UDP; only HTTP is proxied", r.label)
		default:
			ch := c.newChain(r)
			chains = append(chains, ch)
			matches = append(matches, c.matchesOf(ch)...)
		}
	}

	if c.errs != nil {
		return
	}

	clearIdentityOnOpenRoutes(chains)
	c.prioritize(matches)
	outputs := c.addRoutesFor(matches)
	c.finishServices()
	for _, out := range outputs {
		if len(out.steps) > 0 {
			out.Use = toJSON(out.steps)
		}
	}
}

// finishServices moves the steps that all routes of a variant share to that variant, and gives a usable service without
// routes a single variant. A variant is a DGate service. A Kong service needs several if its routes need different
// paths or hosts upstream.
func (c *converter) finishServices() {
	for _, s := range c.services {
		if s.variants == nil && s.enabled && s.scheme != "" && len(s.addresses()) > 0 {
			const preserveHost = false
			s.ensureVariant(s.path, preserveHost)
		}
		for _, variant := range s.variants {
			variant.hoistSteps()
		}
	}
}

// addRoutesFor adds the DGate routes for matches to the result, and returns them. A match is one path of a Kong route
// with its other criteria. Each becomes a DGate route, but matches of one Kong route that differ only in their paths
// are merged into one.
func (c *converter) addRoutesFor(matches []*match) (outputs []*pendingRoute) {
	outputByContent := map[string]*pendingRoute{}
	isNameTaken := map[*route]bool{}
	for _, m := range matches {
		if m.isShadowed {
			continue
		}

		out, variant, blockers := c.convertMatch(m)
		key := fmt.Sprintf("%p %s %s", m.route, toJSON(out.Route), toJSON(out.steps))
		maxPaths := min(resource.MaxPaths, resource.MaxHostPathPairs/max(len(m.hosts), 1))
		if twin := outputByContent[key]; twin != nil && len(twin.Paths) < maxPaths {
			twin.Paths = append(twin.Paths, m.path.pattern)
			continue
		}

		out.Name = m.route.name
		out.Paths = []string{m.path.pattern}
		if isNameTaken[m.route] { // an earlier output of the same Kong route has its name
			out.Name = c.uniqueName("route", m.route.name)
		}
		outputByContent[key] = out
		isNameTaken[m.route] = true
		outputs = append(outputs, out)

		for _, f := range blockers {
			f.Routes = append(f.Routes, out.Name)
		}
		if variant != nil {
			variant.routes = append(variant.routes, out)
		}
		c.addResource(m.route.startLine, out.Route)
	}
	return outputs
}

// convertMatch returns a route without name and paths, and the DGate service that it uses, or nil. blockers are the
// problems that close the route, so that it responds with 501.
func (c *converter) convertMatch(m *match) (out *pendingRoute, variant *serviceVariant, blockers []*Finding) {
	r := m.route
	out = &pendingRoute{
		Route: &resource.Route{Namespace: c.Namespace, Hosts: m.hosts, Methods: m.methods, When: m.when()},
		steps: slices.Clone(m.steps),
	}

	blockers = slices.Clone(m.blockers)
	if m.whyInexact != nil {
		blockers = append(blockers, m.whyInexact)
	}

	switch {
	case r.service != nil && len(r.service.addresses()) > 0:
		path, problem := out.convertPath(m)
		if problem != nil {
			blockers = append(blockers, problem)
		}
		variant = r.service.ensureVariant(path, m.preserveHost)
		out.Service = variant.Name
		if m.preserveHost {
			out.PreserveHost = resource.ToggleOn
		} else if c.PreserveHost { // the namespace may preserve the host, so the route must override that
			out.PreserveHost = resource.ToggleOff
		}
	case !m.alwaysResponds:
		c.report(Differs, r.startLine, "%s has no upstream and responds 503, as in Kong", r.label)
		out.steps = append(out.steps, guardStep("error 503"))
	}

	const blockingStepBytes = 1024 // room for the step that closes the route
	if len(out.steps) >= resource.MaxSteps || len(toJSON(out.steps)) > resource.MaxUseSize-blockingStepBytes {
		blockers = append(
			blockers,
			c.report(Blocked, r.startLine, "%s needs more steps than a route can have", r.label),
		)
		out.steps = nil
	}
	if blockers != nil {
		out.steps = slices.Insert(out.steps, 0, c.blockingStep(blockers))
	}

	c.declareAccess(out, m, blockers != nil)
	return out, variant, blockers
}

// declareAccess sets what denyByDefault needs to know about the route for m: whether it is public, and which of its
// steps are guards. A blocked route is never public.
func (c *converter) declareAccess(out *pendingRoute, m *match, blocked bool) {
	hasOpenPreflights := m.skipsAuthOnPreflight && (m.methods == nil || slices.Contains(m.methods, "OPTIONS"))
	admitsGuests := hasOpenPreflights || !slices.ContainsFunc(out.steps, func(s step) bool { return s.guard })
	out.Public = c.DenyByDefault && !blocked && admitsGuests

	// Only caddy steps need guard: true. The server knows which other policies are guards.
	for i, s := range out.steps {
		out.steps[i].guard = s.guard && s.policy == "caddy" && c.DenyByDefault
	}
}

// blockingStep returns the first step of a route that must not serve requests. It responds with 501, and names up to 10
// lines of the Kong file that have caused this. If the user removes it, the rest of the route is converted and works.
func (c *converter) blockingStep(blockers []*Finding) step {
	var lines []int
	file := c.position(blockers[0].Line).File
	for _, f := range blockers {
		if at := c.position(f.Line); at.File == file {
			lines = append(lines, at.Line)
		}
	}

	const maxListed = 10
	lines = slices.Compact(slices.Sorted(slices.Values(lines)))
	var numbers []string
	for _, line := range lines[:min(len(lines), maxListed)] {
		numbers = append(numbers, strconv.Itoa(line))
	}

	name := invalidNameChars.ReplaceAllString(filepath.Base(file), "-")
	s := guardStep(fmt.Sprintf(`error "not converted from %s, line %s" 501`, name, strings.Join(numbers, ", ")))
	s.staysOnRoute = true
	return s
}

// convertPath sets how the route changes the path, from strip_path, path_handling and replace.uri. It returns the path
// that the URLs of its service need, and a finding if the route must be closed.
func (out *pendingRoute) convertPath(m *match) (servicePath string, problem *Finding) {
	r := m.route
	rule := m.path
	basePath := m.route.service.path
	isRootPrefix := rule.condition == "" // the prefix /, of which there is nothing to strip with path_handling v0
	strips := m.stripsPath && (!isRootPrefix || m.concatenatesPaths)
	out.steps = slices.Insert(out.steps, 0, forwardedPrefixStep(rule, strips))

	switch {
	case m.upstreamPath != nil:
		if !out.replaceURI(rule, m.upstreamPath.text) {
			return basePath, r.converter.report(
				Blocked,
				m.upstreamPath.line,
				"plugin request-transformer: replace.uri can use only fixed text and the route's uri_captures, and no query",
			)
		}
		return "", nil
	case m.concatenatesPaths && basePath != "" && !strings.HasSuffix(basePath, "/"):
		// The path is appended without a slash.
		if !rule.isPrefix() {
			return basePath, r.converter.report(
				Blocked, r.line("path_handling"), "%s: path_handling v1 is converted only for prefixes", r.label,
			)
		}
		if !strips {
			basePath += rule.literalPrefix[1:]
		}
		out.Rewrite = patternEscaper.Replace(basePath) + "{*}"
		return "", nil
	case strips:
		return out.convertStripPath(m)
	default:
		return basePath, nil
	}
}

// forwardedPrefixStep returns the step that sets X-Forwarded-Prefix to the prefix that is stripped, if that is fixed.
// Otherwise the step removes the client's value.
func forwardedPrefixStep(rule pathRule, strips bool) step {
	stripsFixedPrefix := strips && rule.regexp == "" && rule.literalPrefix != "/"
	prefix, ok := caddyfileToken(patternEscaper.Replace(rule.literalPrefix))
	if !ok || !stripsFixedPrefix {
		return caddyStep("request_header -X-Forwarded-Prefix")
	}

	s := caddyStep("request_header X-Forwarded-Prefix " + prefix)
	s.staysOnRoute = true
	return s
}

// convertStripPath makes the route remove what its path has matched. It has the results of [pendingRoute.convertPath].
func (out *pendingRoute) convertStripPath(m *match) (servicePath string, problem *Finding) {
	r := m.route
	rule := m.path
	basePath := r.service.path
	switch {
	case rule.needsCondition: // the route's pattern cannot express the regular expression
		if !out.replacePath(rule, "/?", "/") { // an optional slash after the match is replaced too
			return basePath, r.converter.report(
				Blocked, r.line("paths"), "%s: strip_path cannot be converted for this regular expression", r.label,
			)
		}
	case rule.regexpMatchesWholePath:
		out.Rewrite = "/"
	default:
		out.StripPath = true
	}

	if basePath == "" || m.concatenatesPaths {
		return basePath, nil
	}

	// If nothing remains of the request's path, Kong keeps the request's trailing slash, but DGate keeps that of the
	// service's URL. So give the URL a trailing slash exactly if the stripped prefix has one.
	servicePath = strings.TrimSuffix(basePath, "/")
	stripsPrefix := !rule.needsCondition && !rule.regexpMatchesWholePath
	if stripsPrefix && strings.HasSuffix(strings.TrimSuffix(rule.pattern, "*"), "/") {
		servicePath += "/"
	}
	return servicePath, nil
}

// dropParents is a directive that removes ".." segments. It keeps a capture that begins within a segment, as in
// /files../x, below the path of the replacement.
const dropParents = `uri path_regexp (?i)(/([.]|%2e)([.]|%2e))+(/|$) /`

// replacePath adds a last step that replaces what the rule's regular expression and a suffix match, and reports whether
// that was possible. The route matches the decoded path and that step the encoded one, so a first step rejects the
// paths that would pass unchanged.
func (out *pendingRoute) replacePath(rule pathRule, suffix, replacement string) bool {
	encoded, ok := rule.encodedCondition()
	if !ok {
		return false
	}

	find, findOK := caddyfileToken(rule.regexp + suffix)
	replace, replaceOK := caddyfileToken(replacement)
	if !findOK || !replaceOK {
		return false
	}

	matchesOnlyDecoded := and("{uri}.contains('%')", rule.condition, not(encoded))
	rejectStep := caddyStep(`error "ambiguous percent-encoding in the path" 400`).onlyIf(matchesOnlyDecoded)
	replaceStep := caddyStep("uri path_regexp "+find+" "+replace, dropParents)
	replaceStep.staysOnRoute = true
	out.steps = slices.Concat([]step{rejectStep}, out.steps, []step{replaceStep})
	return true
}

var uriCapture = regexp.MustCompile(`\$\(\s*uri_captures(?:\.(\w+)|\[\s*["']?(\w+)["']?\s*\])\s*\)`)

// replaceURI converts the template of request-transformer's replace.uri, which is the whole upstream path, and reports
// whether that was possible. It uses the route's rewrite if the captures are parameters of its pattern, and otherwise a
// step.
func (out *pendingRoute) replaceURI(rule pathRule, template string) bool {
	withoutCaptures := uriCapture.ReplaceAllString(template, "x")
	if _, err := resource.ParseRewrite(withoutCaptures); err != nil || strings.ContainsAny(withoutCaptures, "${") {
		return false
	}

	// The route's rewrite suffices if its pattern expresses the rule exactly, or if the template has no captures.
	if !rule.needsCondition || withoutCaptures == template {
		rewrite, ok := substituteCaptures(template, func(group, _ string) (string, bool) {
			param := rule.paramsByGroup[group]
			return "{" + param + "}", param != ""
		})
		if ok {
			out.Rewrite = rewrite
		}
		return ok
	}

	re := regexp.MustCompile(rule.regexp)
	replacement, ok := substituteCaptures(template, func(group, following string) (string, bool) {
		n, err := strconv.Atoi(group)
		if err != nil {
			n = re.SubexpIndex(group)
		}
		groupExists := n >= 0 && n <= re.NumSubexp()
		return "$" + strconv.Itoa(n), groupExists && !wordStart.MatchString(following) // ${1}x would need braces
	})
	return ok && out.replacePath(rule, "(?s:.*)", replacement)
}

// substituteCaptures returns template with each capture replaced, or false if replace returns false for one. group is
// the name or number of the capture, and following is the text after it.
func substituteCaptures(template string, replace func(group, following string) (string, bool)) (string, bool) {
	var b strings.Builder
	copiedUpTo := 0
	for _, span := range uriCapture.FindAllStringIndex(template, -1) {
		start, end := span[0], span[1]
		submatches := uriCapture.FindStringSubmatch(template[start:end])
		group := submatches[1] + submatches[2] // as in uri_captures.id or uri_captures["id"]; the other is empty
		replacement, ok := replace(group, template[end:])
		if !ok {
			return "", false
		}
		b.WriteString(template[copiedUpTo:start] + replacement)
		copiedUpTo = end
	}
	return b.String() + template[copiedUpTo:], true
}

var wordStart = regexp.MustCompile(`^\w`)

// hoistSteps moves the steps that end all routes of a service to the service, where they run at the same point.
func (v *serviceVariant) hoistSteps() {
	var shared []step
	for len(v.routes) > 0 && len(v.routes[0].steps) > 0 {
		last := v.routes[0].steps[len(v.routes[0].steps)-1]
		encoded := toJSON(last)
		endsDifferently := func(out *pendingRoute) bool {
			n := len(out.steps)
			return n == 0 || out.steps[n-1].staysOnRoute || !bytes.Equal(toJSON(out.steps[n-1]), encoded)
		}
		if slices.ContainsFunc(v.routes, endsDifferently) {
			break
		}

		shared = slices.Insert(shared, 0, last)
		for _, out := range v.routes {
			out.steps = out.steps[:len(out.steps)-1]
		}
	}

	if shared != nil {
		v.Use = toJSON(shared)
	}
}
