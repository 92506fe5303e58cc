package caddymodule

import (
	"errors"
	"fmt"
	"os"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/caddymodule/internal/cluster"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
)

// parseEncryptionKeys parses the values of the encryption_key option into key-encryption keys. An error may name a
// placeholder that expanded to nothing, but never includes a key.
func (a *App) parseEncryptionKeys(texts []string) ([]*keyring.KEK, error) {
	repl := caddy.NewReplacer()
	keks := make([]*keyring.KEK, len(texts))
	const errOnEmpty, errOnUnknown = true, true
	for i, configured := range texts {
		expanded, err := repl.ReplaceOrErr(configured, errOnEmpty, errOnUnknown)
		if err != nil {
			return nil, fmt.Errorf("encryption_key: %w", err)
		}

		if i == 0 && resource.IsUnexpandedReference(expanded) { // only the first key encrypts; the others only decrypt
			a.logger.Warn(
				"encryption_key "+resource.UnexpandedProblem+"; to rotate it, list the new key before it",
				ruleField(lint.GuessableCredential),
			)
		}

		if keks[i], err = keyring.ParseKEK(expanded); err != nil {
			return nil, fmt.Errorf("encryption_key %w", err)
		}
	}
	return keks, nil
}

// warnOfUnusedKey warns if DGATE_ENCRYPTION_KEY is set but no encryption_key is configured, since the user may expect
// the variable alone to set the key. It is not read by default, because that would change the key of existing data.
func (a *App) warnOfUnusedKey() {
	const variable = "DGATE_ENCRYPTION_KEY"
	if len(a.EncryptionKey) > 0 || os.Getenv(variable) == "" { //nolint:forbidigo // only whether it is set
		return
	}

	a.logger.Warn(
		variable+" is set but not used, so it cannot decrypt the secrets of a backup: "+
			"add encryption_key {env."+variable+"} to the global option dgate",
		ruleField(lint.UnusedEncryptionKey),
	)
}

// provisionCluster sets a.cluster from the cluster option. It also appends to a.encryptionKeys the key-encryption keys
// derived from the cluster's secrets.
func (a *App) provisionCluster() (err error) {
	if a.cluster, err = cluster.Resolve(a.Cluster, a.Version()); err != nil || a.cluster == nil {
		return err
	}

	// Files are the certificate files of the cluster's tls option.
	if a.cluster.Files != nil && a.cluster.Secret == nil && len(a.encryptionKeys) == 0 {
		return errors.New(
			"cluster: tls without a secret needs the option encryption_key, the same on all nodes: otherwise " +
				"each node would generate its own key and could not decrypt the others' secrets",
		)
	}

	if a.cluster.Secret != nil {
		a.warnOfClusterSecret(a.cluster.Secret.Text())
	}

	keks, err := cluster.KEKs(a.cluster)
	a.encryptionKeys = append(a.encryptionKeys, keks...)
	return err
}

// warnOfClusterSecret warns if secret has surrounding quotes or a byte-order mark, or is an unexpanded reference.
func (a *App) warnOfClusterSecret(secret string) {
	if text.CleanCredential(secret) != secret {
		a.logger.Warn(
			"the cluster secret includes surrounding quotes or a byte-order mark, so nodes whose secret lacks them cannot connect; docker run --env-file does not strip quotes",
		)
	}
	if resource.IsUnexpandedReference(secret) {
		a.logger.Warn(
			"the cluster secret "+resource.UnexpandedProblem+"; rotate it with secret_previous",
			ruleField(lint.GuessableCredential),
		)
	}
}
