package kong

import (
	"slices"
	"strings"
)

// forwardedHeadersDirectives sets the headers that Kong overwrites and Caddy does not. An upstream may trust them.
const forwardedHeadersDirectives = `request_header X-Real-IP {client_ip}
request_header X-Forwarded-Path {http.request.orig_uri}
request_header X-Forwarded-Path [?].* ""
`

// trustedProxy is the condition that the peer is one of trusted_proxies, which correspond to Kong's trusted_ips.
const trustedProxy = "{vars.trusted_proxy} == true"

// forwardedHeaderSteps returns the steps that run forwardedHeadersDirectives, and set X-Forwarded-Port unless a trusted
// proxy has sent it.
func forwardedHeaderSteps() []step {
	port := caddyStep("request_header X-Forwarded-Port {http.request.local.port}")
	return []step{
		{policy: "caddy", options: forwardedHeadersDirectives},
		port.onlyIf(not(and(trustedProxy, "header({'X-Forwarded-Port': '*'})"))),
	}
}

// reportHeadersDroppedByCaddy reports a field that relies on request headers which Caddy drops, because of an
// underscore or a dot in their names.
func (o *object) reportHeadersDroppedByCaddy(field string, headers ...string) {
	if strings.ContainsAny(strings.Join(headers, ""), "_.") {
		o.converter.report(
			Omitted, o.line(field), "%s: %s has a header that Caddy drops, unless the global option servers lists it "+
				"in expected_underscore_headers or expected_dot_headers", o.label, field,
		)
	}
}

// maxMappingSize bounds the directives that set one header for all consumers, in bytes. Each request runs them.
const maxMappingSize = 12 << 10

// consumerHeaders are the steps that describe the consumer to the upstream. They read its name in identityHeader.
type consumerHeaders struct{ ids, groups, username []step }

// addConsumerHeaderSteps adds the steps of [consumerHeaders] to the chain. They are built once for all routes.
func (ch *chain) addConsumerHeaderSteps(rules acl) {
	c := ch.route.converter
	if ch.identity.consumerNamePlaceholder == "" {
		return
	}

	if c.consumerHeaderSteps == nil {
		username := c.restoreUsernames()
		id := c.mapHeader("X-Consumer-ID", "id", func(u *consumer) string { return u.text("id") })
		customID := c.mapHeader(
			"X-Consumer-Custom-ID",
			"custom_id",
			func(u *consumer) string { return u.text("custom_id") },
		)
		c.consumerHeaderSteps = &consumerHeaders{username: username, ids: slices.Concat(id, customID)}
	}

	// The groups need steps of their own, unless key-auth sends the consumer's tags and those equal the groups.
	if rules.sendGroups && (c.tagsDifferFromGroups || ch.identity.consumerNamePlaceholder != userPlaceholder) {
		if c.consumerHeaderSteps.groups == nil {
			c.consumerHeaderSteps.groups = c.mapHeader("X-Consumer-Groups", aclList, func(u *consumer) string {
				return percentDecode(strings.Join(u.groups, ", "))
			})
		}
		ch.steps = append(ch.steps, c.consumerHeaderSteps.groups...)
	}
	ch.steps = slices.Concat(ch.steps, c.consumerHeaderSteps.ids, c.consumerHeaderSteps.username)
}

// mapHeader returns the steps that set a header to a field of the authenticated consumer. If the values cannot be
// written as directives, it reports that and returns no steps. The result is never nil, so that callers can cache it.
func (c *converter) mapHeader(header, field string, valueOf func(*consumer) string) []step {
	var values []string
	namePatternsByValue := map[string][]string{}
	directiveBytes := 0

	for _, cons := range c.consumers {
		text := valueOf(cons)
		if text == "" {
			continue
		}
		value, ok := caddyfileToken(strings.ReplaceAll(text, "$", "$$")) // $$ is a literal $ in a replacement
		directiveBytes += len(cons.name)
		if namePatternsByValue[value] == nil {
			values = append(values, value)
			directiveBytes += len("request_header " + header + value)
		}

		if !ok || text[0] == '=' || directiveBytes > maxMappingSize {
			c.report(
				Omitted, cons.line(field),
				"%s: %s has unsupported characters, or too many consumers have it; upstreams do not get Kong's %s",
				cons.label, field, header,
			)
			return []step{}
		}
		namePatternsByValue[value] = append(namePatternsByValue[value], literalRegexp(cons.name))
	}

	if values == nil {
		return []step{}
	}
	return headerMappingSteps(header, values, namePatternsByValue)
}

// headerMappingSteps returns the steps that set a header to the one of values whose patterns match the consumer's name.
//
// The header first gets = and the consumer's name, which is then replaced by the value. No value begins with =, so only
// one replacement applies. If none has, the last step removes the header.
func headerMappingSteps(header string, values []string, namePatternsByValue map[string][]string) []step {
	lines := []string{"request_header " + header + " =" + identityHeaderPlaceholder}
	for _, value := range values {
		names := strings.Join(namePatternsByValue[value], "|")
		lines = append(lines, "request_header "+header+" `^=("+names+")$` "+value)
	}
	removeUnmapped := caddyStep("request_header -" + header).onlyIf("{header." + header + "}.startsWith('=')")
	return []step{caddyStep(lines...), removeUnmapped}
}

// restoreUsernames returns the step that replaces a consumer's name in identityHeader with its username in Kong, where
// the two differ. A username can equal only the name of an earlier consumer, so no value is replaced twice.
func (c *converter) restoreUsernames() []step {
	var lines []string
	directiveBytes := 0

	for _, cons := range c.consumers {
		username := cons.text("username")
		if username == "" || username == cons.name {
			continue
		}
		value, ok := caddyfileToken(strings.ReplaceAll(username, "$", "$$"))
		line := "request_header " + identityHeader + " `^" + literalRegexp(cons.name) + "$` " + value
		directiveBytes += len(line)
		if !ok || directiveBytes > maxMappingSize {
			c.report(
				Omitted,
				cons.line("username"),
				"a username has unsupported characters, or too many are not valid names; %s has the consumer's name instead",
				identityHeader,
			)
			continue
		}
		lines = append(lines, line)
		cons.identityHeaderValue = username
	}

	if lines == nil {
		return nil
	}
	return []step{caddyStep(lines...)}
}
