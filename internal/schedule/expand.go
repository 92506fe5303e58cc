package schedule

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"
)

// Extended reports whether a valid schedule has an interval in days or a step over a whole field, which nodes
// below feature level 12 cannot parse.
func Extended(text string) bool {
	expanded, err := expand(text)
	return err == nil && expanded != text
}

// split separates the time zone prefix, if any, from the other words.
func split(text string) (zone string, words []string) {
	words = strings.Fields(text)
	if len(words) > 0 && strings.Contains(words[0], "TZ=") {
		return words[0], words[1:]
	}
	return "", words
}

// expand rewrites the forms that the cron parser rejects. It returns any other text unchanged.
func expand(text string) (string, error) {
	zone, words := split(text)
	if len(words) == 2 && words[0] == "@every" && strings.Contains(words[1], "d") {
		if zone != "" {
			return "", fmt.Errorf("@every counts days in UTC; for local midnight, use %s @daily", zone)
		}
		interval, err := parseDays(words[1])
		return "@every " + interval.String(), err
	}
	if len(words) != len(fields) {
		return text, nil
	}
	// A step of exactly one cycle means what it says. A longer one, such as */90, would not, and stays an error.
	for i, word := range words {
		switch fields[i].name + " " + word {
		case "minutes */60", "minutes 0/60", "minutes 0-59/60", "hours */24", "hours 0/24", "hours 0-23/24":
			words[i] = "0"
		case "months */12", "months 1/12", "months 1-12/12":
			words[i] = "1"
		default:
			continue
		}
		text = strings.TrimSpace(zone + " " + strings.Join(words, " "))
	}
	return text, nil
}

// parseDays parses a duration that starts with a number of days, such as 1d or 1d12h.
func parseDays(text string) (time.Duration, error) {
	days, rest, _ := strings.Cut(text, "d")
	hours, daysErr := time.ParseDuration(days + "h")
	extra, restErr := time.ParseDuration("0s" + rest)
	if daysErr != nil || restErr != nil || strings.TrimLeft(days, "0123456789.") != "" {
		return 0, fmt.Errorf("%s is not an interval like 1d or 1d12h", text)
	}
	if hours > (math.MaxInt64-extra)/24 {
		return 0, errors.New("the interval must be shorter than 292 years")
	}
	return 24*hours + extra, nil
}
