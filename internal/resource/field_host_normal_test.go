package resource

import "testing"

func TestNormalHost(t *testing.T) {
	const malformed = "malformed"
	for header, want := range map[string]string{
		"": "", "a.com": "a.com", "A.com.:80": "a.com:80", "a_b-c:": "a_b-c:", "[::1]:80": "[::1]:80",
		"[0::1%25lo]": "[::1]",
		"a.com:80:80": malformed, "a.com:8x8": malformed, "a.com..": malformed, ".a.com": malformed,
		"a..com": malformed, ".": malformed, ":80": malformed,
		"::1": malformed, "[::1": malformed, "[::1]x": malformed, "[1.2.3.4]": malformed, "a.com,b.com": malformed,
		"%61.com": malformed, "ü.com": malformed,
	} {
		got, ok := NormalizeHostHeader(header)
		if !ok {
			got = malformed
		}
		if got != want {
			t.Errorf("NormalizeHostHeader(%q) = %q, want %q", header, got, want)
		}

		if !ok || got != header {
			continue
		}
		if allocs := testing.AllocsPerRun(10, func() { NormalizeHostHeader(header) }); allocs > 0 {
			t.Errorf("NormalizeHostHeader(%q) allocates %v times, want 0 for a normalized host", header, allocs)
		}
	}
}
