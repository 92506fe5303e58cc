package lint

import (
	"net/netip"
	"regexp"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// This file has the warnings of the policies that have only a few. As with all policies, each message continues a
// sentence that begins with the policy's name, and each field is an option.

var allowedButDenied = define("allowed-but-denied",
	"An `ip` step lists an address in `allow` that `deny` also covers. The address is rejected.",
	"Remove the range from `deny`: `allow` alone rejects all other addresses.")

// NamedMatcher is reported only by caddy dgate check. A server knows whether it allows named matchers.
var NamedMatcher = define("named-matcher",
	"A `caddy` step defines a matcher such as `@assets`, which a server refuses unless it has `directives *`. "+
		"Only `caddy dgate check` reports this, for resource files.",
	"Use the step's `when`, or a path as the matcher. Ignore this warning if your server has `directives *`.")

// UnusablePasswordHash is reported by the policy caddy, because it needs Caddy's tokenizer.
var UnusablePasswordHash = define("unusable-password-hash",
	"The directive `basic_auth` has a password in plain text, or a hash that Caddy cannot check, such as "+
		"htpasswd's default `$apr1$`. That user always gets 401.",
	"Make the hash with `caddy hash-password` or `htpasswd -B`. The policy `basic-auth: {secret: name}` reads "+
		"an htpasswd file from a secret, which also keeps the hashes from those who can read routes.")

// IP has the options of the policy ip.
type IP struct {
	Allow, Deny     []string
	Allowed, Denied []netip.Prefix // the same, parsed
}

// Findings returns the warnings about the options.
func (p IP) Findings() (f Findings) {
	f.checkRanges("allow", p.Allow)
	f.checkRanges("deny", p.Deny)
	f.addIf(isExplicitlyEmpty(p.Allow), OpenGuard, "allow",
		"admits every address that is not denied, because allow is an empty list: add entries, or remove it")

	isDenied := make(map[netip.Prefix]bool, len(p.Denied))
	for _, prefix := range p.Denied {
		isDenied[prefix] = true
	}
	for i, prefix := range p.Allowed {
		if outer, ok := widestRangeAround(prefix, isDenied); ok {
			f.Add(allowedButDenied, "allow",
				"rejects %s, because deny has %s and takes precedence: allow alone rejects all other addresses",
				p.Allow[i], outer)
			break // one warning is enough
		}
	}
	return f
}

// widestRangeAround returns the widest of some ranges that contains all of prefix, or false if none does.
func widestRangeAround(prefix netip.Prefix, ranges map[netip.Prefix]bool) (netip.Prefix, bool) {
	for bits := range prefix.Bits() + 1 {
		if outer, _ := prefix.Addr().Prefix(bits); ranges[outer] { // bits is valid for the address
			return outer, true
		}
	}
	return netip.Prefix{}, false
}

// CacheFindings returns the warnings about the policy cache, given its options purge and size. entrySize is how many
// bytes of size the smallest response uses.
func CacheFindings(purge []string, size, entrySize int64) (f Findings) {
	f.checkRanges("purge", purge)
	f.addIf(size > 0 && size <= 8*entrySize, Defect, "size",
		"stores almost nothing, because size is %d bytes, not a number of responses: write a size such as 64MiB", size)
	return f
}

// MirrorFindings returns the warnings about the policy mirror.
func MirrorFindings(to string) (f Findings) {
	f.addIf(strings.ContainsAny(to, "{*"), urlSyntax, "to",
		"uses the path of to literally and appends the request's path: remove placeholders and wildcards")
	return f
}

// redirToStatus matches a redir whose target Caddy takes for a matcher, and whose status it takes for the target.
var redirToStatus = regexp.MustCompile(
	`(?m)^\s*redir\s+"?(/\S*?)"?[ \t]+(3\d\d|401|permanent|temporary|html)[ \t]*(#.*)?$`,
)

// DirectiveFindings returns the warnings about the policy caddy, whose Caddyfile directives are in text. unset names
// the placeholders in text that no request has, and onRoute says whether the step belongs to a route.
func DirectiveFindings(text string, unset []string, onRoute bool) (f Findings) {
	for _, match := range redirToStatus.FindAllStringSubmatch(text, -1) {
		f.Add(Defect, "",
			"reads %s as a matcher, and redirects only that path, to %q: write redir * %[1]s %[2]s", match[1], match[2])
	}

	reads := policyinfo.ReadsOf(text)
	for _, name := range reads.Params {
		f.addIf(!onRoute, missingParameter, "", // routes.go checks the steps of a route
			"uses {path.%s}, which is empty on routes without the parameter {%[1]s}", name)
	}
	for _, name := range unset {
		f.addIf(strings.HasPrefix(name, "http.request."), unknownPlaceholder, "", // directives can define others
			"uses %s, which no request sets: check its spelling", policyinfo.FormatPlaceholder(name))
	}
	return append(f, droppedHeaderFindings(droppedHeader, "", reads.Headers...)...)
}
