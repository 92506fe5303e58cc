package identity

import "net/url"

// Key tells users and consumers apart. It is the same on every route, whether or not the "auth" policy is used. The
// zero value has no subject. Keys are saved and sent to other nodes, so their parts must not change.
type Key struct {
	// Kind is "consumer", "user", or the [Method.Signer] of a user.
	Kind            string
	Issuer, Subject string
}

// Method is what the configuration says about the step that has verified a user. A token cannot choose it.
type Method struct {
	// Signer names the keys or the module of a step that accepts any issuer, so that its users cannot pass for those of
	// another step. It is "" if the step checks the issuer.
	Signer string
	// Label names the method in usage reports, and in what releases up to 0.5.0 have stored. It may be "".
	Label string
	// NamesNoConsumers keeps a user apart from the consumer of the same name even if a request has the credentials of
	// both. Otherwise such a request counts as the consumer's.
	NamesNoConsumers bool
}

// ConsumerKey returns the key of a consumer.
func ConsumerKey(name string) Key { return Key{Kind: "consumer", Subject: name} }

// IsConsumer reports whether the key is that of a consumer.
func (k Key) IsConsumer() bool { return k == ConsumerKey(k.Subject) }

// String returns a text without spaces that differs for different keys.
func (k Key) String() string {
	return url.QueryEscape(k.Kind) + ":" + url.QueryEscape(k.Issuer) + ":" + url.QueryEscape(k.Subject)
}

// Key returns the key of the user or consumer that was verified last.
func (who Identity) Key() Key {
	mayBeConsumer := who.Method == nil || !who.Method.NamesNoConsumers
	switch {
	case who.Subject == "":
		return Key{}
	case mayBeConsumer && who.Consumer != nil && who.Consumer.Name == who.Subject:
		return ConsumerKey(who.Subject)
	}

	key := Key{Kind: "user", Issuer: who.Issuer, Subject: who.Subject}
	if who.Method != nil && who.Method.Signer != "" {
		key.Kind = who.Method.Signer
	}
	if key.Issuer == "accounts.google.com" { // Google's tokens have either spelling
		key.Issuer = "https://accounts.google.com"
	}
	return key
}

// ReportedIssuer returns the issuer as it appears in usage reports: prefixed with the label of its method, if the two
// differ.
func (who Identity) ReportedIssuer() string {
	if label := who.label(); label != "" && label != who.Issuer {
		return label + " " + who.Issuer
	}
	return who.Issuer
}

// LegacyRateLimitName returns the name under which releases up to 0.5.0 count the subject in rate limits.
func (who Identity) LegacyRateLimitName() string {
	if label := who.label(); label != "" {
		return label + " " + who.Subject
	}
	return who.Subject
}

// LegacyOwnerName returns the name under which releases up to 0.5.0 record what an LLM provider stores for the subject.
// If the subject comes from a token, the name contains a space, so it never equals a [Key.String].
func (who Identity) LegacyOwnerName() string {
	withoutIssuer := who.label() == "" && (who.Claims == nil || who.Key().IsConsumer())
	if withoutIssuer || who.Subject == "" {
		return who.Subject
	}
	return who.ReportedIssuer() + " " + who.Subject
}

func (who Identity) label() string {
	if who.Method == nil {
		return ""
	}
	return who.Method.Label
}
