package protobuf

import (
	"bytes"
	"encoding/json"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/runtime/protoiface"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"varve/internal/registry/schema"
)

var deterministic = proto.MarshalOptions{Deterministic: true}

// Decode returns ProtoJSON with the schema's own field names, and with the zero values of fields without presence.
func (s *Schema) Decode(payload []byte, message []int) ([]byte, error) {
	descriptor, other, err := s.choose(payload, message)
	if err != nil {
		return nil, err
	} else if other != nil {
		return nil, errAmbiguous(descriptor, other)
	}
	return s.DecodeMessage(payload, descriptor)
}

// DecodeMessage is Decode for any message of the schema or its imports.
func (s *Schema) DecodeMessage(payload []byte, descriptor protoreflect.MessageDescriptor) (text []byte, err error) {
	defer recoverWellKnown(&err)
	m, r := dynamicpb.NewMessage(descriptor), s.newResolver()
	if err := r.unmarshal(payload, m); err != nil {
		return nil, withoutPrefix(err)
	}
	text, err = protojson.MarshalOptions{Resolver: r, UseProtoNames: true, EmitDefaultValues: true}.Marshal(m)
	if r.validator.size > maxDecodeBytes {
		return nil, errExpands
	} else if err != nil {
		return nil, withoutPrefix(err)
	}
	var compact bytes.Buffer // protojson varies its spaces between builds
	err = json.Compact(&compact, text)
	return compact.Bytes(), err
}

// Encode reads ProtoJSON, with either spelling of field names. It refuses unknown fields.
func (s *Schema) Encode(text []byte, message []int) (payload []byte, err error) {
	defer recoverWellKnown(&err)
	descriptor, _, err := s.candidates(message)
	if err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(descriptor)
	reader := protojson.UnmarshalOptions{Resolver: s.newResolver(), RecursionLimit: schema.MaxDepth}
	if err := reader.Unmarshal(text, m); err != nil {
		return nil, withoutPrefix(err)
	}
	if payload, err = deterministic.Marshal(m); err != nil {
		return nil, withoutPrefix(err)
	}
	// Maps nest deeper on the wire than in JSON.
	return payload, (&validator{types: s.types}).message(descriptor, payload, 1)
}

// recoverWellKnown handles the panic of protojson at a schema's own google.protobuf.Timestamp, or the like, that has
// other fields than the standard one.
func recoverWellKnown(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the message has no JSON form: %v", cause)
	}
}

// A resolver gives protojson the types of extensions and of the contents of Any, for one payload.
type resolver struct {
	*dynamicpb.Types
	validator validator
}

func (s *Schema) newResolver() *resolver {
	return &resolver{s.types, validator{types: s.types, decoding: true}}
}

func (r *resolver) unmarshal(data []byte, m protoreflect.Message) error {
	r.validator.size += len(data)
	if err := r.validator.message(m.Descriptor(), data, 1); err != nil {
		return err
	}
	return proto.UnmarshalOptions{Resolver: r.Types}.Unmarshal(data, m.Interface())
}

// FindMessageByURL never fails: content of a type that the schema lacks stays bytes, which JSON has in base64.
// Other content counts against the limits of the payload.
func (r *resolver) FindMessageByURL(url string) (protoreflect.MessageType, error) {
	if known, err := r.Types.FindMessageByURL(url); err == nil {
		return contentType{known, r}, nil
	}
	return contentType{(&wrapperspb.BytesValue{}).ProtoReflect().Type(), nil}, nil
}

type contentType struct {
	protoreflect.MessageType
	resolver *resolver // nil if the content stays bytes
}

func (t contentType) New() protoreflect.Message { return content{t.MessageType.New(), t.resolver} }

// content is the message inside an Any.
type content struct {
	protoreflect.Message
	resolver *resolver
}

func (c content) Interface() protoreflect.ProtoMessage { return c }
func (c content) ProtoReflect() protoreflect.Message   { return c }

func (c content) ProtoMethods() *protoiface.Methods {
	if c.resolver != nil {
		return &protoiface.Methods{Unmarshal: func(in protoiface.UnmarshalInput) (protoiface.UnmarshalOutput, error) {
			return protoiface.UnmarshalOutput{}, c.resolver.unmarshal(in.Buf, c.Message)
		}}
	}
	value := c.Descriptor().Fields().Get(0)
	return &protoiface.Methods{
		Flags: protoiface.SupportMarshalDeterministic,
		Marshal: func(in protoiface.MarshalInput) (protoiface.MarshalOutput, error) {
			return protoiface.MarshalOutput{Buf: append(in.Buf, c.Get(value).Bytes()...)}, nil
		},
		Unmarshal: func(in protoiface.UnmarshalInput) (protoiface.UnmarshalOutput, error) {
			c.Set(value, protoreflect.ValueOfBytes(in.Buf))
			return protoiface.UnmarshalOutput{}, nil
		},
	}
}
