package server

import (
	"context"

	"varve/internal/protocol/kafkaerr"
)

// switchedOff registers an API of a feature that Varve does not have. It refuses each request with
// err, as a Kafka does that has the feature switched off. The API is advertised all the same:
// clients and consoles guess a broker's version by its list of APIs, and Kafka's list does not
// depend on features.
func switchedOff(a api, err *kafkaerr.Error) *api {
	if a.refuse == nil {
		a.refuse = refuseWhole
	}
	a.handle = func(_ context.Context, _ *Server, r *request) reply { return answer(a.refuse(r.Request, err)) }
	return register(a)
}
