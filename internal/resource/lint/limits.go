package lint

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// BackupWithoutUsage is the rule for a restore that cannot bring back what was billed.
var BackupWithoutUsage = define("backup-without-usage",
	"The backup has calendar quotas or `llm` steps, but no usage data. Either nothing was counted, or a node ran "+
		"0.4.0 or earlier. On new nodes, quotas and the usage report start at zero.",
	"To bill for the time before the restore, use an exported report, the access log or the provider's figures.")

// QuotaCountsConsumer is the rule for a backup of 0.12.0 or earlier with a quota that the upgrade changes.
var QuotaCountsConsumer = define("quota-counts-consumer",
	"A route needs both an API key and a user's login. Its calendar quota has counted each user, and counts the "+
		"key's consumer after the upgrade. Only `caddy dgate check` reports this, for the backup of an older release.",
	"To keep counting users, set `by: \"{http.auth.user.id}\"` before you upgrade.")

var (
	unstableLimitKey = define("unstable-limit-key",
		"The value of a rate limit's `by` can change between requests of the same client, whose count then starts "+
			"again at zero.",
		"Count by `{client_ip}` or `{http.auth.user.id}`, and give plans their limits with `plans`.")
	unnamedQuota = define("unnamed-quota",
		"A rate limit with a calendar period has no `name`. Renaming its resource or editing its `when` resets the "+
			"quota of all clients, and starts a new row in the usage report.",
		"Set `name`. That also resets the quota, so if the limit is in use, do it when a period begins.")
	misspelledPlan = define("misspelled-plan",
		"A consumer's plan looks like a misspelling of one that a rate limit lists, so the consumer gets the default "+
			"limit.",
		"Correct the plan.")
)

// barePlaceholder matches a placeholder without its braces.
var barePlaceholder = regexp.MustCompile(`^(client_ip$|(http|header|query|cookie|vars)\.)`)

// wordsForAll are the constants in the option "by" that say that all clients are meant to share one limit. Caddy's own
// rate limiter calls that static.
var wordsForAll = []string{"all", "*", "everyone", "global", "shared", "static", "total"}

// ephemeralPlaceholders lists the placeholders that change with each request or connection.
var ephemeralPlaceholders = []string{"http.request.remote", "http.request.remote.port", "http.request.uuid"}

// RateLimit has the options of the policy rate-limit or concurrency.
type RateLimit struct {
	By                string
	Unset             []string // the placeholders in By that no request sets
	Plans             []string
	HasCalendarWindow bool // the window is a calendar period
	Named             bool // the option name is set
	LacksNameOption   bool // the policy has no option called name
	Place             Place
}

// Place says where a policy is used.
type Place struct {
	// Site is true for a directive in a Caddyfile.
	Site bool
	// HasRouteForPath reports whether a route of the namespace matches a path. It is nil unless a route is being
	// checked.
	HasRouteForPath func(path string) bool
}

// Findings returns the warnings about the options.
func (l RateLimit) Findings() Findings {
	f := l.keyFindings()
	f.addIf(l.HasCalendarWindow && !l.Named, unnamedQuota, "name",
		"has a calendar period but no name, so an edit or a rename can restart its counts at zero: set name")
	for _, plan := range l.Plans {
		f.addIf(looksLikeList(plan), literalValue, "plans",
			"compares plans with %q literally: list each plan; limit applies to all others", plan)
	}
	return f
}

