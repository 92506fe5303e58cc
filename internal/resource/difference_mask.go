package resource

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
)

// Plans of changes end up in CI logs and pull requests, where people see them who may not read the resources. So this
// file hides values that have the name or the form of a credential.

var (
	credentialWord = regexp.MustCompile(
		`(?i)auth|key|token|secret|pass|pwd|cookie|session|signature|credential|jwt|hmac|salt|^(sig|pin)$`,
	)
	// harmlessWord matches words that merely contain a credentialWord, and names that describe a credential without
	// holding one.
	harmlessWord = regexp.MustCompile(
		`(?i)passive|bypass|keyword|authors?$|max.?tokens|^(forward_auth|access-control-.*|www-authenticate)$|` +
			`.*(url|uri|name|ttl|timeout)$`,
	)

	// credentialForm matches well-known formats of credentials. Its first group is a prefix that stays visible.
	credentialForm = regexp.MustCompile(
		`(\b(?:[Bb]earer|Basic) +)[\w.~+/=-]+|\$(?:2[a-z]?|argon2\w*)\$[^\s"]+|\beyJ[\w-]+\.[\w.-]+|` +
			`\bsk[-_][\w-]{8,}|\bdgate_[\w.-]+_[\w-]{20,}|-----BEGIN [A-Z ]*PRIVATE KEY(?s:.*)`,
	)
	urlUserInfo = regexp.MustCompile(`://[^\s/"]+@`)
	longWord    = regexp.MustCompile(`[A-Za-z0-9+]{20,}`)

	// assignment matches a name, an operator and a value, as in a query string, JSON or an expression.
	assignment = regexp.MustCompile(`([\w-]+)(=|\\?": *|\} *[=!]= *)(\\?"[^"]*"|'[^']*'|[^\s&;,"'?{}]+)`)

	// directiveWord matches one token of a Caddyfile line.
	directiveWord = regexp.MustCompile(`"(?:\\.|[^"\\])*"|\S+`)
	// nameWord matches a header, a variable or a placeholder. Its group is the last part of the name.
	nameWord = regexp.MustCompile(`^"?[+>?]?(?:\{[\w.]+\.)?([\w-]+)\}?"?$`)
	// onlyPlaceholders matches arguments that only refer to a value.
	onlyPlaceholders = regexp.MustCompile(`^(?:[\s"]|Bearer|\{[\w.-]+\})*[{*]?\s*$`)
)

// freeFormMembers are the JSON members within which users choose the names. Elsewhere, names such as key-auth and
// secret are DGate's own, and their values are not credentials.
var freeFormMembers = []string{"options", "data", "proxy", "headers", "params", "caddy"}

func isCredentialName(name string) bool {
	return credentialWord.MatchString(harmlessWord.ReplaceAllString(name, ""))
}

// isCredentialPath reports whether the member names that lead to a value suggest a credential.
func isCredentialPath(path []string) bool {
	start := slices.IndexFunc(path, func(name string) bool { return slices.Contains(freeFormMembers, name) })
	return start >= 0 && slices.ContainsFunc(path[start:], isCredentialName)
}

// maskJSON replaces what may be a credential in the value at a path.
func maskJSON(path []string, value json.RawMessage) json.RawMessage {
	var decoded any
	dec := json.NewDecoder(bytes.NewReader(value))
	dec.UseNumber()
	if dec.Decode(&decoded) != nil {
		return nil
	}

	masked, _ := MarshalUnescaped(maskValue(path, decoded)) // it was decoded from JSON, so it encodes
	return masked
}

// maskValue replaces what may be a credential in a decoded JSON value. It modifies lists in place.
func maskValue(path []string, value any) any {
	if _, isBool := value.(bool); isBool || value == nil {
		return value
	}
	if isCredentialPath(path) {
		return Redacted
	}

	switch value := value.(type) {
	case map[string]any:
		masked := make(map[string]any, len(value))
		for _, name := range sortedKeys(value) {
			masked[maskCredentialsIn(name)] = maskValue(append(slices.Clip(path), name), value[name])
		}
		return masked
	case []any:
		for i := range value {
			value[i] = maskValue(path, value[i])
		}
	case string:
		if slices.Contains(path, "caddy") { // the value is Caddyfile text
			return maskDirectives(maskCredentialsIn(value))
		}
		return maskCredentialsIn(value)
	}
	return value
}

// maskCredentialsIn replaces the parts of any text that look like a credential.
func maskCredentialsIn(text string) string {
	text = credentialForm.ReplaceAllString(text, "${1}"+Redacted)
	text = urlUserInfo.ReplaceAllString(text, "://"+Redacted+"@")

	text = assignment.ReplaceAllStringFunc(text, func(pair string) string {
		// The groups are the name, the operator and the value.
		if parts := assignment.FindStringSubmatch(pair); isCredentialName(parts[1]) {
			return parts[1] + parts[2] + Redacted
		}
		return pair
	})

	// A long word with digits is probably random.
	return longWord.ReplaceAllStringFunc(text, func(word string) string {
		if strings.ContainsAny(word, "0123456789") {
			return Redacted
		}
		return word
	})
}

// maskDirectives replaces what follows the name of a credential in Caddyfile text: the rest of its line, and the block
// that the line opens, such as that of basic_auth.
func maskDirectives(text string) string {
	lines := strings.Split(text, "\n")
	inCredentialBlock := false
	for i, line := range lines {
		content := strings.TrimSpace(line)
		inCredentialBlock = inCredentialBlock && content != "}"
		if inCredentialBlock && content != "" {
			lines[i] = strings.Replace(line, content, Redacted, 1)
			continue
		}

		nameEnd, found := credentialNameEnd(line)
		if !found {
			continue
		}
		if !onlyPlaceholders.MatchString(line[nameEnd:]) {
			lines[i] = line[:nameEnd] + " " + Redacted
		}
		inCredentialBlock = strings.HasSuffix(content, "{")
	}
	return strings.Join(lines, "\n")
}

// credentialNameEnd returns the offset after the first token of a Caddyfile line that names a credential.
func credentialNameEnd(line string) (end int, found bool) {
	for _, bounds := range directiveWord.FindAllStringIndex(line, -1) {
		wordStart, wordEnd := bounds[0], bounds[1]
		if m := nameWord.FindStringSubmatch(line[wordStart:wordEnd]); m != nil && isCredentialName(m[1]) {
			return wordEnd, true
		}
	}
	return 0, false
}
