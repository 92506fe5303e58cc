package schedule

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/duration"
)

var (
	// daysPattern matches an interval that has days or weeks.
	daysPattern = regexp.MustCompile(`(?i)[\d. ][dw]`)
	// plainDaysPattern matches the intervals in days that are stored as they are written, such as 1d and 1d12h.
	plainDaysPattern = regexp.MustCompile(`^@every\s+[\d.]+d([\d.]+([nuµμm]?s|m|h))*$`)
)

// Canonical returns a schedule in the form in which it is stored: "@every 1 week" becomes "@every 168h0m0s". With
// another form, unchanged resource files would differ from the store.
func Canonical(text string) string {
	expanded, err := rewriteForCron(text)
	if err == nil && strings.Contains(text, "@every") && !plainDaysPattern.MatchString(text) {
		return expanded
	}
	return text
}

// cutZone separates the time zone prefix, if any, from the other words.
func cutZone(text string) (zone string, words []string) {
	words = strings.Fields(text)
	if len(words) > 0 && strings.Contains(words[0], "TZ=") {
		return words[0], words[1:]
	}
	return "", words
}

// rewriteForCron rewrites the forms that the cron parser rejects: intervals in days or words, and steps over a whole
// field. It returns any other text unchanged.
func rewriteForCron(text string) (string, error) {
	zone, words := cutZone(text)
	if len(words) >= 2 && words[0] == "@every" {
		return rewriteInterval(text, zone, strings.Join(words[1:], " "))
	}

	if len(words) != len(cronFields) {
		return text, nil
	}

	// A step of exactly one cycle, such as */60 for minutes, selects only the field's first value. A longer one, such
	// as */90, would not mean "every 90 minutes", and stays an error.
	rewritten := false
	for i, word := range words {
		switch cronFields[i].name + " " + word {
		case "minutes */60", "minutes 0/60", "minutes 0-59/60", "hours */24", "hours 0/24", "hours 0-23/24":
			words[i] = "0"
			rewritten = true
		case "months */12", "months 1/12", "months 1-12/12":
			words[i] = "1"
			rewritten = true
		}
	}
	if !rewritten {
		return text, nil
	}
	return strings.TrimSpace(zone + " " + strings.Join(words, " ")), nil
}

// rewriteInterval is [rewriteForCron] for a text that consists of a zone, which may be "", @every and an interval.
func rewriteInterval(text, zone, interval string) (string, error) {
	if _, err := duration.Parse(interval); err != nil {
		return "", fmt.Errorf("the interval %w", err)
	}

	portable := duration.Portable(interval)
	if portable == interval {
		return text, nil
	}
	if zone != "" && daysPattern.MatchString(interval) {
		return "", fmt.Errorf("@every counts days in UTC; for local midnight, use %s @daily", zone)
	}
	return strings.TrimSpace(zone + " @every " + portable), nil
}
