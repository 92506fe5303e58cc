// Package cluster parses the `cluster` option of the dgate app, from a Caddyfile or JSON. Clustering itself is
// implemented in package raftstorage.
package cluster

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/store/keyring"
	"github.com/dgate-io/caddy-dgate/raftstorage"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// Cluster replicates resources, documents and secrets across several Caddy nodes with Raft. Any node
// accepts writes, and each keeps serving its last known state when it cannot reach the others.
//
// Nodes communicate over one TLS port and authenticate with a shared secret. Placeholders such as
// `{env.DGATE_CLUSTER_SECRET}` are allowed everywhere; one that expands to nothing is an error. Every
// option can change in a reload.
type Cluster struct {
	// The cluster name, the same on all nodes. Nodes with a different name are rejected. Default: `dgate`.
	Name string `json:"name,omitempty"`

	// The display name of this node. Default: the hostname.
	NodeName string `json:"node_name,omitempty"`

	// The shared secret that authenticates nodes: at least 32 bytes as base64 or hex, as printed by
	// `dgate-cli cluster token --new`, or a passphrase of at least 16 characters. It grants full access.
	// Default: none; the node is then reachable only from its own machine, and no node can join it.
	Secret string `json:"secret,omitempty"`

	// Previous secrets, for rotation. They are still accepted from other nodes and used for decryption.
	SecretPrevious []string `json:"secret_previous,omitempty"`

	// A join token with the cluster's name, secret and member addresses, as printed by `dgate-cli cluster
	// token` on a member. It replaces `name` and `secret`; addresses in `join` are added to its own.
	Token string `json:"token,omitempty"`

	// The address to listen on, `host:port` or `:port`. Default: `:7373`, or `127.0.0.1:7373` as
	// long as there is neither a secret nor certificates.
	Listen string `json:"listen,omitempty"`

	// The address at which other nodes reach this one, `host:port` or `host`. It must not be a loopback
	// address unless `listen` is one. Default: the address of `listen`, or this machine's first
	// non-loopback address.
	Advertise string `json:"advertise,omitempty"`

	// Members of the cluster to join: `host:port`, `dns://name:port` for all addresses of a name, or
	// `srv://_dgate._tcp.name`. They are resolved on each attempt and may include this node, so all nodes
	// can share one list. A new node retries until it finds a member; an existing member does not need the
	// list. A placeholder may expand to several addresses, separated by commas or spaces.
	Join []string `json:"join,omitempty"`

	// The number of nodes that bootstrap a new cluster if there is none to join: 1, 3 or 5. Each must find
	// all the others through `join`, and they must be a majority of that list, or two clusters could form.
	// Default: a node without `join` bootstraps alone, and one with `join` never bootstraps.
	Expect int `json:"expect,omitempty"`

	// `voter` nodes form the Raft quorum: writes need a majority of them. Those that the quorum does not need are
	// spares. `edge` nodes never vote: they serve all traffic and forward writes to the leader. Default: `voter`.
	Role string `json:"role,omitempty"`

	// Whether this node leaves the cluster when Caddy stops, other than by a reload. For nodes that
	// do not come back, such as those of an autoscaler. Default: false.
	LeaveOnExit bool `json:"leave_on_exit,omitempty"`

	// Custom certificates for mutual TLS, instead of those derived from the secret.
	TLS *TLS `json:"tls,omitempty"`
}

// TLS names the PEM files for mutual TLS between nodes. They are reloaded when they change. Any
// certificate from the CA that allows both server and client authentication is accepted, so use a
// dedicated CA or set `verify_name`. Without a secret, `encryption_key` is required and must be the
// same on all nodes.
type TLS struct {
	// The CA that signed the certificates of all nodes.
	CA string `json:"ca,omitempty"`
	// This node's certificate, valid for both server and client authentication.
	Cert string `json:"cert,omitempty"`
	// Its private key.
	Key string `json:"key,omitempty"`
	// A DNS name or URI that every node's certificate must be valid for. Default: any.
	VerifyName string `json:"verify_name,omitempty"`
}

// kekLabel is the label for deriving the key-encryption key from the cluster secret.
const kekLabel = "dgate/kek/v1"

// Resolve expands the placeholders in c, validates it, and converts it to the store's cluster settings. version is
// the software version that this node reports. Resolve returns nil if c is nil, which means a standalone node. Errors
// name the invalid option and never include a secret.
func Resolve(c *Cluster, version string) (*raftstorage.Cluster, error) {
	if c == nil {
		return nil, nil //nolint:nilnil // nil means standalone
	}

	cluster, given, err := expandOptions(c)
	if err != nil {
		return nil, err
	}
	cluster.Version = version

	secret, err := applyJoinToken(cluster, given)
	if err != nil {
		return nil, err
	}
	if err := applySecrets(cluster, secret, given.previousSecrets); err != nil {
		return nil, err
	}
	if err := checkTLSFiles(cluster.Files); err != nil {
		return nil, err
	}
	return cluster, cluster.Check()
}

// credentials holds the options that contain secrets, expanded but not yet parsed.
type credentials struct {
	secret          string
	previousSecrets []string
	token           string
}

