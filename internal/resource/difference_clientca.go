package resource

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"
)

// maxListedSerials is how many added serial numbers a difference shows, and how many removed ones.
const maxListedSerials = 10

// clientTrustLines describes a change to clientCA or clientCRL like a diff, since their PEM tells a reader nothing. It
// returns "" for other fields.
func clientTrustLines(field string, before, after Object) string {
	oldDomain, isDomain := before.(*Domain)
	if !isDomain {
		return ""
	}
	newDomain := after.(*Domain)

	switch field {
	case "clientCA":
		return changedLines(describeCAs(oldDomain), describeCAs(newDomain), maxDiffLines)
	case "clientCRL":
		oldLists, oldSerials := describeRevocations(oldDomain)
		newLists, newSerials := describeRevocations(newDomain)
		return changedLines(oldLists, newLists, maxDiffLines) + changedLines(oldSerials, newSerials, maxListedSerials)
	}
	return ""
}

func describeCAs(d *Domain) (lines []string) {
	for _, ca := range d.ClientCAs() {
		fingerprint := sha256.Sum256(ca.Raw) // tells CAs with one name apart
		lines = append(lines, fmt.Sprintf(
			"%s, valid from %s until %s, fingerprint %x…", truncateMessage(DistinguishedName(ca.RawSubject)),
			ca.NotBefore.UTC().Format(time.DateOnly), ca.NotAfter.UTC().Format(time.DateOnly), fingerprint[:4],
		))
	}
	return lines
}

// describeRevocations returns a line for each list of a domain, and one for each revoked certificate.
func describeRevocations(d *Domain) (lists, serials []string) {
	parsed, _ := d.RevocationLists() // validation reports the error
	for _, list := range parsed {
		issuer := truncateMessage(DistinguishedName(list.RawIssuer))
		revoked := list.RevokedSerials()

		line := fmt.Sprintf(
			"list of %s, %d revoked, issued %s", issuer, len(revoked), list.ThisUpdate.UTC().Format(time.RFC3339),
		)
		if !list.NextUpdate.IsZero() {
			line += ", next update " + list.NextUpdate.UTC().Format(time.DateOnly)
		}
		lists = append(lists, line)

		for _, serial := range revoked {
			serials = append(serials, "revoked serial "+serial+" of "+issuer)
		}
	}
	return lists, serials
}

// changedLines lists the removed lines and then the added ones, up to limit of each.
func changedLines(before, after []string, limit int) string {
	return linesNotIn(after, before, "-", limit) + linesNotIn(before, after, "+", limit)
}

// linesNotIn returns up to limit of the lines that known lacks, each with a sign in front.
func linesNotIn(known, lines []string, sign string, limit int) string {
	seen := map[string]bool{}
	for _, line := range known {
		seen[line] = true
	}

	var out strings.Builder
	count := 0
	for _, line := range lines {
		if seen[line] {
			continue
		}
		seen[line] = true

		count++
		if count <= limit {
			fmt.Fprintf(&out, "%s %s\n", sign, line)
		}
	}

	if count > limit {
		fmt.Fprintf(&out, "%s … and %d more\n", sign, count-limit)
	}
	return out.String()
}
