package protocol

import (
	"math"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MaxString is the length in bytes of the longest string that Kafka and its clients read. The encoding of flexible
// versions can carry longer ones, so requests may bring them.
const MaxString = math.MaxInt16

// AppendResponse appends the body of resp to dst, which must not be nil. It truncates strings beyond MaxString, and
// then reports that: one client's long name must not make a list unreadable for all. It does not change resp.
func AppendResponse(dst []byte, resp kmsg.Response) (out []byte, isTruncated bool) {
	out = resp.AppendTo(dst)
	if out != nil {
		return out, false
	}

	short, _ := reflect.TypeAssert[kmsg.Response](truncated(reflect.ValueOf(resp))) // it has the type of resp
	return short.AppendTo(dst), true
}

// truncated returns a copy of v without strings beyond MaxString. It copies because a response may share its parts
// with the broker's state.
func truncated(v reflect.Value) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)

	switch kind := v.Kind(); {
	case kind == reflect.String && v.Len() > MaxString:
		out.SetString(strings.ToValidUTF8(v.String()[:MaxString], ""))
	case kind == reflect.Pointer && !v.IsNil():
		out.Set(truncated(v.Elem()).Addr())
	case kind == reflect.Slice && v.Len() > 0 && v.Type().Elem().Kind() != reflect.Uint8:
		out.Set(reflect.MakeSlice(v.Type(), v.Len(), v.Len()))
		for i := range v.Len() {
			out.Index(i).Set(truncated(v.Index(i)))
		}
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if out.Field(i).CanSet() {
				out.Field(i).Set(truncated(v.Field(i)))
			}
		}
	}
	return out
}
