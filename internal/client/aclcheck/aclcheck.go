// Package aclcheck finds ACLs, users and quotas that would not match what their author means. Brokers
// store them, as Kafka's do, so commands refuse them: a denial would deny nothing.
package aclcheck

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
	"varve/server"
)

// An Error says which part of a rule cannot match, and what to write.
type Error struct {
	Field         string // of an ACL: principal, host, topic, group, transactional_id or deny
	Value, Remedy string
}

// Error implements error.
func (e *Error) Error() string {
	return fmt.Sprintf("%s %q matches nothing: %s", e.Field, e.Value, e.Remedy)
}

// Check returns the first mistake in the ACLs of one rule, which are all combinations of its
// principals, hosts, resources and operations. It returns nil if there is none.
func Check(rule []metadata.ACL) *Error {
	for _, a := range rule {
		if err := cmp.Or(checkPrincipal(a.Principal), checkHost(a.Host), checkResource(a)); err != nil {
			return err
		}

		// An operation that is allowed may imply another one.
		applies := func(b metadata.ACL) bool { return !slices.Contains(neverChecked[b.Resource], a.Operation) }
		if !a.Allow && !slices.ContainsFunc(rule, applies) {
			return &Error{"deny", strings.ToLower(a.Operation.String()),
				"a " + strings.ToLower(a.Resource.String()) + " has no such operation; name another one, or all"}
		}
	}
	return nil
}

// neverChecked has the operations that no request needs on a type of resource.
var neverChecked = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	kmsg.ACLResourceTypeTopic:   {kmsg.ACLOperationClusterAction, kmsg.ACLOperationIdempotentWrite},
	kmsg.ACLResourceTypeCluster: {kmsg.ACLOperationRead, kmsg.ACLOperationWrite},
	kmsg.ACLResourceTypeGroup: {kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationAlter,
		kmsg.ACLOperationClusterAction, kmsg.ACLOperationIdempotentWrite},
	kmsg.ACLResourceTypeTransactionalId: {kmsg.ACLOperationRead, kmsg.ACLOperationCreate, kmsg.ACLOperationDelete,
		kmsg.ACLOperationAlter, kmsg.ACLOperationClusterAction, kmsg.ACLOperationIdempotentWrite,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs},
}

// spacedSubject matches a certificate's subject as openssl and keytool print it.
var spacedSubject = regexp.MustCompile(`^\w+( = |=.*[^\\], +\w+=)`)

const (
	trimRemedy    = "remove the spaces, quotes or invisible characters around the name"
	subjectRemedy = "write a subject without spaces between its parts, as in CN=alice,O=shop"
)

func isPadded(name string) bool {
	return name != strings.TrimFunc(name, func(r rune) bool {
		return !unicode.IsPrint(r) || strings.ContainsRune(" “”‘’", r)
	})
}

func checkPrincipal(principal string) *Error {
	name, isUser := strings.CutPrefix(principal, "User:")
	err := &Error{Field: "principal", Value: principal}
	switch isSubject := strings.Contains(name, "="); {
	case !isUser || name == "":
		err.Remedy = "write User:NAME, with a capital U"
	case isPadded(name):
		err.Remedy = trimRemedy
	case strings.Contains(name, "User:"), !isSubject && strings.ContainsAny(name, ",;"):
		err.Remedy = "name each principal by itself"
	case name != "*" && strings.HasSuffix(name, "*"):
		err.Remedy = "write a whole name, or User:* for everybody"
	case spacedSubject.MatchString(name):
		err.Remedy = subjectRemedy
	default:
		return nil
	}
	return err
}

func checkHost(host string) *Error {
	_, addressErr := netip.ParseAddr(host)
	_, rangeErr := netip.ParsePrefix(host)
	if host == "*" || addressErr == nil || rangeErr == nil {
		return nil
	}
	return &Error{"host", host, "write one IP address, a range such as 10.0.0.0/8, or *"}
}

func checkResource(a metadata.ACL) *Error {
	isTopic := a.Resource == kmsg.ACLResourceTypeTopic
	isPrefix := a.Pattern == kmsg.ACLResourcePatternTypePrefixed
	err := &Error{Field: strings.ToLower(a.Resource.String()), Value: a.Name}
	switch {
	case a.Name == "*" && !isPrefix:
		return nil
	case a.Name == "*":
		err.Remedy = "* stands for all only with the pattern literal"
	case strings.HasSuffix(a.Name, "*"):
		err.Remedy = "leave out the *, and give pattern: prefixed (--resource-pattern-type prefixed)"
	case isPadded(a.Name):
		err.Remedy = trimRemedy
	case isTopic && strings.Contains(a.Name, ","):
		err.Remedy = "write a list, as in [a, b]"
	case isTopic && server.CheckTopicName(a.Name) != nil && (!isPrefix || server.CheckTopicName(a.Name+"a") != nil):
		err.Remedy = "a topic's name has up to 249 ASCII letters, digits, dots, underscores and hyphens"
	default:
		return nil
	}
	return err
}