// keyFindings returns the warnings about the option "by", the key by which the policy counts requests.
func (l RateLimit) keyFindings() Findings {
	f := l.constantKeyFindings()

	keyInputs := policyinfo.ReadsOf(l.By)
	f = append(f, l.pathParamFindings(keyInputs.Params)...)
	for _, name := range l.Unset {
		isBuiltIn := strings.HasPrefix(name, "http.") // a site can define any other placeholder
		f.addIf(isBuiltIn, unknownPlaceholder, "by", unsetInByMessage, policyinfo.FormatPlaceholder(name))
		f.addIf(name == "ip" || name == "user", unknownPlaceholder, "by",
			"ignores {%s} in by unless the site defines it: write {client_ip} or {http.auth.user.id}", name)
	}
	f = append(f, droppedHeaderFindings(droppedHeader, "by", keyInputs.Headers...)...)

	keyReads := func(name string) bool { return slices.Contains(keyInputs.Placeholders, name) }
	if i := slices.IndexFunc(ephemeralPlaceholders, keyReads); i >= 0 {
		f.Add(unstableLimitKey, "by",
			"does not limit clients, because {%s} changes with each connection: write {client_ip}",
			ephemeralPlaceholders[i])
	}
	if l.HasCalendarWindow && keyReads("http.auth.user.id") && keyReads("http.auth.user.plan") {
		f.Add(
			unstableLimitKey,
			"by",
			"forgets a user's usage when the plan changes, because by has the plan: remove it, and set limits with plans",
		)
	}
	return f
}

// constantKeyFindings refuses an option "by" that has no placeholder, unless it is unset or one of [wordsForAll].
func (l RateLimit) constantKeyFindings() (f Findings) {
	hasPlaceholder := strings.Contains(l.By, "{") && strings.Contains(l.By, "}")
	if l.By == "" || slices.Contains(wordsForAll, strings.ToLower(l.By)) || hasPlaceholder {
		return nil
	}

	const constantMessage = "counts all clients together, because by is a constant: "
	if barePlaceholder.MatchString(l.By) {
		f.Add(Defect, "by", constantMessage+"write {%s}", l.By)
	} else {
		f.Add(Defect, "by",
			constantMessage+`write "{client_ip}" to count by address, remove by to count by user, or write all`)
	}
	return f
}

const unsetInByMessage = "ignores %s in by, because no request sets it: check its spelling"

// pathParamFindings reports the path parameters in the option "by" that some or all requests lack.
func (l RateLimit) pathParamFindings(params []string) (f Findings) {
	missingMessage := "ignores {path.%s} in by on routes without the parameter {%[1]s}: put it on the routes, " +
		"with a name to share the counters"
	if l.LacksNameOption {
		missingMessage = "ignores {path.%s} in by on routes without the parameter {%[1]s}: put it on the routes"
	}

	// A step of a namespace or service may run on routes without the parameter. That of a route is checked in
	// routes.go.
	isInherited := !l.Place.Site && l.Place.HasRouteForPath == nil
	for _, name := range params {
		// A site has no routes, and so no path parameters.
		f.addIf(l.Place.Site, unknownPlaceholder, "by", unsetInByMessage, "{path."+name+"}")
		f.addIf(isInherited, missingParameter, "by", missingMessage, name)
	}
	return f
}

// MisspelledPlanFindings reports a consumer whose plan is almost one that the rate limits list. Other unlisted plans
// are normal.
func MisspelledPlanFindings(c *resource.Consumer, listed []string) (f Findings) {
	if slices.Contains(listed, c.Plan) {
		return nil
	}
	nearest := resource.ClosestMatch(c.Plan, listed)
	f.addIf(nearest != "" && isMisspelling(c.Plan, nearest), misspelledPlan, "plan",
		"no rate limit lists the plan %s, so it gets the default limit; did you mean %s?", c.Plan, nearest)
	return f.AttributedTo(c.Key())
}

// isMisspelling reports whether two similar names differ only in case, in the order of letters, or by one extra letter.
// Names such as tier1 and tier10, or team and test, are different plans.
func isMisspelling(a, b string) bool {
	// Compare the sorted letters, so that their order does not matter.
	longer := bytes.ToLower([]byte(a))
	shorter := bytes.ToLower([]byte(b))
	slices.Sort(longer)
	slices.Sort(shorter)
	if len(longer) < len(shorter) {
		longer, shorter = shorter, longer
	}

	// Find the first difference. The rest must be equal once the letter at that place is left out of the longer name.
	i := 0
	for i < len(shorter) && longer[i] == shorter[i] {
		i++
	}

	areWords := len(shorter) > 2 && !strings.ContainsAny(a+b, "0123456789")
	nearlySameLetters := i == len(longer) || bytes.Equal(longer[i+1:], shorter[i:])
	return strings.EqualFold(a, b) || (areWords && nearlySameLetters)
}
