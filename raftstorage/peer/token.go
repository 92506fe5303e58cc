package peer

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
)

// tokenPrefix starts every join token. Its digit is the version of the token format.
const tokenPrefix = "dgate1"

// Token holds everything that a node needs to join a cluster. Its text form is a single string:
// "dgate1:<cluster>:<secret>:<address>,<address>".
type Token struct {
	// Cluster is the name of the cluster.
	Cluster string
	// Secret is the text of the cluster's secret, so the token must be kept secret too.
	Secret string
	// Addresses lists the addresses of members, as host:port.
	Addresses []string
}

// ParseToken parses a join token. Its errors do not include the token's secret.
func ParseToken(text string) (Token, error) {
	text = strings.TrimSpace(text)
	prefix, rest, _ := strings.Cut(text, ":")
	if prefix != tokenPrefix {
		if strings.HasPrefix(prefix, "dgate") && len(prefix) < 10 { // a token of another format version
			return Token{}, fmt.Errorf("token: its format is %q, this version of DGate reads %q", prefix, tokenPrefix)
		}
		return Token{}, fmt.Errorf("token: must begin with %q; `dgate-cli cluster token` prints one", tokenPrefix+":")
	}

	parts := strings.SplitN(rest, ":", 3)
	if len(parts) < 3 {
		return Token{}, fmt.Errorf(
			"token: must be %s:<cluster>:<secret>:<addresses>, but a part is missing", tokenPrefix,
		)
	}
	escapedCluster, escapedSecret, addresses := parts[0], parts[1], parts[2]
	var t Token
	var err error
	if t.Cluster, err = url.QueryUnescape(escapedCluster); err != nil {
		return Token{}, errors.New("token: the name of the cluster is damaged")
	}
	if err := CheckName(t.Cluster); err != nil {
		return Token{}, fmt.Errorf("token: %w", err)
	}

	if t.Secret, err = url.QueryUnescape(escapedSecret); err != nil {
		return Token{}, errors.New("token: the secret is damaged")
	}
	if _, err := ParseSecret(t.Secret); err != nil {
		return Token{}, fmt.Errorf("token: the secret %w", err)
	}

	for address := range strings.SplitSeq(addresses, ",") {
		_, port, err := net.SplitHostPort(address)
		if err != nil || port == "" || strings.ContainsAny(address, " \t\r\n") {
			return Token{}, fmt.Errorf("token: the address %q must be host:port", address)
		}
		t.Addresses = append(t.Addresses, address)
	}
	return t, nil
}

// String returns the token in the form that [ParseToken] accepts, including the unredacted secret.
func (t Token) String() string {
	addresses := strings.Join(t.Addresses, ",")
	return strings.Join([]string{tokenPrefix, url.QueryEscape(t.Cluster), url.QueryEscape(t.Secret), addresses}, ":")
}

// CheckName validates the name of a cluster. The name becomes a part of certificates, so it has 1 to 63 letters,
// digits, hyphens, underscores and dots, begins and ends with a letter or digit, and has no two dots in a row.
func CheckName(cluster string) error {
	const alphanumeric = decimals + lowers + uppers
	validLength := cluster != "" && len(cluster) <= 63
	validCharacters := strings.Trim(cluster, alphanumeric+"-_.") == ""
	validPunctuation := strings.Trim(cluster, "-_.") == cluster && !strings.Contains(cluster, "..")
	if !validLength || !validCharacters || !validPunctuation {
		return fmt.Errorf(
			"the name of the cluster, %.70q, must have 1 to 63 letters, digits, hyphens, underscores and dots, and begin and end with a letter or digit",
			cluster,
		)
	}
	return nil
}