// expandOptions expands the placeholders in c, and returns the cluster settings apart from the credentials. The error
// lists every placeholder that cannot be expanded, and an unknown role.
func expandOptions(c *Cluster) (*raftstorage.Cluster, credentials, error) {
	var errs []error
	expand := func(option, text string) string {
		const errOnEmpty, errOnUnknown = true, true
		value, err := caddy.NewReplacer().ReplaceOrErr(text, errOnEmpty, errOnUnknown)
		if err != nil {
			errs = append(errs, fmt.Errorf("cluster: %s: %w", option, err))
		}
		return value
	}

	cluster := &raftstorage.Cluster{
		Name:        expand("name", c.Name),
		NodeName:    expand("node_name", c.NodeName),
		Listen:      expand("listen", c.Listen),
		Advertise:   expand("advertise", c.Advertise),
		Expect:      c.Expect,
		LeaveOnExit: c.LeaveOnExit,
	}
	given := credentials{secret: expand("secret", c.Secret), token: expand("token", c.Token)}
	for _, text := range c.SecretPrevious {
		given.previousSecrets = append(given.previousSecrets, expand("secret_previous", text))
	}

	isSeparator := func(r rune) bool { return r == ',' || r == ' ' || r == '\n' || r == '\t' }
	for _, text := range c.Join { // a placeholder may expand to several addresses
		cluster.Join = append(cluster.Join, strings.FieldsFunc(expand("join", text), isSeparator)...)
	}

	switch role := expand("role", c.Role); role {
	case "", string(raftstorage.Voter):
	case string(raftstorage.Edge):
		cluster.Edge = true
	default:
		errs = append(errs, fmt.Errorf(
			"cluster: role must be %s or %s, not %q", raftstorage.Voter, raftstorage.Edge, role,
		))
	}

	if c.TLS != nil {
		cluster.Files = &peer.Files{
			CA:         expand("tls ca", c.TLS.CA),
			Cert:       expand("tls cert", c.TLS.Cert),
			Key:        expand("tls key", c.TLS.Key),
			VerifyName: expand("tls verify_name", c.TLS.VerifyName),
		}
	}
	return cluster, given, errors.Join(errs...)
}

// applyJoinToken takes the cluster's name and additional join addresses from the join token, and returns the token's
// secret. It fails if the name or secret option is also set. Without a token, it returns the secret option.
func applyJoinToken(cluster *raftstorage.Cluster, given credentials) (secret string, err error) {
	if given.token == "" {
		return given.secret, nil
	}

	decoded, err := text.DecodeCredential(given.token) // it also strips spaces and quotes
	if err != nil {
		return "", fmt.Errorf("cluster: the file or variable of token: %w", err)
	}
	token, err := peer.ParseToken(decoded)
	if err != nil {
		return "", fmt.Errorf("cluster: %w", err)
	}
	if given.secret != "" || cluster.Name != "" {
		return "", errors.New(
			"cluster: token already contains a name and a secret; set either token, or name and secret",
		)
	}

	cluster.Name = token.Cluster
	cluster.Join = append(cluster.Join, token.Addresses...)
	return token.Secret, nil
}

// applySecrets parses the current and the previous secrets into cluster.
func applySecrets(cluster *raftstorage.Cluster, current string, previous []string) (err error) {
	if current != "" {
		if cluster.Secret, err = peer.ParseSecret(current); err != nil {
			return fmt.Errorf("cluster: secret %w", err)
		}
	}

	if len(previous) > 0 && current == "" {
		return errors.New("cluster: secret_previous is for secret rotation and requires secret")
	}
	for _, text := range previous {
		secret, err := peer.ParseSecret(text)
		if err != nil {
			return fmt.Errorf("cluster: secret_previous %w", err)
		}
		cluster.Previous = append(cluster.Previous, secret)
	}
	return nil
}

// checkTLSFiles loads the certificates, so that caddy validate catches invalid ones.
func checkTLSFiles(files *peer.Files) error {
	if files == nil {
		return nil
	}
	for _, f := range []struct{ option, path string }{{"ca", files.CA}, {"cert", files.Cert}, {"key", files.Key}} {
		if f.path == "" {
			return fmt.Errorf(
				"cluster: tls needs three files, and %s is missing: tls { ca <file> cert <file> key <file> }", f.option,
			)
		}
	}

	if _, _, err := files.Read(); err != nil {
		return fmt.Errorf("cluster: tls: %w", err)
	}
	return nil
}

// KEKs derives key-encryption keys from the cluster's current and previous secrets, so that nodes can decrypt each
// other's data without the encryption_key option.
func KEKs(cluster *raftstorage.Cluster) ([]*keyring.KEK, error) {
	if cluster == nil || cluster.Secret == nil {
		return nil, nil
	}

	var keks []*keyring.KEK
	for _, secret := range append([]*peer.Secret{cluster.Secret}, cluster.Previous...) {
		key := secret.Derive(Name(cluster), kekLabel)
		kek, err := keyring.ParseKEK(hex.EncodeToString(key[:]))
		if err != nil {
			return nil, fmt.Errorf("cluster: %w", err)
		}
		keks = append(keks, kek)
	}
	return keks, nil
}

// Name returns the name of a cluster, or the default name if it has none.
func Name(cluster *raftstorage.Cluster) string {
	return cmp.Or(cluster.Name, raftstorage.DefaultClusterName)
}
