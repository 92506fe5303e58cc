package lint

import (
	"net/netip"
	"strings"
)

// These rules are about values that decode, but probably not as intended.
var (
	EmptyOption = define("empty-option",
		"An option is `null` or an empty list, and counts as not set.",
		"Give it a value, or remove it.")
	RepeatedOption = define("repeated-option",
		"An option is given twice in a Caddyfile, and only one value is used.",
		"Remove one.")
	UnexpandedVariable = define("unexpanded-variable",
		"An option has a variable or placeholder that nothing replaces, so its name is used as the value.",
		"In a resource file, write `{env.NAME}` and pass `-e` or `--env NAME`. In a Caddyfile, write `{$NAME}`. "+
			"Otherwise, write a fixed value.")
)

var (
	literalValue = define("literal-value",
		"A value looks like a pattern, an expression or a list, but is compared as it is written.",
		"Write a list of exact values, or a single name where the option takes only one.")
	addressRange = define("address-range",
		"A range such as `10.1.2.3/8` covers far more than the address that it names.",
		"Write the start of the range, as in `10.0.0.0/8`, or one address without the slash, as in `10.1.2.3`.")
)

// isExplicitlyEmpty reports whether an option was given as a list without items.
func isExplicitlyEmpty(list []string) bool { return list != nil && len(list) == 0 }

// checkRanges warns about each CIDR range whose address is not the first of the range.
func (fs *Findings) checkRanges(option string, list []string) {
	for _, text := range list {
		if prefix, err := netip.ParsePrefix(text); err == nil && prefix != prefix.Masked() {
			fs.Add(addressRange, option, "reads %s in %s as the whole range %s: write that, or %s for one address",
				text, option, prefix.Masked(), prefix.Addr())
		}
	}
}

// looksLikeList reports whether a single name was probably meant as several, or as a pattern.
func looksLikeList(name string) bool { return name == "" || strings.ContainsAny(name, "*,") }
