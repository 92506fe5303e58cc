package kong

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// These values tell [plugin.reportUnsupported] whether an option may restrict requests. If so, the route is closed.
const (
	restrictsNothing    = false
	mayRestrictRequests = true
)

// convertCorrelationID converts the plugin correlation-id.
func convertCorrelationID(p *plugin, result *conversion) {
	name := cmp.Or(p.config.text("header_name"), "Kong-Request-ID")
	echo := p.config.boolean("echo_downstream", false)
	if !headerName.MatchString(name) {
		p.reportUnsupported(result, restrictsNothing, "header_name")
		return
	}

	p.config.reportHeadersDroppedByCaddy("header_name", name)
	generate := caddyStep("request_header " + name + " {http.request.uuid}")
	result.steps = []step{generate.onlyIf("{header." + name + "} == ''")}
	// Error responses get only the first directive. The second, which is deferred, replaces the upstream's value.
	if echo {
		result.steps = append(
			result.steps, caddyStep("header "+name+" {header."+name+"}", "header >"+name+" {header."+name+"}"),
		)
	}
}

// convertIPRestriction converts the plugin ip-restriction. Only an allow list makes it a guard.
func convertIPRestriction(p *plugin, result *conversion) {
	var o options
	for _, list := range []struct{ name, oldName string }{{"allow", "whitelist"}, {"deny", "blacklist"}} {
		ranges := slices.Concat(p.config.texts(list.name), p.config.texts(list.oldName))
		if slices.ContainsFunc(ranges, func(r string) bool { return !validRange(r) }) {
			p.config.reportInvalid(list.name, "must list IP addresses or CIDR ranges")
		}
		o.set(list.name, ranges)
	}

	if o == nil {
		p.config.reportInvalid("allow", "or deny is required")
	}
	result.steps = []step{{policy: "ip", options: o, guard: len(o) > 0 && o[0].name == "allow"}}
}

// convertSizeLimit converts the plugin request-size-limiting.
func convertSizeLimit(p *plugin, result *conversion) {
	kongUnit := p.config.choice("size_unit", "megabytes", "kilobytes", "bytes")
	unit := map[string]string{"megabytes": "MiB", "kilobytes": "KiB"}[kongUnit]
	size := p.config.integer("allowed_payload_size", 128)
	if size <= 0 { // Caddy would take that for no limit
		p.reportUnsupported(result, mayRestrictRequests, "allowed_payload_size")
		return
	}
	result.steps = []step{caddyStep("request_body {", "  max_size "+strconv.Itoa(size)+unit, "}")}
}

// convertRateLimit converts the plugin rate-limiting to one step for each period.
func (ch *chain) convertRateLimit(p *plugin, result *conversion) {
	config := p.config
	limitBy := config.choice("limit_by", "consumer", "credential", "ip", "service", "header", "path", "consumer-group")
	name := ch.rateLimitName(p, limitBy)
	by := ch.rateLimitKey(p, limitBy)

	for _, period := range []struct{ field, window string }{
		{"second", "1s"}, {"minute", "1m"}, {"hour", "1h"}, {"day", "day"}, {"month", "month"},
	} {
		if !config.has(period.field) {
			continue
		}

		limit := config.integer(period.field, 0)
		if limit < 1 {
			config.reportInvalid(period.field, "must be at least 1")
		}
		o := options{{"limit", limit}, {"window", period.window}}
		o = o.withUnlessEmpty("by", by).withUnlessEmpty("name", name)
		result.steps = append(result.steps, step{policy: "rate-limit", options: o})
	}

	if result.steps == nil && config.has("year") {
		p.reportUnsupported(result, mayRestrictRequests, "year")
	} else if result.steps == nil {
		config.reportInvalid("minute", "or another period is required")
	}
}

