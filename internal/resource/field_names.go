package resource

import "strings"

// MaxNameLength is the length of the longest name, in bytes.
const MaxNameLength = 128

// checkName validates the name of a resource.
func checkName(field, name string) error {
	switch {
	case name == "":
		return Invalid(field, "", "is required")
	case len(name) > MaxNameLength:
		return Invalid(field, name, "must not be longer than %d bytes", MaxNameLength)
	case !isLetterOrDigit(name[0]):
		return Invalid(field, name, "must begin with a letter or a digit")
	}

	for i := range len(name) {
		if c := name[i]; !isLetterOrDigit(c) && c != '.' && c != '_' && c != '-' {
			return Invalid(field, name, "may only have ASCII letters, digits, '.', '_' and '-'")
		}
	}
	return nil
}

func isLetterOrDigit(c byte) bool {
	return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9')
}

// checkTags returns an error for each invalid tag.
func checkTags(tags []string) []error {
	var errs []error
	for i, tag := range tags {
		if tag == "" || len(tag) > MaxNameLength {
			errs = append(errs, Invalid(indexPath("tags", i), tag, "must have 1 to %d bytes", MaxNameLength))
			continue
		}
		if strings.ContainsFunc(tag, func(c rune) bool { return c <= ' ' || c >= 0x7f || c == ',' }) {
			errs = append(errs, Invalid(
				indexPath("tags", i), tag, "may only have printable ASCII without spaces and commas",
			))
		}
	}
	return errs
}
