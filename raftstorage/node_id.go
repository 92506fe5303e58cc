package raftstorage

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
)

// loadOrCreateServerID reads this server's ID, or generates one if the data directory has no log yet. The ID is not
// configurable, because a server that lost its directory must get a new one. Under the old ID, it could vote twice in a
// term or be counted as having entries that it lost.
func loadOrCreateServerID(cfg Config, hasNoLog bool) (string, error) {
	path := cfg.path(serverIDFile)
	data, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", fmt.Errorf("data directory: %w", err)
	}
	if id := strings.TrimSpace(string(data)); id != "" { // an empty file counts as missing
		return id, nil
	}

	if !hasNoLog {
		return "", disk.WrapAsDamage(fmt.Errorf(
			"%s is missing, but there is a log: restore the data directory from a backup", path,
		))
	}

	id := newServerID()
	const syncToDisk = true
	if err := atomicfile.Write(path, []byte(id+"\n"), syncToDisk); err != nil {
		return "", fmt.Errorf("data directory: %w", err)
	}
	return id, nil
}

// newServerID returns the host name, for readability, followed by eight random hex digits.
func newServerID() string {
	host, err := os.Hostname()
	if err != nil {
		host = "node"
	}

	slug := strings.Trim(strings.Map(func(r rune) rune {
		if (r >= 'a' && r <= 'z') || (r >= '0' && r <= '9') {
			return r
		}
		return '-'
	}, strings.ToLower(host)), "-")
	return cmp.Or(slug[:min(len(slug), 32)], "node") + "-" + randomHex(4)
}

// randomHex returns n random bytes as 2n hex digits.
func randomHex(n int) string {
	b := make([]byte, n)
	rand.Read(b) //nolint:errcheck // never fails, by contract
	return hex.EncodeToString(b)
}
