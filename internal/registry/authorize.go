package registry

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/registry/catalog"
	"varve/security"
)

// A Caller is who asks for an operation. Every admin.Caller is one.
type Caller interface {
	// May reports whether the caller has a permission.
	May(kmsg.ACLOperation, security.Resource) bool
	// Require returns an error if the caller lacks a permission, and audits that.
	Require(kmsg.ACLOperation, security.Resource) error
	// Audit records a permitted operation that has ended with err.
	Audit(operation kmsg.ACLOperation, on security.Resource, detail string, err error)
}

// Broker is the Caller of the broker's own work. It may do everything, and is not audited.
type Broker struct{}

// May implements Caller.
func (Broker) May(kmsg.ACLOperation, security.Resource) bool { return true }

// Require implements Caller.
func (Broker) Require(kmsg.ACLOperation, security.Resource) error { return nil }

// Audit implements Caller.
func (Broker) Audit(kmsg.ACLOperation, security.Resource, string, error) {}

const (
	opRead      = kmsg.ACLOperationRead
	opRegister  = kmsg.ACLOperationWrite
	opDelete    = kmsg.ACLOperationDelete
	opConfigure = kmsg.ACLOperationAlterConfigs
	opImport    = kmsg.ACLOperationAlter
)

// permission returns what ACLs must allow for an operation on a scope. They know no subjects, so T-key and T-value
// follow the topic T, and other subjects a topic of their name, in every context.
func permission(op kmsg.ACLOperation, scope string) (kmsg.ACLOperation, security.Resource) {
	_, name := catalog.Split(scope)
	if name == "" || op == opImport {
		return kmsg.ACLOperationAlter, security.Resource{Type: kmsg.ACLResourceTypeCluster, Name: "kafka-cluster"}
	}
	if topic, _, ok := catalog.CutField(scope); ok {
		name = topic
	}
	return op, security.Resource{Type: kmsg.ACLResourceTypeTopic, Name: name}
}

func mayRead(c Caller, subject string) bool {
	return c.May(permission(opRead, subject)) || c.May(permission(opRegister, subject))
}

func require(c Caller, op kmsg.ACLOperation, scope string) error {
	if op == opRead && mayRead(c, scope) {
		return nil
	}
	if err := c.Require(permission(op, scope)); err != nil {
		return catalog.Errorf(catalog.Forbidden, "%v", err)
	}
	return nil
}

// authorizeSubject returns the canonical form of a subject on which the caller has a permission.
func authorizeSubject(c Caller, op kmsg.ACLOperation, subject string) (string, error) {
	subject, err := catalog.ParseSubject(subject)
	if err != nil {
		return "", err
	}
	return subject, require(c, op, subject)
}

// followAlias needs the permission on the target, too: else an alias would open any subject.
func followAlias(state *catalog.State, c Caller, op kmsg.ACLOperation, subject string) (string, error) {
	if target := state.ResolveAlias(subject); target != subject {
		return target, require(c, op, target)
	}
	return subject, nil
}