// rateLimitName names a limit after the plugin's route or service, because in Kong those select the counters.
func (ch *chain) rateLimitName(p *plugin, limitBy string) string {
	switch {
	case p.route != nil:
		return "route-" + p.route.name
	case p.service != nil:
		return "service-" + p.service.name
	case limitBy == "service" && ch.route.service != nil:
		return "global-" + ch.route.service.name
	}
	return "global"
}

// rateLimitKey converts the option limit_by to the key by which requests are counted, or "" for the policy's default.
// It reports a value that has only an approximate equivalent.
func (ch *chain) rateLimitKey(p *plugin, limitBy string) string {
	config := p.config
	switch limitBy {
	case "ip":
		return "{client_ip}"
	case "service":
		return "all"
	case "consumer", "credential":
		return ch.consumerLimitKey(p, limitBy)
	case "header":
		if strings.EqualFold(config.text("header_name"), "Host") {
			return "{host}"
		}
		if headerName.MatchString(config.text("header_name")) {
			config.reportHeadersDroppedByCaddy("header_name", config.text("header_name"))
			return "{header." + config.text("header_name") + "}"
		}
	}

	p.converter.report(
		Omitted, config.line("limit_by"), "%s: limit_by %s; requests count by client address", p.label, limitBy,
	)
	return "{client_ip}"
}

// consumerLimitKey is [chain.rateLimitKey] for the values "consumer" and "credential".
func (ch *chain) consumerLimitKey(p *plugin, limitBy string) string {
	placeholder := ch.identity.consumerNamePlaceholder
	if limitBy == "credential" && placeholder == userPlaceholder {
		return "{http.auth.user.key}"
	}

	// The consumer's name may be taken from the identity header: on this route, or on another that shares the limit.
	sharedWithHeaderRoute := placeholder != "" && p.route == nil && p.converter.identifiesByHeader
	if placeholder != identityHeaderPlaceholder && !sharedWithHeaderRoute {
		return ""
	}
	if limitBy == "credential" {
		p.converter.report(
			Omitted, p.config.line("limit_by"),
			"%s: limit_by credential needs key-auth alone; requests count by consumer", p.label,
		)
	}
	return identityHeaderPlaceholder
}

// placeholderLike matches what Caddy would expand or reject in a response body. A JSON object does not match.
var placeholderLike = regexp.MustCompile("\\{[^{}\"]+\\}|\\{\\$|\\\\[{}]|`")

// convertTermination converts the plugin request-termination to a step that responds, always or if a trigger is
// present.
func convertTermination(p *plugin, result *conversion) {
	respond, status := terminationResponse(p)

	trigger := p.config.text("trigger")
	switch {
	case trigger == "":
		result.alwaysResponds = true
		respond.guard = status >= 400
	case headerName.MatchString(trigger): // it responds only if a header or query parameter has that name
		p.config.reportHeadersDroppedByCaddy("trigger", trigger)
		respond.when = or("header({"+quote(trigger)+": '*'})", "query({"+quote(trigger)+": '*'})")
	default:
		p.reportUnsupported(result, mayRestrictRequests, "trigger")
	}
	result.steps = []step{respond}
}

// terminationResponse returns the step that sends the response of a request-termination plugin, and its status.
func terminationResponse(p *plugin) (respond step, status int) {
	config := p.config
	status = config.integer("status_code", 503)
	body := config.text("body")
	contentType := config.text("content_type")
	if status < 200 || status > 599 {
		config.reportInvalid("status_code", "must be from 200 to 599")
	}

	message := config.text("message")
	// Prefer a response with a body, because one from the directive "error" would not get the headers that the plugin
	// response-transformer adds.
	if message == "" && status >= 400 {
		message = http.StatusText(status)
	}
	if body == "" && message != "" {
		body = string(toJSON(options{{"message", message}}))
		contentType = ""
	}

	quotedType, ok := caddyfileToken(cmp.Or(contentType, "application/json"))
	if !ok || placeholderLike.MatchString(body) {
		p.converter.report(
			Omitted, p.startLine, "%s: the body has braces that Caddy reads as a placeholder; only the status is sent",
			p.label,
		)
		body = ""
	}

	switch {
	case body != "":
		return caddyStep("header Content-Type "+quotedType, fmt.Sprintf("respond * `%s` %d", body, status)), status
	case status >= 400:
		return caddyStep("error " + strconv.Itoa(status)), status
	}
	return caddyStep("respond " + strconv.Itoa(status)), status
}

