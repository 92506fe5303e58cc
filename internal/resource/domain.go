package resource

import (
	"errors"
	"math"
	"slices"
	"strconv"
)

var domainKind = Kind{
	Name:           "domain",
	Plural:         "domains",
	Aliases:        []string{"dom"},
	Scope:          InNamespace,
	AffectsRouting: true,
	MaxBody:        defaultMaxBody,
	Help:           "Host names that belong to a namespace, and their TLS certificates.",
	New:            func() Object { return &Domain{TLS: TLSAuto} },
	Examples: map[string][]string{
		"create": {
			"shop 'patterns=shop.example.com,*.shop.example.com'",
			"shop patterns=shop.example.com cert@=shop.pem key@=shop.key",
		},
		"set": {"shop cert@=shop.pem key@=shop.key"},
	},
}

// The values of a domain's field tls, which say for which names Caddy obtains certificates.
const (
	// TLSAuto obtains certificates for the exact names.
	TLSAuto = "auto"
	// TLSEach also obtains one for each matching name that a client asks for.
	TLSEach = "each"
	// TLSOff obtains none.
	TLSOff = "off"
)

// MaxPatterns is how many patterns one domain may have.
const MaxPatterns = 1000

// maxPorts is how many ports one domain may have. Its patterns are indexed once for each.
const maxPorts = 64

// Domain assigns the requests for some hosts to a namespace. Its fields are described by their help tags. Package
// change encrypts PrivateKey before it is stored.
type Domain struct {
	Name        string   `json:"name" dgate:"required" help:"Name of the domain."`
	Namespace   string   `json:"namespace" dgate:"default=default" help:"Namespace whose routes serve the hosts."`
	Patterns    []string `json:"patterns" dgate:"required" label:"Hosts" help:"Hosts: example.com, *.example.com, api.*, *shop*, * or /regular expression/. Case-insensitive."`
	Ports       []int    `json:"ports,omitempty" help:"Local ports of the server. If set, the domain applies only to sites with by_port on these ports."`
	Priority    int      `json:"priority" help:"If several domains match a host, the highest priority wins. Domains of different namespaces must not tie; within one, the name that sorts last wins."`
	Cert        string   `json:"cert" dgate:"quiet" label:"Certificate" help:"Certificate chain, leaf first: PEM or base64-encoded PEM. It must cover the patterns. It replaces automatic certificates for the domain's hosts that it covers."`
	PrivateKey  string   `json:"key" dgate:"secret" label:"Private key" help:"Private key: PEM or base64-encoded PEM. Returned as **redacted**; sending that back keeps the stored key."`
	DefaultCert bool     `json:"defaultCert,omitempty" label:"Default certificate" help:"Also serve cert in handshakes without a server name, or with one that gets no other certificate. Among several such domains, priority decides."`
	TLS         string   `json:"tls" dgate:"default=auto,choices=auto|each|off" help:"On-demand certificates. auto: for exact names; each: also one per name under a wildcard such as *.example.com; off: none."`
	Prefetch    bool     `json:"prefetch,omitempty" help:"Obtain certificates for exact names as soon as the domain is stored, instead of at the first TLS handshake."`
	ClientCA    string   `json:"clientCA,omitempty" dgate:"quiet" label:"Client CAs" help:"Certificates of the CAs that issue client certificates: PEM or base64-encoded PEM. The site needs the option client_certificates."`
	ClientCRL   string   `json:"clientCRL,omitempty" dgate:"quiet" label:"Revocation lists" help:"Certificate revocation lists (CRLs) of CAs in clientCA: PEM, base64-encoded PEM or DER, or DER from a file. The certificates that they list are not valid."`
	ClientAuth  string   `json:"clientAuth,omitempty" dgate:"choices=required|optional|insecure" label:"Client certificates" help:"Needs clientCA. required (the default): admit only clients with a valid certificate; optional: also those without one; insecure: also those with an invalid one."`
	Tags        []string `json:"tags,omitempty" help:"Free-form labels, visible to modules."`
	Meta        `json:"-"`
}

// Key implements [Object].
func (d *Domain) Key() Key { return Key{Kind: "domain", Namespace: d.Namespace, Name: d.Name} }

// SetKey implements [Object].
func (d *Domain) SetKey(k Key) { d.Namespace, d.Name = k.Namespace, k.Name }

// Validate implements [Object]. It normalizes cert and key, so that they contain only the PEM blocks of the
// certificates and of the key.
func (d *Domain) Validate() error {
	d.Patterns = withoutDuplicates(d.Patterns)
	d.Tags = withoutDuplicates(d.Tags)
	errs := checkNameNamespaceAndTags(d.Name, d.Namespace, d.Tags)
	patterns, patternErrs := d.checkPatterns()
	errs = append(errs, patternErrs...)
	errs = append(errs, normalizeEnum("tls", &d.TLS, "must be auto, each or off", TLSAuto, TLSEach, TLSOff))
	errs = append(errs, d.checkPorts()...)
	errs = append(errs, d.normalizeClientTrust(), d.checkClientAuth())
	if d.DefaultCert && d.Cert == "" {
		errs = append(errs, Invalid("defaultCert", "", "needs cert and key"))
	}
	return errors.Join(append(errs, d.checkCertificate(patterns)...)...)
}

// checkPatterns returns the parsed patterns, or their errors.
func (d *Domain) checkPatterns() ([]HostPattern, []error) {
	switch {
	case len(d.Patterns) == 0:
		return nil, []error{Invalid("patterns", "", "are required")}
	case len(d.Patterns) > MaxPatterns:
		return nil, []error{Invalid("patterns", "", "must not be more than %d", MaxPatterns)}
	}

	parsed := make([]HostPattern, len(d.Patterns))
	var errs []error
	for i, text := range d.Patterns {
		var err error
		if parsed[i], err = ParseHostPattern(text); err != nil {
			errs = append(errs, Invalid(indexPath("patterns", i), text, "%s", err))
		}
	}

	if len(errs) > 0 {
		return nil, errs
	}
	return parsed, nil
}

func (d *Domain) checkPorts() (errs []error) {
	if len(d.Ports) > maxPorts {
		return []error{Invalid("ports", "", "must not be more than %d", maxPorts)}
	}
	for i, port := range d.Ports {
		if port < 1 || port > math.MaxUint16 {
			errs = append(errs, Invalid(indexPath("ports", i), strconv.Itoa(port), "must be between 1 and 65535"))
		} else if slices.Contains(d.Ports[:i], port) {
			errs = append(errs, Invalid(indexPath("ports", i), strconv.Itoa(port), "is listed twice"))
		}
	}
	return errs
}

// PortsOrZero returns the ports of the domain, or only 0 if it has none. Domains compete for hosts only if they share
// one of these numbers.
func (d *Domain) PortsOrZero() []int {
	if len(d.Ports) == 0 {
		return []int{0}
	}
	return d.Ports
}

// References implements [Object].
func (d *Domain) References() []Reference { return []Reference{namespaceRef(d.Namespace)} }
