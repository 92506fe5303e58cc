package resource

import "regexp"

// RepeatCount matches a count in a regular expression, such as {2} or {1,3}.
var RepeatCount = regexp.MustCompile(`\{\d+(,\d*)?\}`)
