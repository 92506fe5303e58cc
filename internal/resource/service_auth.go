package resource

import (
	"crypto/tls"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/textproto"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/pemfile"
)

// Credential is the field `credential` of a service.
type Credential struct {
	// Secret is the name of the secret with the value.
	Secret string `json:"secret"`
	// Header gets the bare value. If it is empty, the value is a bearer token.
	Header string `json:"header"`
}

// CredentialOf returns the credential of a valid service. Its Secret is empty if there is none.
func CredentialOf(s *Service) (c Credential) {
	if s.Credential != nil {
		_ = json.Unmarshal(s.Credential, &c) // Validate has checked it
	}
	return c
}

// HeaderName returns the canonical name of the header that carries the credential.
func (c Credential) HeaderName() string {
	if c.Header == "" {
		return "Authorization"
	}
	return textproto.CanonicalMIMEHeaderKey(c.Header)
}

// HeaderValue returns the header's value for the value of the secret. The error completes "the secret …".
func (c Credential) HeaderValue(secret string) (string, error) {
	// Editors may add a byte order mark and a final newline.
	value := strings.TrimSpace(strings.TrimPrefix(secret, "\ufeff"))
	if value == "" || strings.ContainsFunc(value, func(r rune) bool { return (r < ' ' && r != '\t') || r == 0x7f }) {
		return "", errors.New("must have one line without control characters")
	}
	if c.Header == "" {
		return "Bearer " + value, nil
	}
	return value, nil
}

// ParseClientCertificate parses the secret that `clientCertificate` names. The error completes "the secret …", and
// never quotes it.
func ParseClientCertificate(secret string) (*tls.Certificate, error) {
	const noField = "" // only the problem of the error is used
	blocks, err := decodePEM(noField, secret, MaxSecretSize)
	if fieldErr, ok := errors.AsType[*FieldError](err); ok {
		return nil, errors.New(fieldErr.Problem)
	}

	var chain []byte
	for _, block := range blocks {
		if block.Type == "CERTIFICATE" {
			chain = append(chain, pem.EncodeToMemory(block)...)
		}
	}
	if chain == nil {
		return nil, errors.New("must have a certificate in PEM, beside its private key")
	}

	key, err := pemfile.PrivateKey(blocks)
	if err != nil {
		return nil, err
	}
	cert, err := tls.X509KeyPair(chain, pem.EncodeToMemory(key))
	if err != nil {
		return nil, errors.New("must have the private key of its first certificate")
	}
	return &cert, nil
}

// CertificateDateProblem says why upstreams will reject a client certificate at the time now, or returns "".
func CertificateDateProblem(cert *tls.Certificate, now time.Time) string {
	switch leaf := cert.Leaf; {
	case leaf == nil:
	case now.After(leaf.NotAfter):
		return "has a certificate that expired on " + leaf.NotAfter.UTC().Format(time.RFC3339)
	case now.Before(leaf.NotBefore):
		return "has a certificate that is not valid before " + leaf.NotBefore.UTC().Format(time.RFC3339)
	}
	return ""
}

// secretUses lists the secrets that the service's own fields name.
func (s *Service) secretUses() (uses []SecretUse) {
	secretKey := func(name string) Key { return Key{Kind: "secret", Namespace: s.Namespace, Name: name} }
	if c := CredentialOf(s); c.Secret != "" {
		uses = append(uses, SecretUse{
			Field:                "credential.secret",
			Secret:               secretKey(c.Secret),
			DescribeValueProblem: c.valueProblem,
		})
	}
	if s.ClientCertificate != "" {
		uses = append(uses, SecretUse{
			Field:                "clientCertificate",
			Secret:               secretKey(s.ClientCertificate),
			DescribeValueProblem: clientCertificateProblem,
		})
	}
	return uses
}

// unusableSecretFormat describes the error of a secret that a service cannot use.
const unusableSecretFormat = "%s; requests get 503 until it is replaced"

// valueProblem says why the value of a secret cannot be sent as the credential, or returns "".
func (c Credential) valueProblem(secret string) string {
	if _, err := c.HeaderValue(secret); err != nil {
		return fmt.Sprintf(unusableSecretFormat, err)
	}
	return ""
}

// clientCertificateProblem says why the value of a secret does not work as a client certificate now, or returns "".
func clientCertificateProblem(secret string) string {
	cert, err := ParseClientCertificate(secret)
	if err != nil {
		return fmt.Sprintf(unusableSecretFormat, err)
	}
	return CertificateDateProblem(cert, time.Now())
}

// maxCredentialSize bounds the JSON of the field `credential`, in bytes.
const maxCredentialSize = 1 << 10

// checkAuth validates `credential` and `clientCertificate`. Errors do not quote them, because a user may have put a
// secret's value where its name belongs.
func (s *Service) checkAuth() []error {
	return append(s.checkClientCertificate(), s.checkCredential()...)
}

func (s *Service) checkClientCertificate() []error {
	switch {
	case s.ClientCertificate == "":
		return nil
	case checkName("", s.ClientCertificate) != nil:
		return errorListAt("clientCertificate", secretNameProblem)
	case !slices.ContainsFunc(s.URLs, usesTLS):
		return errorListAt("clientCertificate", "has no effect: none of urls begins with https or wss")
	}
	return nil
}

// checkCredential normalizes the JSON of `credential`, and validates it.
func (s *Service) checkCredential() []error {
	errs := normalizeOptionalJSON("credential", &s.Credential, maxCredentialSize)
	if errs != nil || s.Credential == nil {
		return errs
	}

	var members map[string]any
	if json.Unmarshal(s.Credential, &members) != nil {
		return errorListAt("credential", `must be an object such as {"secret": "orders-key"}`)
	}
	if _, ok := members["secret"]; !ok {
		errs = errorListAt("credential.secret", "is required")
	}
	return append(errs, credentialShape().check("credential", members)...)
}

const secretNameProblem = "must be the name of a secret, not its value"

func credentialShape() shape {
	return objectShape(map[string]shape{
		"header": stringShape(credentialHeaderProblem),
		"secret": {schema: jsonSchema{"type": "string"}, check: func(at string, v any) []error {
			if name, _ := v.(string); checkName("", name) != nil {
				return errorListAt(at, secretNameProblem)
			}
			return nil
		}},
	})
}

// credentialHeaderProblem returns "" for the name of a header that reaches the upstream unchanged, and otherwise what
// is wrong with it.
func credentialHeaderProblem(name string) string {
	switch textproto.CanonicalMIMEHeaderKey(name) {
	case "Host", "Connection", "Content-Length", "Expect", "Keep-Alive", "Proxy-Connection", "Te", "Trailer",
		"Transfer-Encoding", "Upgrade":
		return "is a header that HTTP itself uses: choose another, such as X-Api-Key"
	}
	return httpTokenProblem(name)
}
