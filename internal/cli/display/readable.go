package display

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// SimplifyForTable rewrites resources for a table on a terminal: durations are written like 2m, a route's split is
// shown as its services with their percentages, and the steps in "use" are reduced to their names.
func SimplifyForTable(kind *resource.Kind, data json.RawMessage) (json.RawMessage, error) {
	rows, err := ParseRows(WithDurationUnits(kind, data))
	if err != nil {
		return nil, err
	}

	for _, row := range rows {
		route := resource.Route{Split: row["split"]}
		if kind.Name == "route" && route.Split != nil {
			var percentages []string
			for _, share := range route.Shares() {
				percentages = append(percentages, fmt.Sprintf("%s %.4g%%", share.Service, share.Percent))
			}
			row["service"] = JSONString(strings.Join(percentages, ", "))
			delete(row, "split")
		}

		var steps []json.RawMessage
		if json.Unmarshal(row["use"], &steps) == nil {
			if row["use"], err = json.Marshal(stepNames(steps)); err != nil {
				return nil, err
			}
		}
	}
	return resource.MarshalUnescaped(rows)
}

// WithDurationUnits replaces the durations in a resource or a list of resources, which are in nanoseconds, with strings
// such as 5s.
func WithDurationUnits(kind *resource.Kind, data json.RawMessage) json.RawMessage {
	var list []json.RawMessage
	if json.Unmarshal(data, &list) == nil {
		for i := range list {
			list[i] = WithDurationUnits(kind, list[i])
		}
		data, _ = resource.MarshalUnescaped(list) // the items are valid JSON
		return data
	}

	members, err := ParseObject(data)
	if err != nil {
		return data
	}
	for i, m := range members {
		var d time.Duration
		f, ok := kind.FieldByName(m.Name)
		isDuration := ok && f.Type == "duration"
		if isDuration && json.Unmarshal(m.Value, &d) == nil && d != 0 {
			members[i].Value = JSONString(Duration(d))
		}
	}
	return ObjectOf(members)
}

// Duration formats a duration as it would be typed: 2m instead of 2m0s.
func Duration(d time.Duration) string {
	text := d.String()
	if d%time.Minute == 0 {
		text = strings.TrimSuffix(text, "0s")
	}
	if d%time.Hour == 0 {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// stepNames returns the names of the policies in steps. A step is an object whose member is named after its policy,
// besides members such as "when" that qualify the step.
func stepNames(steps []json.RawMessage) (names []string) {
	for _, step := range steps {
		members, _ := ParseObject(step) // the server sends objects
		for _, m := range members {
			if !slices.Contains([]string{"when", "guard", "public", "origin", "servesRefused"}, m.Name) {
				names = append(names, m.Name)
			}
		}
	}
	return names
}

// Size formats a number of bytes.
func Size(n int64) string {
	if n < 1<<20 {
		return fmt.Sprintf("%d bytes", n)
	}
	return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20))
}

// LastUse formats the last use of a key. missing are the nodes that did not respond, and may have seen a use.
func LastUse(key traffic.KeyUse, missing []string) string {
	if len(missing) > 0 {
		return cmp.Or(LocalTime(key.LastUsed), "unknown")
	}
	return cmp.Or(LocalTime(key.LastUsed), "no use recorded")
}

// JoinFirstFew joins the first five names, and says how many more there are.
func JoinFirstFew(names []string) string {
	const shown = 5
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

// LocalTime formats a time in the local zone. The zero time is empty.
func LocalTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format(time.DateTime)
}
