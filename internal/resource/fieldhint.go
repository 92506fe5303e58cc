package resource

import (
	"slices"
	"strings"
)

// synonyms lists what the console and other gateways call a field. The first match wins.
var synonyms = []struct{ field, words string }{
	{"use", "policies policy plugins middleware steps filters auth keyauth jwt cors ratelimit"},
	{"proxy", "healthchecks loadbalancing transport headers"},
	{"payloadFile", "file filename source sourcefile src path code script main entry"},
	{"payload", "file filename source sourcefile src path code script payloadfile"},
	{"moduleType", "language lang"},
	{"data", "value secret content body metadata"},
	{"value", "data key apikey secret token"},
	{"urls", "upstream target servers endpoints backends host address"},
	{"service", "upstream backend target"},
	{"patterns", "host hostnames domain"},
	{"when", "condition if"},
	{"requestTimeout", "timeout readtimeout"},
	{"retryTimeout", "retrydelay"},
	{"cert", "certificate"},
	{"key", "privatekey"},
	{"id", "name"},
}

// folded removes the differences between naming styles, and between singular and plural.
func folded(name string) string {
	return strings.TrimSuffix(strings.ToLower(strings.ReplaceAll(strings.ReplaceAll(name, "_", ""), "-", "")), "s")
}

// FieldHint is [Hint] for the fields of a resource. It also recognizes synonyms.
func FieldHint(name, all string, fields []string) string {
	word := folded(name)
	same := func(other string) bool { return folded(other) == word }
	if i := slices.IndexFunc(fields, same); i >= 0 {
		return "; did you mean " + fields[i] + "?"
	}
	for _, s := range synonyms {
		if slices.Contains(fields, s.field) && slices.ContainsFunc(strings.Fields(s.words), same) {
			return "; did you mean " + s.field + "?"
		}
	}
	return Hint(name, all, fields)
}

// suggest completes the message about an unknown field of a kind.
func suggest(kind *Kind, name string, mode Mode) string {
	var names []string
	for _, f := range kind.Fields {
		names = append(names, f.Name)
		if mode == InFile && f.Type == "bytes" && name != f.Name+"File" {
			names = append(names, f.Name+"File")
		}
	}
	return FieldHint(name, "its fields are", names)
}
