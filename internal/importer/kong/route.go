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

	// A variant is a DGate service. A Kong service needs several if its routes need different paths or hosts upstream.
	// One without routes gets a single variant.
	for _, s := range c.services {
		if s.variants == nil && s.enabled && s.scheme != "" && len(s.addresses()) > 0 {
			const preserveHost = false
			s.ensureVariant(s.path, preserveHost)
		}
		for _, variant := range s.variants {
			variant.hoistSteps()
		}
	}

	for _, out := range outputs {
		if len(out.steps) > 0 {
			out.Use = toJSON(out.steps)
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
			blockers, c.report(Blocked, r.startLine, "%s needs more steps than a route can have", r.label),
		)
		out.steps = nil
	}
	if blockers != nil {
		out.steps = slices.Insert(out.steps, 0, c.blockingStep(blockers))
	}

	hasOpenPreflights := m.skipsAuthOnPreflight && (m.methods == nil || slices.Contains(m.methods, "OPTIONS"))
	admitsGuests := hasOpenPreflights || !slices.ContainsFunc(out.steps, func(s step) bool { return s.guard })
	out.Public = c.DenyByDefault && blockers == nil && admitsGuests
	// Only caddy steps need guard: true, and only under denyByDefault. The server knows which other policies are
	// guards.
	for i, s := range out.steps {
		out.steps[i].guard = s.guard && s.policy == "caddy" && c.DenyByDefault
	}
	return out, variant, blockers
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

	lines = slices.Compact(slices.Sorted(slices.Values(lines)))
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(lines[:min(len(lines), 10)]), "[]"), " ", ", ")
	s := guardStep(fmt.Sprintf(
		`error "not converted from %s, line %s" 501`, invalidNameChars.ReplaceAllString(filepath.Base(file), "-"), list,
	))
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

	// X-Forwarded-Prefix names the prefix that is stripped, if that is fixed. Otherwise the client's value is removed.
	prefixStep := caddyStep("request_header -X-Forwarded-Prefix")
	stripsFixedPrefix := strips && rule.regexp == "" && rule.literalPrefix != "/"
	if prefix, ok := caddyfileToken(patternEscaper.Replace(rule.literalPrefix)); ok && stripsFixedPrefix {
		prefixStep = caddyStep("request_header X-Forwarded-Prefix " + prefix)
		prefixStep.staysOnRoute = true
	}
	out.steps = slices.Insert(out.steps, 0, prefixStep)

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
	case !strips:
		return basePath, nil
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

	// If nothing remains of the request's path, Kong keeps the request's trailing slash, but DGate keeps that of the
	// service's URL. So give the URL a trailing slash exactly if the stripped prefix has one.
	prefixEndsWithSlash := strings.HasSuffix(strings.TrimSuffix(rule.pattern, "*"), "/") &&
		!rule.needsCondition && !rule.regexpMatchesWholePath
	switch trimmed := strings.TrimSuffix(basePath, "/"); {
	case basePath == "" || m.concatenatesPaths:
		return basePath, nil
	case prefixEndsWithSlash:
		return trimmed + "/", nil
	default:
		return trimmed, nil
	}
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

	convertible := true
	// substitute returns the template with each capture replaced. group is the name or number of the capture, and
	// following is the text after it.
	substitute := func(replacement func(group, following string) string) string {
		var b strings.Builder
		copiedUpTo := 0
		for _, span := range uriCapture.FindAllStringIndex(template, -1) {
			start, end := span[0], span[1]
			submatches := uriCapture.FindStringSubmatch(template[start:end])
			group := submatches[1] + submatches[2] // as in uri_captures.id or uri_captures["id"]; the other is empty
			b.WriteString(template[copiedUpTo:start] + replacement(group, template[end:]))
			copiedUpTo = end
		}
		return b.String() + template[copiedUpTo:]
	}

	// The route's rewrite suffices if its pattern expresses the rule exactly, or if the template has no captures.
	if !rule.needsCondition || withoutCaptures == template {
		rewrite := substitute(func(group, _ string) string {
			convertible = convertible && rule.paramsByGroup[group] != ""
			return "{" + rule.paramsByGroup[group] + "}"
		})
		if convertible {
			out.Rewrite = rewrite
		}
		return convertible
	}

	re := regexp.MustCompile(rule.regexp)
	replacement := substitute(func(group, following string) string {
		n, err := strconv.Atoi(group)
		if err != nil {
			n = re.SubexpIndex(group)
		}
		groupExists := n >= 0 && n <= re.NumSubexp()
		convertible = convertible && groupExists && !wordStart.MatchString(following) // ${1}x would need braces
		return "$" + strconv.Itoa(n)
	})
	return convertible && out.replacePath(rule, "(?s:.*)", replacement)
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
