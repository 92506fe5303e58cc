package node

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const (
	// minSecretLen is the length from which a secret is looked for in an error. Shorter ones match by chance.
	minSecretLen = 4
	// secretPartLen is the length from which a part of a secret is hidden, such as one line or one member of its JSON.
	secretPartLen = 8
	// maxJobErrorLen bounds the search for secrets. A run's record keeps even less of its error.
	maxJobErrorLen = 2 << 10
)

// jobError returns the error of a scheduled run, for all who may read its namespace. A job has no client, so only what
// the module can read from secrets and the environment is hidden. secretGeneration is that at the start of the run.
func (n *Node) jobError(ctx context.Context, module resource.Key, runErr error, secretGeneration uint64) string {
	scriptErr, ok := errors.AsType[*js.Error](runErr)
	if !ok {
		return runErr.Error()
	}

	// These are all secrets, not only those that this run has read: a VM can keep one from an earlier run, and an
	// upstream can repeat the credential of its service.
	secrets, readErr := n.Data.SecretValues(ctx, module.Namespace)
	generation, generationErr := n.Data.SecretGeneration(ctx)
	if readErr != nil || generationErr != nil || generation != secretGeneration {
		// The run may have had a value that is not known now.
		return n.Gateway.SafeScheduledReason(module, scriptErr)
	}

	shown := *scriptErr
	shown.Message = hideSecrets(shown.Message, slices.AppendSeq(secrets, maps.Values(n.scriptEnv(ctx))))
	return shown.Error()
}

// hideSecrets replaces the secrets in a message, and their longer parts, with "[secret]".
func hideSecrets(message string, secrets []string) string {
	message = message[:min(len(message), maxJobErrorLen)]
	hidden := make([]bool, len(message))
	for _, secret := range secrets {
		for _, spelling := range spellingsOf(strings.TrimSpace(secret)) {
			markParts(hidden, message, spelling)
		}
	}

	var shown strings.Builder
	for i := range len(message) {
		if !hidden[i] {
			shown.WriteByte(message[i])
		} else if i == 0 || !hidden[i-1] {
			shown.WriteString("[secret]")
		}
	}
	return shown.String()
}

// spellingsOf returns a secret as it is, and in the usual encodings.
func spellingsOf(secret string) []string {
	if len(secret) < minSecretLen {
		return nil
	}

	quoted := strconv.Quote(secret)
	escaped := quoted[1 : len(quoted)-1]
	spellings := []string{secret, escaped, url.QueryEscape(secret), hex.EncodeToString([]byte(secret))}
	// Base64 encodes groups of three bytes, so the result depends on what precedes the secret, such as a user's name.
	for skipped := range 3 {
		spellings = append(spellings, base64.RawStdEncoding.EncodeToString([]byte(secret[skipped:])))
	}
	return slices.DeleteFunc(spellings, func(spelling string) bool { return len(spelling) < minSecretLen })
}

// markParts sets hidden[i] for each byte of message that belongs to a part of secret, or to all of a short one.
func markParts(hidden []bool, message, secret string) {
	partLen := min(len(secret), secretPartLen)
	for start := 0; start+partLen <= len(message); start++ {
		if strings.Contains(secret, message[start:start+partLen]) {
			for i := range partLen {
				hidden[start+i] = true
			}
		}
	}
}
