package kong

import (
	"regexp"
	"slices"
	"strings"
)

// edit is one entry of a transformer, such as add.headers[0].
type edit struct {
	action string // remove, rename, replace, add or append
	target string // headers or querystring
	name   string
	value  template
}

var (
	// actions are in the order in which Kong applies them.
	actions       = []string{"remove", "rename", "replace", "add", "append"}
	sensitiveName = regexp.MustCompile(`(?i)auth|key|token|secret|pass|pwd|cookie|signature|credential`)
)

// isSecret reports whether the value must not appear in a resource that any reader can see.
func (e edit) isSecret() bool {
	setsValue := e.action != "remove" && e.action != "rename"
	return setsValue && (e.value.fromEnvironment || sensitiveName.MatchString(e.name))
}

// readEdits reads the entries of a transformer for the given targets, in the order in which Kong applies them.
func readEdits(p *plugin, result *conversion, targets ...string) (edits []edit) {
	for _, action := range actions {
		section := p.config.child(action)
		for _, target := range targets {
			edits = append(edits, readEditList(p, result, section, action, target)...)
		}
		if action == "replace" && slices.Contains(targets, "querystring") {
			readURI(p, result, section)
		}
	}
	return edits
}

// readEditList reads the entries of one action for one target, such as add.headers. section is the action's part of the
// configuration. An entry that cannot be converted is added to result.blockers, which closes the route.
func readEditList(p *plugin, result *conversion, section *object, action, target string) (edits []edit) {
	for _, node := range section.scalars(target) {
		e := edit{action: action, target: target, value: template{p.converter.expandRequired(node), node.Line}}
		e.value.fromEnvironment = e.value.fromEnvironment || p.converter.mayContainRenderedVariable(node)
		// An entry is "name:value". For rename, the value is the new name.
		name, value, _ := strings.Cut(e.value.text, ":")
		e.name = strings.TrimSpace(name)
		e.value.text = strings.TrimLeft(value, ":")
		if target == "headers" || action == "rename" {
			e.value.text = strings.TrimSpace(e.value.text)
		}

		validNames := headerName.MatchString(e.name) && (action != "rename" || headerName.MatchString(e.value.text))
		switch {
		case target == "headers" && !validNames:
			result.blockers = append(result.blockers, p.converter.report(
				Blocked, node.Line, "%s: a header name has unsupported characters", section.label,
			))
		case action == "remove" || e.value.text != "":
			edits = append(edits, e)
		case target == "headers" && (action == "add" || action == "append"):
			// Kong skips such an entry if it has no value.
		default:
			result.blockers = append(result.blockers, p.converter.report(
				Blocked, node.Line, "%s: an entry has no value", section.label,
			))
		}
	}
	return edits
}

// readURI reads replace.uri of request-transformer.
func readURI(p *plugin, result *conversion, section *object) {
	node := section.scalar("uri")
	if node == nil {
		return
	}
	// An unset variable whose name is not in upper case, such as ${id}, is a common misspelling of a capture.
	if unset := p.converter.expand(node).unsetVariable; unset != strings.ToUpper(unset) {
		result.blockers = append(result.blockers, p.converter.report(
			Blocked, node.Line, "%s: uri has ${%s}, which Kong does not replace; write $(uri_captures.%[2]s)",
			section.label, unset,
		))
	} else if uri := p.converter.expandRequired(node); uri.text != "" {
		result.upstreamPath = &template{uri, node.Line}
	}
}

// convertRequestTransformer converts the plugin request-transformer. It uses directives for headers with fixed values,
// and a module for anything else.
func convertRequestTransformer(p *plugin, result *conversion) {
	if method := p.config.text("http_method"); method != "" {
		method = strings.ToUpper(method)
		if !methodName.MatchString(method) {
			p.config.reportInvalid("http_method", "must be a method such as POST")
		}
		result.steps = append(result.steps, caddyStep("method "+method))
	}

	edits := readRequestEdits(p, result)
	if slices.ContainsFunc(edits, edit.needsModule) {
		p.converter.addTransformerModule(p, result, edits)
		return
	}
	addRequestHeaderSteps(result, edits)
}

// readRequestEdits returns the edits of a request-transformer, except those of Host, which it converts at once. It
// also records in result whether an edit concerns identityHeader.
func readRequestEdits(p *plugin, result *conversion) (edits []edit) {
	for _, e := range readEdits(p, result, "headers", "querystring") {
		if strings.EqualFold(e.name, identityHeader) || strings.EqualFold(e.value.text, identityHeader) {
			result.changesIdentity = true
		}
		if e.target == "headers" && (e.action == "rename" || e.action == "replace") {
			p.config.reportHeadersDroppedByCaddy(e.action, e.name)
		}

		if e.target == "headers" && strings.EqualFold(e.name, "Host") {
			convertHostEdit(p, result, e)
		} else {
			edits = append(edits, e)
		}
	}
	return edits
}

