package protocol

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestLongStringsAreTruncated(t *testing.T) {
	t.Parallel()
	longest := strings.Repeat("x", MaxString)
	for name, test := range map[string]struct{ text, want string }{
		"the longest":          {longest, longest},
		"one byte more":        {longest + "y", longest},
		"a letter at the edge": {longest[1:] + "ä", longest[1:]},
	} {
		for _, version := range []int16{0, 4} { // without and with flexible encoding
			message := test.text
			resp := &kmsg.DescribeConfigsResponse{Version: version, Resources: []kmsg.DescribeConfigsResponseResource{
				{ResourceName: test.text, ErrorMessage: &message}, {ResourceName: "short", ErrorCode: 3}}}

			out, isTruncated := AppendResponse([]byte("head"), resp)
			got := &kmsg.DescribeConfigsResponse{Version: version}
			err := got.ReadFrom(out[len("head"):])
			if err != nil || isTruncated != (test.text != test.want) || len(got.Resources) != 2 {
				t.Fatalf("%s, v%d: %v, truncated: %t, %d items", name, version, err, isTruncated, len(got.Resources))
			}

			long, short := got.Resources[0], got.Resources[1]
			if long.ResourceName != test.want || *long.ErrorMessage != test.want {
				t.Errorf("%s, v%d: %d and %d bytes", name, version, len(long.ResourceName), len(*long.ErrorMessage))
			}
			if short.ResourceName != "short" || short.ErrorCode != 3 || short.ErrorMessage != nil {
				t.Errorf("%s, v%d: the other resource is %+v", name, version, short)
			}
			if resp.Resources[0].ResourceName != test.text || message != test.text {
				t.Errorf("%s, v%d: the response has changed", name, version)
			}
		}
	}
}
