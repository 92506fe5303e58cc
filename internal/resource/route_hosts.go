package resource

import "strings"

// MaxHostPathPairs limits the product of a route's hosts and patterns, because each pair is indexed.
const MaxHostPathPairs = 2048

// normalizeHosts removes repeated hosts, and validates the others.
func (r *Route) normalizeHosts() (errs []error) {
	r.Hosts = withoutDuplicates(r.Hosts)
	if len(r.Hosts) == 0 {
		r.Hosts = nil
	}
	if len(r.Hosts)*max(len(r.Paths), 1) > MaxHostPathPairs {
		return errorListAt(
			"hosts", "must not make more than %d combinations with paths; split the route", MaxHostPathPairs,
		)
	}

	seen := map[string]string{} // each host as it is written, by its canonical form
	for i, host := range r.Hosts {
		p, problem := parseRouteHost(host)
		if other, ok := seen[p.Text]; ok && problem == "" {
			problem = "is the same host as " + other
		}
		if problem != "" {
			errs = append(errs, Invalid(indexPath("hosts", i), host, "%s", problem))
			continue
		}
		seen[p.Text] = host
	}
	return errs
}

// parseRouteHost parses one of a route's hosts: an exact name, or a wildcard such as *.example.com. In the result, the
// Text of a wildcard begins with a dot, and that of a name never does. problem is "" if the host is valid.
func parseRouteHost(host string) (pattern HostPattern, problem string) {
	const badForm = "must be a name such as example.com or a wildcard such as *.example.com"
	name := strings.TrimPrefix(host, "*.")
	switch {
	case host == "*":
		return pattern, badForm + "; omit hosts to match all"
	case name == "", name[0] == '.', strings.ContainsAny(name, "*/,"), strings.Contains(name, ".."):
		return pattern, badForm
	}

	pattern, err := ParseHostPattern(host)
	switch {
	case err != nil:
		return pattern, badForm
	case pattern.HasPort(), pattern.Form == HostSuffix && strings.Contains(name, ":"):
		return pattern, "must not have a port, because hosts are compared without it"
	case pattern.NoMatchReason() != "", pattern.Form == HostExact && pattern.Text[0] == '.':
		// No request could match it, or it would pass for a wildcard.
		return pattern, badForm
	}
	return pattern, ""
}

// HostPatterns returns the parsed hosts of a valid route. Each is a [HostExact] or a [HostSuffix].
func (r *Route) HostPatterns() (patterns []HostPattern) {
	for _, host := range r.Hosts {
		p, _ := ParseHostPattern(host)
		patterns = append(patterns, p)
	}
	return patterns
}
