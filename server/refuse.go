package server

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
)

// refuseAll answers a request with an error wherever its answer has a place for one.
func refuseAll(req kmsg.Request, err *kafkaerr.Error) kmsg.Response {
	resp := req.ResponseKind()
	refuseParts(reflect.ValueOf(req).Elem(), reflect.ValueOf(resp).Elem(), err)
	return resp
}

// refuseParts names in a part of an answer what the same part of the request names, and puts err
// wherever there is a place for it. asked may also be a name, or the number of a partition: some
// requests have plain lists of them.
func refuseParts(asked, answered reflect.Value, err *kafkaerr.Error) {
	if filled, ok := answered.Addr().Interface().(interface{ Default() }); ok {
		filled.Default()
	}
	setError(answered, err)

	// An offset of 0 would be a real one: -1 says that there is none.
	for _, name := range []string{"Offset", "LowWatermark"} {
		if offset := answered.FieldByName(name); offset.IsValid() {
			offset.SetInt(-1)
		}
	}

	if committed := answered.FieldByName("Metadata"); committed.IsValid() {
		committed.Set(reflect.ValueOf(new(string))) // OffsetFetch: Kafka's is not null
	}
	for _, name := range []string{"Topic", "TopicID", "Partition", "Group", "TransactionalID"} {
		copyName(asked, answered.FieldByName(name), name)
	}

	if answered.FieldByName("Group").IsValid() && answered.FieldByName("ErrorCode").IsValid() {
		return // the error of a group says it for its topics: Kafka does not list them
	}
	for _, name := range []string{"Topics", "Partitions", "Groups"} {
		to := answered.FieldByName(name)
		if !to.IsValid() || asked.Kind() != reflect.Struct || !asked.FieldByName(name).IsValid() {
			continue
		}
		from := asked.FieldByName(name)

		to.Set(reflect.MakeSlice(to.Type(), from.Len(), from.Len()))
		for i := range from.Len() {
			refuseParts(from.Index(i), to.Index(i), err)
		}
	}
}

// copyName copies what a part of a request is called into the answer, if both have such a name and
// of the same type.
func copyName(asked, to reflect.Value, name string) {
	if !to.IsValid() {
		return
	}

	from := asked
	if asked.Kind() == reflect.Struct {
		from = asked.FieldByName(name)
	}

	// The answer may have a pointer where the request has a value: its name can be null there.
	switch {
	case !from.IsValid():
	case from.Type() == to.Type():
		to.Set(from)
	case to.Kind() == reflect.Pointer && to.Type().Elem() == from.Type():
		to.Set(reflect.New(from.Type()))
		to.Elem().Set(from)
	}
}

// setError sets the error code and the message of a part of an answer, if it has them.
func setError(part reflect.Value, err *kafkaerr.Error) {
	if code := part.FieldByName("ErrorCode"); code.IsValid() {
		code.SetInt(int64(err.Code.Code))
	}
	if message := part.FieldByName("ErrorMessage"); message.IsValid() {
		message.Set(reflect.ValueOf(&err.Sentence))
	}
}