// convertRedirect converts the plugin redirect.
func convertRedirect(p *plugin, result *conversion) {
	location := p.config.text("location")
	status := p.config.integer("status_code", 301)
	suffix := ""
	u, err := url.Parse(location)
	if err != nil || u.Scheme == "" || u.Host == "" {
		p.config.reportInvalid("location", "must be an absolute URL")
		return
	}

	if p.config.boolean("keep_incoming_path", false) {
		location = u.Scheme + "://" + u.Host
		suffix = "{uri}"
	}

	quoted, _ := caddyfileToken(location)
	needsQuotes := quoted != location
	isRedirectStatus := status/100 == 3
	if needsQuotes || !isRedirectStatus {
		p.reportUnsupported(result, mayRestrictRequests, "location")
		return
	}
	result.steps = []step{caddyStep("redir " + location + suffix + " " + strconv.Itoa(status))}
	result.alwaysResponds = true
}

var (
	// dropBlankHeader matches Lua that only removes a request header if it is blank, as Supabase's does.
	dropBlankHeader = regexp.MustCompile(`^local (\w+) = kong\.request\.get_header\("([\w-]+)"\) ` +
		`if (\w+) == nil or (\w+) == "" or (\w+):find\("\^%s\*\$"\) then kong\.service\.request\.clear_header\("([\w-]+)"\) end$`)
	// mayReject matches Lua that can replace a response or hide a part of it.
	mayReject = regexp.MustCompile(`exit|error|assert|status|clear_header|ngx|require|load`)
)

// droppedIfBlank returns the request header that Lua code removes when it is blank, if the code does nothing else.
func droppedIfBlank(code string) (header string, ok bool) {
	m := dropBlankHeader.FindStringSubmatch(code)
	if m == nil {
		return "", false
	}

	local := m[1]
	read := m[2]
	cleared := m[6]
	testsWhatItRead := m[3] == local && m[4] == local && m[5] == local
	return read, testsWhatItRead && read == cleared && headerName.MatchString(read)
}

// convertFunction converts the plugins pre-function and post-function, whose options map Kong's phases, such as access,
// to Lua code. Apart from one known snippet, the code is only reported, and closes the route if it may reject requests.
func convertFunction(p *plugin, result *conversion) {
	for _, phase := range p.config.keys {
		for _, node := range p.config.scalars(phase.Value) {
			convertLua(p, result, phase.Value, node.Value, node.Line)
		}
	}
}

// convertLua converts or reports one piece of Lua code, which begins at line and runs in the given phase.
func convertLua(p *plugin, result *conversion, phase, source string, line int) {
	code := strings.Join(strings.Fields(source), " ")
	if header, ok := droppedIfBlank(code); ok && phase == "access" {
		isBlank := "{header." + header + `}.matches('^\\s*$')`
		result.steps = append(result.steps, caddyStep("request_header -"+header).onlyIf(isBlank))
		return
	}

	// Code in header_filter is known to be harmless only if it also has no variable of the Kong file, which
	// markerPattern finds.
	isHarmlessFilter := phase == "header_filter" && !mayReject.MatchString(code) && !markerPattern.MatchString(code)
	if phase == "log" || isHarmlessFilter {
		p.converter.report(Omitted, line, "%s: Lua in the phase %s; rewrite it as a module", p.label, phase)
		return
	}

	finding := p.converter.report(
		Blocked, line, "%s: Lua in the phase %.64s may be a guard; rewrite it as a module", p.label, phase,
	)
	result.blockers = append(result.blockers, finding)
}
