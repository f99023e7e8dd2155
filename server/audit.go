package server

import (
	"crypto/tls"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/audit"
	"varve/coordinator/txn"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/security"
)

// An Auditor records who was refused what, and who changed what. It is safe for concurrent use, and
// never has a request wait.
type Auditor interface {
	Record(e audit.Event)
}

// missingRights are the errors of clients that lack a right, by the type of the resource.
var missingRights = map[kmsg.ACLResourceType]*kerr.Error{
	onTopic:           kerr.TopicAuthorizationFailed,
	onGroup:           kerr.GroupAuthorizationFailed,
	onCluster:         kerr.ClusterAuthorizationFailed,
	onTransactionalID: kerr.TransactionalIDAuthorizationFailed,
	onUser:            kerr.DelegationTokenAuthorizationFailed,
}

// enforce returns true if the client that sent r may do an operation on a resource. Otherwise the
// request is to be refused, and the audit log has that. Server.allows is for mere questions, such
// as what to leave out of a list.
func (s *Server) enforce(r *request, operation kmsg.ACLOperation, on Resource) (may bool) {
	may = s.allows(r, operation, on)
	if !may {
		s.auditRefusal(r, operation, on)
	}
	return may
}

// auditRefusal tells the audit log that a client lacks a right which its request needs.
func (s *Server) auditRefusal(r *request, operation kmsg.ACLOperation, on Resource) {
	if s.cfg.Auditor == nil {
		return
	}

	e := s.eventOf(r.caller, r.clientID, kmsg.NameForKey(r.Key()))
	e.Operation = operation.String()
	e.ResourceType = on.Type.String()
	e.Resource = kafkaerr.Shorten(strings.Clone(on.Name)) // the name may be a part of the request's frame
	e.Decision = audit.Denied
	e.ErrorCode = missingRights[on.Type].Message
	s.cfg.Auditor.Record(e)
}

// eventOf returns an event with who did something by which API.
func (s *Server) eventOf(by *caller, clientID, api string) audit.Event {
	return audit.Event{Time: s.now(), Principal: string(by.principal), ClientHost: by.clientHost,
		Listener: by.listener, ClientID: kafkaerr.Shorten(clientID), API: api}
}

// auditLogin tells the audit log that a client was not let in, by a login or a certificate, or asks
// for something without a login. reason must have nothing secret.
func (c *conn) auditLogin(api string, code *kerr.Error, reason string) {
	if c.server.cfg.Auditor == nil {
		return
	}

	e := c.server.eventOf(c.caller, c.clientID, api)
	e.Decision = audit.Denied
	e.ErrorCode = code.Message
	e.Detail = kafkaerr.Shorten(reason)

	// attempt names only users that there are: some people type their password there.
	if c.login != nil {
		e.Mechanism = c.login.mechanism
		if user := c.login.attempt.User; user != "" {
			e.ResourceType = onUser.String()
			e.Resource = kafkaerr.Shorten(user)
		}
	}
	c.server.cfg.Auditor.Record(e)
}

// refusesCertificate returns true if a handshake failed because of the client's certificate, or
// because it has none.
func refusesCertificate(handshake error) bool {
	var unknown *stranger // no rule names its owner
	var invalid *tls.CertificateVerificationError
	return errors.As(handshake, &unknown) || errors.As(handshake, &invalid) ||
		strings.Contains(handshake.Error(), "client didn't provide a certificate")
}

// operationOfChange returns the operation by which a request changes something administrative.
// changes is false if the request does not, or only validates.
func (s *Server) operationOfChange(a *api, r *request) (operation kmsg.ACLOperation, changes bool) {
	// Coordinators send markers for every transaction. Operators send them to abort one.
	if markers, ok := r.Request.(*kmsg.WriteTxnMarkersRequest); ok {
		return toAlter, !areNumbered(markers) || !s.allows(r, toActAsBroker, theCluster)
	}

	// Kafka asks only for READ, but a reset skips or repeats a queue's records.
	if a.key == kmsg.AlterShareGroupOffsets {
		return toRead, true
	}

	// The first right that an API needs is the one to make its change.
	if len(a.needs) == 0 || !slices.Contains(changingOperations, a.needs[0].operation) {
		return 0, false
	}
	onlyAsks := reflect.ValueOf(r.Request).Elem().FieldByName("ValidateOnly")
	return a.needs[0].operation, !onlyAsks.IsValid() || !onlyAsks.Bool()
}

// changingOperations are those by which administrators change something.
var changingOperations = []kmsg.ACLOperation{toCreate, toDelete, toAlter, toAlterConfigs, toCreateTokens}

// areNumbered returns true if each marker has the number that coordinators give to theirs. Any
// client can send such a number.
func areNumbered(req *kmsg.WriteTxnMarkersRequest) bool {
	return !slices.ContainsFunc(req.Markers, func(m kmsg.WriteTxnMarkersRequestMarker) bool {
		return txn.OrderOf(&m.UnknownTags).Number == 0
	})
}

// auditChanges returns what is to be done with the answer to a request: first complete, which may
// be nil, and then telling the audit log what was changed.
func (s *Server) auditChanges(a *api, r *request, complete func(kmsg.Response)) func(kmsg.Response) {
	if s.cfg.Auditor == nil {
		return complete
	}
	operation, changes := s.operationOfChange(a, r)
	if !changes {
		return complete
	}

	return func(resp kmsg.Response) {
		if complete != nil {
			complete(resp)
		}
		for _, c := range changesOf(r.Request, resp) {
			if isForbidden(c.code) {
				continue // Server.enforce has told it
			}

			e := s.eventOf(r.caller, r.clientID, a.key.Name())
			e.Operation = operation.String()
			e.ResourceType = c.on
			e.Resource = kafkaerr.Shorten(c.name)
			e.Detail = kafkaerr.Shorten(c.detail)
			e.Decision = audit.Allowed
			e.ErrorCode = nameOfError(c.code)
			s.cfg.Auditor.Record(e)
		}
	}
}

// auditTokenChange tells the audit log that the client of r has renewed or expired a delegation
// token, or has tried to. code is the outcome. token is empty if the broker has found none.
//
// The handlers call it, because neither request nor answer has the token's id or owner.
func (s *Server) auditTokenChange(r *request, token metadata.DelegationToken, code int16) {
	if s.cfg.Auditor == nil {
		return
	}

	e := s.eventOf(r.caller, r.clientID, kmsg.NameForKey(r.Key()))
	e.ErrorCode = nameOfError(code)
	if token.ID != "" {
		e.ResourceType = onUser.String()
		e.Resource = kafkaerr.Shorten(token.Owner)
		e.Detail = "delegation token " + token.ID
	}

	// No ACL decides here: the owner and the renewers of a token may change it.
	e.Decision = audit.Denied
	if security.BelongsTo(token, r.principal) {
		e.Decision = audit.Allowed
	}
	s.cfg.Auditor.Record(e)
}

// isForbidden returns true for the code of a missing right.
func isForbidden(code int16) bool {
	for _, err := range missingRights {
		if err.Code == code {
			return true
		}
	}
	return false
}

// nameOfError returns Kafka's name of an error code (Errors).
func nameOfError(code int16) string {
	var known *kerr.Error
	if errors.As(kerr.ErrorForCode(code), &known) {
		return known.Message
	}
	return "NONE"
}
