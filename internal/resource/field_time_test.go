package resource

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"testing"
	"time"
)

func TestEveryDurationFieldTakesDays(t *testing.T) {
	count := 0
	for _, kind := range AllKinds {
		for _, f := range kind.Fields {
			if f.Type != "duration" {
				continue
			}
			count++
			obj, err := Decode(kind, fmt.Appendf(nil, `{"name":"a",%q:"1d12h"}`, f.Name), Strict)
			if err != nil {
				t.Errorf("%s.%s: %v", kind.Name, f.Name, err)
			} else if got := time.Duration(
				reflect.ValueOf(obj).Elem().FieldByIndex(f.index).Int(),
			); got != 36*time.Hour {
				t.Errorf("%s.%s is %v, want 36h", kind.Name, f.Name, got)
			}
		}
	}
	if count == 0 {
		t.Error("no field is a duration")
	}
}

// Older releases validate the stored object with Go's parser.
func TestProxyStoresGoDurations(t *testing.T) {
	const proxy = `{"stream_timeout":%q,"flush_interval":"90s","headers":{"request":{"set":{"X-timeout":["1d"]}}},` +
		`"health_checks":{"active":{"uri":"/","body":"[\"timeout\":\"1d\"]","interval":%q}}}`
	s := &Service{Name: "s", Namespace: "n", URLs: []string{"http://a"}, Proxy: fmt.Appendf(nil, proxy, "1d", "5 min")}
	want := fmt.Sprintf(proxy, "24h0m0s", "5m0s")
	if err := s.Validate(); err != nil || string(s.Proxy) != want {
		t.Errorf("got %s, %v\nwant %s", s.Proxy, err, want)
	}

	source, err := os.ReadFile("service_proxy.go") // shapes are closures, which cannot be listed
	members := regexp.MustCompile(`("\w+":)\s+durationShape\(`).FindAllSubmatch(source, -1)
	if len(members) == 0 {
		t.Fatalf("no member is a duration: %v", err)
	}

	for _, m := range members {
		got := respellDurations(fmt.Appendf(nil, `{%s"1d"}`, m[1]))
		if want := fmt.Sprintf(`{%s"24h0m0s"}`, m[1]); string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestStoredSchedule(t *testing.T) {
	for text, want := range map[string]string{
		"@every 90m":     "@every 90m",
		"@every 1d12h":   "@every 1d12h",
		"0 */24 * * *":   "0 */24 * * *",
		"@every 12h1d":   "@every 36h0m0s",
		"@every 1d1d":    "@every 48h0m0s",
		"@every 1 week":  "@every 168h0m0s",
		"@every 1d 5min": "@every 24h5m0s",
	} {
		m := &Module{Name: "m", Namespace: "n", Type: TypeScript, Payload: []byte("x"), Schedule: text}
		if err := m.Validate(); err != nil || m.Schedule != want {
			t.Errorf("%s is stored as %s, %v, want %s", text, m.Schedule, err, want)
		}
	}
}
