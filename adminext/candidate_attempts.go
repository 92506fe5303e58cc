package adminext

import (
	"net/url"
	"regexp"
	"slices"
	"strconv"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

var awaitedURLSyntax = regexp.MustCompile(`^(service/.+):(\d{1,4})$`)

// parseAwaitedURLs parses awaitUrl into a record that has its awaited changes already.
func parseAwaitedURLs(query url.Values, record *candidate.Record) error {
	if !query.Has("awaitUrl") {
		return nil
	}

	record.AwaitedURLs = map[string][]int{}
	for _, text := range query["awaitUrl"] {
		match := awaitedURLSyntax.FindStringSubmatch(text)
		if match == nil || !slices.Contains(record.Awaited, match[1]) {
			return resource.Errorf(
				resource.BadRequest,
				"awaitUrl must be a service of await and a position in its urls, such as service/shop/pay:0, not %q",
				text,
			)
		}

		service := match[1]
		position, _ := strconv.Atoi(match[2]) // the pattern has checked it
		record.AwaitedURLs[service] = append(record.AwaitedURLs[service], position)
	}
	return nil
}
