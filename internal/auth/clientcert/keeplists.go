package clientcert

import (
	"encoding/pem"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// KeepCRLs returns the clientCRL with which incoming undoes no revocation of stored, and the issuers of the lists that
// it has kept for that. A stored list stays if incoming still trusts its CA, and has no successor for it. If none has
// to stay, the result is incoming.ClientCRL. Both domains must be valid, but stored may be nil.
//
// A file that lacks a list, or has an older one, yields exactly stored.ClientCRL, so it is no change.
func KeepCRLs(stored, incoming *resource.Domain) (clientCRL string, keptIssuers []string) {
	if stored == nil || stored.ClientCRL == "" || stored.ClientCRL == incoming.ClientCRL {
		return incoming.ClientCRL, nil
	}
	before := parseTrust(stored)
	after := parseTrust(incoming)

	var merged, kept strings.Builder
	for _, list := range before.crls {
		switch {
		case after.hasList(list):
			merged.WriteString(list.pem())
		case !after.replaces(&list, before) && acceptsList(incoming, list):
			merged.WriteString(list.pem())
			kept.WriteString(list.pem())
			keptIssuers = append(keptIssuers, list.Issuer)
		}
	}
	if len(keptIssuers) == 0 {
		return incoming.ClientCRL, nil
	}

	// An outdated list must not join its successor, which may have ended a hold.
	successors := parseTrust(&resource.Domain{ClientCA: incoming.ClientCA, ClientCRL: kept.String()})
	for _, list := range after.crls {
		if !before.hasList(list) && !successors.replaces(&list, after) {
			merged.WriteString(list.pem())
		}
	}

	slices.Sort(keptIssuers)
	return merged.String(), slices.Compact(keptIssuers)
}

// acceptsList reports whether a CA of a domain has signed a list, so that the list is valid in its clientCRL.
func acceptsList(d *resource.Domain, list CRL) bool {
	_, err := (&resource.Domain{ClientCA: d.ClientCA, ClientCRL: list.pem()}).RevocationLists()
	return err == nil
}

func (t *trust) hasList(list CRL) bool {
	return slices.ContainsFunc(t.crls, func(own CRL) bool { return own.Fingerprint == list.Fingerprint })
}

// pem returns the list in the form in which a domain stores it.
func (c *CRL) pem() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: c.der}))
}
