package reimport

import (
	"cmp"
	"regexp"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// derivedKeyName matches the names that the conversion for a project gives to keys.
var derivedKeyName = regexp.MustCompile(`-[0-9a-f]{8}(-\d+)?$`)

// importRevocationTime is found in old data: it is the expiry, in Unix time, that imports up to 0.11.0 gave to a key
// that the files no longer had. Any other expiry was set by the user.
const importRevocationTime = 1

// CopyStoredSettings copies from stored to imported resources the settings that a Kong file cannot express: the expiry
// of a key, and the plan, data and suspension of a consumer. It warns about keys that therefore stay expired.
// usernames maps the name of each imported consumer to its username in Kong.
func CopyStoredSettings(stored, imported []resource.Object, usernames map[string]string) lint.Findings {
	warnings := copyKeySettings(stored, imported)
	copyConsumerSettings(stored, imported, usernames)
	return warnings
}

// copyKeySettings is the part of [CopyStoredSettings] for API keys, which it matches by their hashes.
func copyKeySettings(stored, imported []resource.Object) (warnings lint.Findings) {
	keysByHash := map[string]*resource.APIKey{}
	for _, old := range OfType[*resource.APIKey](stored) {
		keysByHash[old.Hash] = old
	}

	for _, k := range OfType[*resource.APIKey](imported) {
		old := keysByHash[k.Hash]
		if old == nil {
			continue
		}
		// Two keys cannot share a hash, so adopt a key from an import without a project by keeping its name.
		if !derivedKeyName.MatchString(old.Name) {
			k.Name = old.Name
		}
		if old.ExpiresAt.Unix() != importRevocationTime { // an import's own revocation is undone
			k.ExpiresAt = old.ExpiresAt
		}
		if k.ExpiresAt.HasPassed(time.Now()) {
			warnings = append(warnings, lint.ImportKeepsRevocation.At(
				k.Key(), "", "%s stays expired; remove it from the file, or clear its expiresAt", k.Key(),
			))
		}
	}
	return warnings
}

// copyConsumerSettings is the part of [CopyStoredSettings] for consumers. It matches them by name, or else by their
// username in Kong, because an earlier import may have named them differently.
func copyConsumerSettings(stored, imported []resource.Object, usernames map[string]string) {
	consumersByUsername := map[string]*resource.Consumer{}
	for _, old := range OfType[*resource.Consumer](stored) {
		if username := usernameOf(old); username != "" {
			consumersByUsername[username] = old
		}
	}

	byKey := indexByKey(stored)
	for _, c := range OfType[*resource.Consumer](imported) {
		sameName, _ := byKey[c.Key()].(*resource.Consumer)
		if old := cmp.Or(sameName, consumersByUsername[usernames[c.Name]]); old != nil {
			c.Plan = old.Plan
			c.Data = dataWithoutImportMark(old)
			c.Suspended = old.Suspended
		}
	}
}
