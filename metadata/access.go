package metadata

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Access is who may log in, and who may do what. It is immutable. Images share it for as long as
// nothing of it changes: compare pointers.
type Access struct {
	// Version grows with each change.
	Version int64
	ACLs    []ACL
	// Users has the SCRAM credentials by user and mechanism.
	Users map[string]map[SCRAMMechanism]SCRAMCredential
	// Tokens has the delegation tokens by id, those too that have expired a short while ago.
	Tokens map[string]DelegationToken
}

// An ACL allows or denies an operation on some resources: Kafka's AccessControlEntry with its
// ResourcePattern.
type ACL struct {
	Resource kmsg.ACLResourceType
	// Pattern is literal, or prefixed: Name is how names begin. The literal name * is all names.
	Pattern   kmsg.ACLResourcePatternType
	Name      string
	Principal string // type and name; User:* is everybody
	Host      string // address or range, such as 10.0.0.0/8; * is all
	Operation kmsg.ACLOperation
	Allow     bool // false: it denies
}

// SCRAMCredential is what is kept of a user's password (RFC 5802). It is not enough to log in with.
type SCRAMCredential struct {
	Salt       []byte
	Iterations int32
	StoredKey  []byte
	ServerKey  []byte
}

// SCRAMMechanism is the hash of a credential, by its number on the wire (ScramMechanism).
type SCRAMMechanism int8

// The mechanisms that there are.
const (
	SCRAMSHA256 SCRAMMechanism = 1
	SCRAMSHA512 SCRAMMechanism = 2
)

// A UserChange sets a credential of a user, or removes it.
type UserChange struct {
	User       string
	Mechanism  SCRAMMechanism
	Credential *SCRAMCredential // nil: it goes
}

// A DelegationToken lets clients log in as its owner until it expires (KIP-48). Nothing of it is
// secret: its password takes the key that brokers have.
type DelegationToken struct {
	ID string
	// Owner, Requester and Renewers are principals, with type and name.
	Owner     string
	Requester string   // the principal that asked for the token, perhaps for another one
	Renewers  []string // the principals that may renew and expire it, besides the owner
	// Issued, Expires and Ends are whole milliseconds.
	Issued  time.Time
	Expires time.Time // unless it is renewed before
	Ends    time.Time // no renewal reaches further
}