// needsModule reports whether an edit of a request cannot be written as a directive.
func (e edit) needsModule() bool {
	_, ok := caddyfileToken(e.value.text)
	hasDirective := e.target == "headers" && e.action != "rename"
	plainValue := ok && !e.isSecret() && !strings.Contains(e.value.text, "$(")
	return !hasDirective || !plainValue
}

// convertHostEdit converts an edit of the Host header, which can only be replaced by a fixed value. Any other replace,
// and an append, close the route. The remaining actions are ignored.
func convertHostEdit(p *plugin, result *conversion, e edit) {
	host, ok := caddyfileToken(e.value.text)
	isFixed := ok && !strings.Contains(host, "$(") // "$(" begins one of Kong's templates
	switch {
	case e.action == "replace" && isFixed:
		result.steps = append(result.steps, caddyStep("request_header Host "+host))
		result.preserveHost = true
	case e.action == "replace" || e.action == "append":
		result.blockers = append(result.blockers, p.converter.report(
			Blocked, e.value.line, "%s: Host can only be replaced by a fixed value", p.label,
		))
	}
}

// addRequestHeaderSteps converts edits of request headers with fixed values to request_header directives.
func addRequestHeaderSteps(result *conversion, edits []edit) {
	// Unconditional directives are collected into one step. A conditional one needs its own.
	var lines []string
	flush := func() {
		if lines != nil {
			result.steps = append(result.steps, caddyStep(lines...))
			lines = nil
		}
	}

	for i := range edits {
		directive, condition := requestHeaderDirective(edits, i)
		if condition != "" {
			flush()
			result.steps = append(result.steps, caddyStep(directive).onlyIf(condition))
		} else if directive != "" {
			lines = append(lines, directive)
		}
	}
	flush()
}

// requestHeaderDirective returns the directive for edits[i], and the condition under which it runs, if any. The
// directive is "" if another edit makes it needless.
//
// Kong's add sets a header only if it is absent, and replace only if it is present. The header is set without a
// condition if an add follows a remove, or if an add and a replace have the same value. Only the first add of a header
// can have an effect.
func requestHeaderDirective(edits []edit, i int) (directive, condition string) {
	e := edits[i]
	value, _ := caddyfileToken(e.value.text) // needsModule has checked the value
	set := "request_header " + e.name + " " + value
	ifPresent := "header({" + quote(e.name) + ": '*'})"
	firstAdd := indexOfHeaderEdit(edits, "add", e.name)

	switch e.action {
	case "remove":
		return "request_header -" + e.name, ""
	case "append":
		return "request_header +" + e.name + " " + value, ""
	case "add":
		if i == firstAdd && indexOfHeaderEdit(edits, "remove", e.name) >= 0 {
			return set, ""
		}
		replacesWithSameValue := func(other edit) bool {
			return other.action == "replace" && strings.EqualFold(other.name, e.name) &&
				other.value.text == e.value.text
		}
		if i == firstAdd && slices.ContainsFunc(edits, replacesWithSameValue) {
			return "", "" // the replace has already set the header
		}
		return set, not(ifPresent)
	default: // replace
		if firstAdd >= 0 && edits[firstAdd].value.text == e.value.text {
			return set, ""
		}
		return set, ifPresent
	}
}

// indexOfHeaderEdit returns the index of the first edit of a header with an action, or -1.
func indexOfHeaderEdit(edits []edit, action, header string) int {
	return slices.IndexFunc(edits, func(e edit) bool { return e.action == action && strings.EqualFold(e.name, header) })
}

// convertResponseTransformer converts the plugin response-transformer to Caddy's header directive. There, -name removes
// a header, ?name sets it if it is absent, +name adds a value, and >name sets it once the response is written.
func convertResponseTransformer(p *plugin, result *conversion) {
	var lines []string
	for _, e := range readEdits(p, result, "headers") {
		value, ok := caddyfileToken(e.value.text)
		switch {
		case e.action == "remove" || e.action == "rename":
			lines = append(lines, "header -"+e.name)
		case !ok:
			p.converter.report(
				Omitted, e.value.line, "%s: this entry for the header %s has no equivalent", p.label, e.name,
			)
			if e.action == "replace" { // the upstream's value stays hidden
				lines = append(lines, "header -"+e.name)
			}
		case e.action == "replace":
			lines = append(lines, "header {\n  >"+e.name+" "+value+"\n  match {\n    header "+e.name+" *\n  }\n}")
		case e.action == "add":
			lines = append(lines, "header ?"+e.name+" "+value)
		default: // append
			lines = append(lines, "header {\n  +"+e.name+" "+value+"\n  defer\n}")
		}
	}
	if lines != nil {
		slices.Reverse(lines) // deferred directives run from last to first
		result.steps = []step{caddyStep(lines...)}
	}
}
