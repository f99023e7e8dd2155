package admin

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/user"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/audit"
	"varve/internal/base/textfmt"
	"varve/internal/protocol/kafkaerr"
	"varve/security"
)

// A Caller is who asks for an operation: a User or the Superuser.
type Caller interface {
	// String names the caller in the deletion log and in receipts.
	String() string
	// Principal returns who the caller is for ACLs.
	Principal() security.Principal
	// May reports whether the caller has a permission.
	May(kmsg.ACLOperation, security.Resource) bool
	// Require returns an error if the caller lacks a permission, and audits that.
	Require(kmsg.ACLOperation, security.Resource) error
	// Audit records a permitted operation that has ended with err. It leaves out a PermissionError,
	// which Require has recorded.
	Audit(operation kmsg.ACLOperation, on security.Resource, detail string, err error)
}

// Superuser is a Caller who has the password of Postgres. No ACL counts, and nothing is audited.
type Superuser struct{}

// String implements Caller. It returns the user and the name of this machine.
func (Superuser) String() string {
	name := "unknown"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, _ := os.Hostname() // the name alone has to do
	return textfmt.Printable(name + "@" + host)
}

// Principal implements Caller.
func (Superuser) Principal() security.Principal { return security.Anonymous }

// May implements Caller.
func (Superuser) May(kmsg.ACLOperation, security.Resource) bool { return true }

// Require implements Caller.
func (Superuser) Require(kmsg.ACLOperation, security.Resource) error { return nil }

// Audit implements Caller.
func (Superuser) Audit(kmsg.ACLOperation, security.Resource, string, error) {}

// A User is a Caller whom a broker has authenticated. It is safe for concurrent use.
type User struct {
	Name       string // empty: the cluster has no logins
	Address    netip.Addr
	API        string               // what the audit log calls the request
	Authorizer *security.Authorizer // nil: everybody may do everything
	Record     func(audit.Event)
}

// A PermissionError says which permission a caller lacks.
type PermissionError struct{ text string }

func (e *PermissionError) Error() string { return e.text }

// authorizationErrors are what Kafka clients get who lack a permission, by the type of the resource.
var authorizationErrors = map[kmsg.ACLResourceType]*kerr.Error{
	kmsg.ACLResourceTypeCluster: kerr.ClusterAuthorizationFailed,
	kmsg.ACLResourceTypeTopic:   kerr.TopicAuthorizationFailed,
	kmsg.ACLResourceTypeGroup:   kerr.GroupAuthorizationFailed,
}

// String implements Caller.
func (u *User) String() string { return fmt.Sprintf("%s from %s", u.Principal(), u.Address) }

// Principal implements Caller.
func (u *User) Principal() security.Principal {
	if u.Name == "" {
		return security.Anonymous
	}
	return security.User(u.Name)
}

// May implements Caller.
func (u *User) May(operation kmsg.ACLOperation, on security.Resource) bool {
	return u.Authorizer == nil || u.Authorizer.Allows(u.Principal(), u.Address.String(), operation, on)
}

// Require implements Caller. The error names a group only if the user may describe it.
func (u *User) Require(operation kmsg.ACLOperation, on security.Resource) error {
	if u.May(operation, on) {
		return nil
	}
	u.record(operation, on, audit.Denied, authorizationErrors[on.Type].Message, "")

	what := fmt.Sprintf("%s %q", strings.ToLower(on.Type.String()), kafkaerr.Shorten(on.Name))
	switch {
	case on == ClusterResource:
		what = "the cluster"
	case on.Type == kmsg.ACLResourceTypeGroup && !u.May(kmsg.ACLOperationDescribe, on):
		what = "a group, which the audit log names"
	}
	return &PermissionError{fmt.Sprintf("%s lacks the right %s on %s", u.Principal(), operation, what)}
}

// Audit implements Caller.
func (u *User) Audit(operation kmsg.ACLOperation, on security.Resource, detail string, err error) {
	if _, denied := errors.AsType[*PermissionError](err); denied {
		return
	}
	code := "NONE"
	if known, is := errors.AsType[*kerr.Error](err); is {
		code = known.Message
	} else if err != nil {
		code = kerr.UnknownServerError.Message
	}
	u.record(operation, on, audit.Allowed, code, detail)
}

// AuditRefusal records a request about a resource that no ACL could allow.
func (u *User) AuditRefusal(on security.Resource, why string) {
	u.record(kmsg.ACLOperationRead, on, audit.Denied, authorizationErrors[on.Type].Message, why)
}

func (u *User) record(operation kmsg.ACLOperation, on security.Resource, decision audit.Decision, code, detail string) {
	u.Record(audit.Event{Time: time.Now(), Principal: string(u.Principal()), ClientHost: u.Address.String(),
		Listener: "HTTP", API: u.API, Operation: operation.String(), ResourceType: on.Type.String(),
		Resource: kafkaerr.Shorten(on.Name), Detail: kafkaerr.Shorten(detail), Decision: decision, ErrorCode: code})
}
