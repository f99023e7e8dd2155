// Package security makes a cluster safe as docs/security.md says, and holds it to that: brokers and
// clients encrypt and log in, Kafka's own tools manage users and ACLs, a user without rights gets
// nothing, changed ACLs and certificates count at once, no secret is shown, and nobody gets more
// than his quota. The page's first steps, and what `varve dev --secure` prints, are run as they are
// written.
//
//	make test-security
package security
