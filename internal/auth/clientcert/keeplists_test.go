package clientcert

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestKeepCRLs(t *testing.T) {
	ca, other, namesake := newRoot(t, "ca"), newRoot(t, "other"), newRoot(t, "ca")
	both := ca.pem() + other.pem()
	older, list, newer := ca.listOn(1, nil, 6), ca.listOn(2, nil, 7), ca.listOn(4, nil, 8)
	ofOther, newerOfOther := other.listOn(1, nil, 7), other.listOn(2, nil, 7, 8)
	isDelta := []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 27}, Critical: true, Value: []byte{2, 1, 1}}}
	delta := ca.listOn(3, isDelta, 8)
	a, b := ca.listOn(1, partition('a'), 7), ca.listOn(2, partition('b'), 8)

	for name, tt := range map[string]struct{ stored, cas, incoming, want, wantKept string }{
		"the first list":        {"", both, list, list, ""},
		"the same list":         {list, both, list, list, ""},
		"a newer list":          {list, both, newer, newer, ""},
		"another order":         {list + ofOther, both, ofOther + list, ofOther + list, ""},
		"no list":               {list, both, "", list, "CN=ca"},
		"an older list":         {list, both, older, list, "CN=ca"},
		"none of two":           {ofOther + list, both, "", ofOther + list, "CN=ca CN=other"},
		"one of two":            {ofOther + list, both, list, ofOther + list, "CN=other"},
		"one older, one newer":  {list + ofOther, both, newerOfOther + older, list + newerOfOther, "CN=ca"},
		"only a delta":          {list, both, delta, list + delta, "CN=ca"},
		"only the base":         {list + delta, both, list, list + delta, "CN=ca"},
		"another partition":     {a, both, b, a + b, "CN=ca"},
		"no partition":          {a + b, both, "", a + b, "CN=ca"},
		"the CA is removed":     {list + ofOther, other.pem(), "", ofOther, "CN=other"},
		"the CA is replaced":    {list, namesake.pem(), "", "", ""},
		"all CAs are removed":   {list, "", "", "", ""},
		"an outdated one stays": {older + list, both, older, older + list, "CN=ca"},
	} {
		stored := &resource.Domain{ClientCA: both, ClientCRL: tt.stored}
		got, kept := KeepCRLs(stored, &resource.Domain{ClientCA: tt.cas, ClientCRL: tt.incoming})
		if got != tt.want || strings.Join(kept, " ") != tt.wantKept {
			t.Errorf("%s: got %q and the issuers %q, want %q and %q", name, got, kept, tt.want, tt.wantKept)
		}
	}

	if got, kept := KeepCRLs(nil, &resource.Domain{ClientCA: both, ClientCRL: list}); got != list || kept != nil {
		t.Errorf("a new domain: got %q and the issuers %q, want its own list and none", got, kept)
	}
}
