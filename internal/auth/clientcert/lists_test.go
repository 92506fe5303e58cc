package clientcert

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"math/big"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// listOn returns a list that was issued on a day of January 2020.
func (h *holder) listOn(day int, extensions []pkix.Extension, serials ...int64) string {
	issued := time.Date(2020, 1, day, 0, 0, 0, 0, time.UTC)
	template := &x509.RevocationList{
		Number: big.NewInt(int64(day)), ThisUpdate: issued, NextUpdate: issued.Add(time.Hour),
		ExtraExtensions: extensions,
	}
	for _, serial := range serials {
		entry := x509.RevocationListEntry{SerialNumber: big.NewInt(serial), RevocationTime: issued}
		template.RevokedCertificateEntries = append(template.RevokedCertificateEntries, entry)
	}

	der, err := x509.CreateRevocationList(rand.Reader, template, h.cert, h.key)
	if err != nil {
		h.t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
}

// reencoded returns a CA with the same key, whose common name is a UTF8String.
func (h *holder) reencoded() *holder {
	name := asn1.RawValue{Tag: asn1.TagUTF8String, Bytes: []byte(h.cert.Subject.CommonName)}
	cert := *h.cert
	cert.RawSubject, _ = asn1.Marshal(pkix.RDNSequence{{{Type: asn1.ObjectIdentifier{2, 5, 4, 3}, Value: name}}})
	return &holder{t: h.t, cert: &cert, key: h.key}
}

// partition returns the extension of a list whose distribution point is a URI of one letter.
func partition(letter byte) []pkix.Extension {
	value := []byte{0x30, 7, 0xa0, 5, 0xa0, 3, 0x86, 1, letter}
	return []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 28}, Critical: true, Value: value}}
}

func TestListsThatComplementEachOther(t *testing.T) {
	ca := newRoot(t, "ca")
	isDelta := []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 27}, Critical: true, Value: []byte{2, 1, 1}}}
	base, delta := ca.listOn(1, nil, 7), ca.listOn(2, isDelta, 8)
	a, b := ca.listOn(1, partition('a'), 7), ca.listOn(2, partition('b'), 8)
	complete := ca.listOn(3, nil) // the certificates have expired

	for name, tt := range map[string]struct {
		before, after string
		isLost        bool
	}{
		"the base is dropped":           {base + delta, delta, true},
		"only a newer delta":            {base + delta, ca.listOn(3, isDelta, 8, 9), true},
		"the delta is dropped":          {base + delta, base, true},
		"the older partition":           {a + b, b, true},
		"an empty partition":            {ca.listOn(1, partition('a')) + b, b, true},
		"only a newer partition":        {a + b, ca.listOn(3, partition('b'), 8, 9), true},
		"an older complete list":        {a + b, base, true},
		"a delta is added":              {base, base + delta, false},
		"the delta is renewed":          {base + delta, base + ca.listOn(3, isDelta, 8, 9), false},
		"a partition is renewed":        {a + b, b + ca.listOn(3, partition('a')), false},
		"complete after a delta":        {base + delta, complete, false},
		"complete after partitions":     {a + b, complete, false},
		"a superseded list is dropped":  {base + complete, complete, false},
		"the distribution point moves":  {a, ca.listOn(3, partition('c'), 7, 9), false},
		"it moves after an expiry":      {ca.listOn(1, partition('a'), 6, 7), ca.listOn(3, partition('c'), 7), false},
		"the list gains such a pointer": {base, ca.listOn(3, partition('c'), 7, 9), false},
	} {
		before := NewVerifier(&resource.Domain{ClientCA: ca.pem(), ClientCRL: tt.before})
		got := NewVerifier(&resource.Domain{ClientCA: ca.pem(), ClientCRL: tt.after}).LostCRLs(before)
		if (got != nil) != tt.isLost {
			t.Errorf("%s: got the lost lists %q, want any: %t", name, got, tt.isLost)
		}
	}
}

func TestFormsOfLists(t *testing.T) {
	ca := newRoot(t, "ca")
	first, second := ca.listOn(1, nil, 7), ca.listOn(2, nil, 8)
	reencoded := ca.reencoded().listOn(1, nil, 7)
	bare := func(list string) string {
		block, _ := pem.Decode([]byte(list))
		return base64.StdEncoding.EncodeToString(block.Bytes)
	}

	for name, tt := range map[string]struct{ value, want string }{
		"base64":           {bare(first) + "\n", first},
		"wrapped":          {bare(first)[:60] + "\r\n" + bare(first)[60:], first},
		"joined":           {bare(first) + bare(second), first + second},
		"below a title":    {"The lists:\n" + bare(first) + "\n" + bare(second), first + second},
		"after PEM":        {first + bare(second), first + second},
		"before PEM":       {bare(first) + second, first + second},
		"in a comment":     {"# " + bare(first) + "\n" + second, second},
		"PEM on one line":  {"-----BEGIN X509 CRL-----" + bare(first) + "-----END X509 CRL-----", first},
		"base64 of PEM":    {base64.StdEncoding.EncodeToString([]byte(first)), first},
		"another encoding": {reencoded, reencoded},
		"as from cfssl":    {bare(reencoded), reencoded},
	} {
		domain := &resource.Domain{
			Name: "d", Namespace: "n", Patterns: []string{"d.test"}, TLS: "off", ClientCA: ca.pem(),
			ClientCRL: tt.value,
		}
		if err := domain.Validate(); err != nil || domain.ClientCRL != tt.want {
			t.Errorf("%s: got %q and %v, want %q", name, domain.ClientCRL, err, tt.want)
		}
	}

	foreign := &resource.Domain{ClientCA: newRoot(t, "ca").pem(), ClientCRL: reencoded}
	if _, err := foreign.RevocationLists(); err == nil {
		t.Error("the list of another CA with the same name: got no error, want one")
	}
}
