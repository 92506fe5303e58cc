package resource

import (
	"slices"
	"strings"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

const synonymsOfUse = "policies policy plugins middleware steps filters"

// synonyms lists what the console and other gateways call a field. The first match wins.
var synonyms = []struct{ field, words string }{
	{"use", synonymsOfUse},
	{"payloadFile", "file filename source sourcefile src path code script main entry"},
	{"payload", "file filename source sourcefile src path code script payloadfile"},
	{"moduleType", "language lang"},
	{"schedule", "cron"},
	{"data", "value secret content body metadata"},
	{"value", "data key apikey secret token"},
	{"urls", "upstream target servers endpoints backends host address"},
	{"service", "upstream backend target"},
	{"patterns", "host hostnames domain"},
	{"hosts", "hostnames domain"},
	{"paths", "prefix uri pattern"},
	{"when", "condition if"},
	{"stripPath", "strip stripprefix"},
	{"requestTimeout", "timeout readtimeout"},
	{"retryTimeout", "retrydelay"},
	{"tlsSkipVerify", "insecure insecureskipverify"},
	{"cert", "certificate"},
	{"key", "privatekey"},
	{"expiresAt", "expiry expiration ttl"},
	{"consumer", "user owner"},
	{"plan", "tier"},
	{"tags", "labels"},
	{"id", "name"},
}

var separators = strings.NewReplacer("_", "", "-", "")

// foldName removes the differences between naming styles, and between singular and plural.
func foldName(name string) string {
	return strings.TrimSuffix(strings.ToLower(separators.Replace(name)), "s")
}

// nestedHint is the hint for a name that belongs inside a field.
type nestedHint struct{ field, text string }

// nestedNameHints has the hints for policies and proxy options, by their folded names.
var nestedNameHints = sync.OnceValue(func() map[string]nestedHint {
	hints := map[string]nestedHint{}
	policies, _ := policyinfo.List() // without them, the hint lists the fields
	for _, p := range policies {
		hints[foldName(p.Name)] = nestedHint{"use", "; " + p.Name + " is a policy: list it in use"}
	}
	for name := range proxyShape.properties() {
		hints[foldName(name)] = nestedHint{"proxy", "; did you mean " + name + " in proxy?"}
	}
	return hints
})

// FieldHint is like [SuggestionSuffix], for the fields of a resource. It also recognizes synonyms, and names that
// belong inside a field.
func FieldHint(name, listIntro string, fields []string) string {
	folded := foldName(name)
	matches := func(other string) bool { return foldName(other) == folded }
	if i := slices.IndexFunc(fields, matches); i >= 0 {
		return "; did you mean " + fields[i] + "?"
	}
	for _, s := range synonyms {
		if slices.Contains(fields, s.field) && slices.ContainsFunc(strings.Fields(s.words), matches) {
			return "; did you mean " + s.field + "?"
		}
	}

	if hint, ok := nestedNameHints()[folded]; ok && slices.Contains(fields, hint.field) {
		return hint.text
	}
	return SuggestionSuffix(name, listIntro, fields)
}

// These end the messages about options that other gateways have in another place.
const (
	routeTimeoutHint = "; timeouts belong to services: give this route a service of its own, with requestTimeout"
	weightsHint      = "; for weights, use a route's split, or set proxy.load_balancing.selection_policy to " +
		"{policy: weighted_round_robin, weights: [3, 1]}"
)

// unknownFieldHint returns the end of the message about an unknown field of a kind.
func unknownFieldHint(kind *Kind, name string, mode Mode) string {
	switch folded := foldName(name); {
	case kind.Name == "route" && strings.HasSuffix(folded, "timeout"):
		return routeTimeoutHint
	case kind.Name == "service" && folded == "weight":
		return weightsHint
	}

	var names []string
	for _, f := range kind.Fields {
		names = append(names, f.Name)
		// In a resource file, a field such as payload can also be given as a path, in payloadFile.
		if mode == StrictInFile && f.Type == "bytes" && name != f.Name+"File" {
			names = append(names, f.Name+"File")
		}
	}
	return FieldHint(name, "its fields are", names)
}
