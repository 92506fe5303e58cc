// Package identity describes who has sent a request. identity.go has the user or consumer, claims.go reads the claims
// of a token, and key.go has the key by which rate limits and usage tell clients apart.
package identity

import (
	"strings"
)

// Identity is what authentication has verified about a request. The zero value is anonymous.
//
// A request can have both Claims and a Consumer: an application sends its API key, and the token of its user. Issuer,
// Subject and Method then come from the credential that was verified last.
type Identity struct {
	// Issuer is who vouches for Subject. It is "" for an API key, and for a token that names no issuer.
	Issuer string
	// Subject is the ID of the user, or the name of the consumer. A token need not have one.
	Subject string
	// Claims describe the user. They are nil if only an API key was verified, which identifies an application.
	Claims Claims
	// Consumer is the owner of the API key, or nil.
	Consumer *Consumer
	// Method describes the step that has verified a user. It may be nil.
	Method *Method
}

// Consumer is the owner of an API key.
type Consumer struct {
	Name, Plan string
	Tags       []string
	// Key is the name of the key.
	Key string
	// JSON is the resource, for scripts.
	JSON []byte
}

// OfUser returns the identity that verified claims describe.
func OfUser(claims Claims) Identity {
	issuer, _ := claims["iss"].(string)
	subject, _ := Format(claims["sub"])
	return Identity{Issuer: issuer, Subject: subject, Claims: claims}
}

// OfConsumer returns the identity of the owner of a verified API key.
func OfConsumer(c *Consumer) Identity { return Identity{Subject: c.Name, Consumer: c} }

// Field returns the value for an entry of a service's identityHeaders, or "" if there is none. Some names stand for the
// subject or for fields of the consumer, and the others are claims. A claim never supplies "consumer" or "key", so that
// a token cannot pose as an API key.
func (who Identity) Field(name string) string {
	var consumer Consumer
	if who.Consumer != nil {
		consumer = *who.Consumer
	}

	switch {
	case name == "id", name == "sub" && who.Claims == nil:
		return who.Subject
	case name == "consumer":
		return consumer.Name
	case name == "key":
		return consumer.Key
	case name == "plan" && who.Consumer != nil:
		return consumer.Plan
	case name == "tags" && who.Consumer != nil:
		return strings.Join(consumer.Tags, " ")
	}
	return who.Claims.Text(name)
}
