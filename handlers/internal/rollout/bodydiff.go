package rollout

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// An excerpt has at most maxExcerpt bytes, of which excerptLead precede the first difference.
const (
	maxExcerpt  = 120
	excerptLead = 30
)

// diffBodies returns excerpts from where the bodies of the live version and the candidate (the change under test) begin
// to differ, with the secrets redacted. The result is empty if the excerpts are equal or are not text.
func diffBodies(live, cand []byte, redactor *strings.Replacer) candidate.BodyDiff {
	before := redactor.Replace(decompressed(live))
	after := redactor.Replace(decompressed(cand))

	commonPrefix := 0
	for commonPrefix < min(len(before), len(after)) && before[commonPrefix] == after[commonPrefix] {
		commonPrefix++
	}

	diff := candidate.BodyDiff{Old: excerpt(before, commonPrefix), New: excerpt(after, commonPrefix)}
	if diff.Old == diff.New || !utf8.ValidString(diff.Old+diff.New) {
		return candidate.BodyDiff{}
	}
	return diff
}

// newSecretRedactor returns a replacer that hides the secrets, also where they are escaped as in a JSON string or a
// query.
func newSecretRedactor(secrets []string) *strings.Replacer {
	var values []string
	for _, secret := range secrets {
		if value := strings.TrimSpace(secret); value != "" {
			values = append(values, value, jsonEscaped(value), url.QueryEscape(value))
		}
	}

	// The longest comes first, because one secret may begin with another.
	slices.SortFunc(values, func(a, b string) int { return len(b) - len(a) })
	var pairs []string
	for _, value := range values {
		pairs = append(pairs, value, "[secret]")
	}
	return strings.NewReplacer(pairs...)
}

// jsonEscaped returns text as JSON.stringify writes it, without the quotes.
func jsonEscaped(text string) string {
	var quoted strings.Builder
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // it cannot fail for a string
	return strings.TrimSuffix(quoted.String()[1:], "\"\n")
}

// decompressed undoes gzip, which one version may pass on while a hook of the other decodes it.
func decompressed(body []byte) string {
	if r, err := gzip.NewReader(bytes.NewReader(body)); err == nil {
		body, _ = io.ReadAll(io.LimitReader(r, maxRecordedBody)) // the beginning of a truncated body will do
	}
	return string(body)
}

// excerpt returns the whole characters around a position in text.
func excerpt(text string, at int) string {
	boundary := func(i int) int {
		for i < len(text) && !utf8.RuneStart(text[i]) {
			i++
		}
		return min(i, len(text))
	}

	from := boundary(max(0, at-excerptLead))
	to := boundary(from + maxExcerpt)
	part := text[from:to]
	if from > 0 {
		part = "…" + part
	}
	if to < len(text) {
		part += "…"
	}
	return part
}
