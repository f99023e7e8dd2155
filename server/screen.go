package server

import (
	"context"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
)

// screen takes out of a request what its client has no right to, before the handler sees it.
// refused is the answer if nothing is left. Otherwise complete puts the refusals into the handler's
// answer, and tells the audit log what was changed; nil: there is neither.
func (s *Server) screen(a *api, r *request) (refused kmsg.Response, complete func(kmsg.Response)) {
	refused, complete = s.takeForbidden(a, r)
	if refused == nil {
		complete = s.auditChanges(a, r, complete)
	}
	return refused, complete
}

// takeForbidden is screen without the audit log.
//
// It goes by the rights that the API declares, and finds topics, groups and the transactional id by
// the names of the request's fields, which are the same in all of Kafka's requests. APIs whose
// rules are others ask in their handlers (api.asks).
func (s *Server) takeForbidden(a *api, r *request) (refused kmsg.Response, complete func(kmsg.Response)) {
	fromBroker := a.brokersFrom > 0 && r.GetVersion() >= a.brokersFrom
	if !s.hasACLs || a.asks || a.needs.onClusterOnly() || fromBroker {
		return nil, nil
	}

	request := reflect.ValueOf(r.Request).Elem()
	var refusals []func(kmsg.Response)
	nothingLeft := false
	for _, need := range a.needs {
		switch need.on {
		case onTransactionalID:
			// Without the right to its transactional id nothing of a request is served.
			if id, has := textOf(request, "TransactionalID"); has &&
				!s.enforce(r, need.operation, aTransactionalID(id)) {
				return refuseAll(r.Request, forbid(r, need.operation, aTransactionalID(id))), nil
			}
		case onGroup:
			id, has := textOf(request, "Group")
			if list := request.FieldByName("Groups"); list.IsValid() && list.Len() > 0 {
				has = false // this version has a list instead
			}
			if has && !s.enforce(r, need.operation, aGroup(id)) {
				return refuseGroup(r.Request, forbid(r, need.operation, aGroup(id))), nil
			}

			refuse, empty := s.screenList(r, request, "Groups", need)
			refusals = append(refusals, refuse)
			nothingLeft = nothingLeft || empty
		case onTopic:
			refuse, empty := s.screenList(r, request, "Topics", need)
			refusals = append(refusals, refuse)
			nothingLeft = nothingLeft || empty
		}
	}

	complete = func(resp kmsg.Response) {
		for _, add := range refusals {
			add(resp)
		}
	}

	if nothingLeft {
		resp := r.Request.ResponseKind()
		complete(resp)
		return resp, nil
	}
	return nil, complete
}

// refuseGroup answers a request about one group that the client has no right to. Kafka lists no
// topics if there is a place for an error of the whole, which OffsetFetch has from version 2 on.
func refuseGroup(req kmsg.Request, err *kafkaerr.Error) kmsg.Response {
	whole := reflect.ValueOf(req.ResponseKind()).Elem().FieldByName("ErrorCode").IsValid()
	if !whole || req.Key() == int16(kmsg.OffsetFetch) && req.GetVersion() < 2 {
		return refuseAll(req, err)
	}
	return refuseWhole(req, err)
}

// screenList takes those items out of a list of the request which the client has no right to.
// refuse adds a refusal for each of them to the same list of the answer. empty is true if all had
// to go.
func (s *Server) screenList(r *request, request reflect.Value, list string,
	need right) (refuse func(kmsg.Response), empty bool) {
	items := request.FieldByName(list)
	if !items.IsValid() {
		return func(kmsg.Response) {}, false
	}

	allowed := reflect.MakeSlice(items.Type(), 0, items.Len())
	forbidden := reflect.MakeSlice(items.Type(), 0, 0)
	field := list[:len(list)-1] // each of Topics has a Topic
	for i := range items.Len() {
		name, known := s.nameOf(items.Index(i), field)
		if !known || s.enforce(r, need.operation, Resource{Type: need.on, Name: name}) {
			allowed = reflect.Append(allowed, items.Index(i))
		} else {
			forbidden = reflect.Append(forbidden, items.Index(i))
		}
	}
	if forbidden.Len() == 0 {
		return func(kmsg.Response) {}, false
	}

	// The handler sees what is allowed. The rest is put behind its answer, with an error.
	items.Set(allowed)
	return func(resp kmsg.Response) {
		answered := reflect.ValueOf(resp).Elem().FieldByName(list)
		for i := range forbidden.Len() {
			item := reflect.New(answered.Type().Elem()).Elem()
			refuseParts(forbidden.Index(i), item, forbidItem(r, need, forbidden.Index(i), field))
			answered.Set(reflect.Append(answered, item))
		}
	}, allowed.Len() == 0
}

// forbidItem returns the refusal of an item of a request, whose name is in a field.
func forbidItem(r *request, need right, item reflect.Value, field string) *kafkaerr.Error {
	said, _ := textOf(item, field)
	if need.on != onTopic {
		return forbid(r, need.operation, Resource{Type: need.on, Name: said})
	}

	partitions := 1
	if item.Kind() == reflect.Struct && item.FieldByName("Partitions").Kind() == reflect.Slice {
		partitions = item.FieldByName("Partitions").Len()
	}
	return r.repeatRefusal(forbidTopic(r, need.operation, said), partitions)
}

// nameOf returns what an item of a request is called. A topic may be named by its id: known is
// false for one that nobody has, which the handler refuses.
func (s *Server) nameOf(item reflect.Value, field string) (name string, known bool) {
	name, _ = textOf(item, field)
	if name != "" || item.Kind() != reflect.Struct || !item.FieldByName("TopicID").IsValid() {
		return name, true
	}

	topic := s.clientImage().Topics[item.FieldByName("TopicID").Interface().([16]byte)]
	if topic == nil {
		return "", false
	}
	return topic.Name, true
}

// textOf returns the text of a field, or of a value that is text itself. has is false if there is
// no such field, or if it is null.
func textOf(v reflect.Value, field string) (text string, has bool) {
	if v.Kind() == reflect.Struct {
		v = v.FieldByName(field)
	}
	if v.IsValid() && v.Kind() == reflect.Pointer {
		v = v.Elem()
	}

	if !v.IsValid() || v.Kind() != reflect.String {
		return "", false
	}
	return v.String(), true
}

// afterwards has f change the answer, whenever that comes.
func afterwards(r reply, f func(kmsg.Response)) reply {
	if f == nil {
		return r
	}
	if r.message != nil {
		f(r.message)
	}

	if wait := r.wait; wait != nil {
		r.wait = func(ctx context.Context) reply { return afterwards(wait(ctx), f) }
	}
	return r
}
