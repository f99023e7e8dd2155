package server

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

var _ = register(api{key: kmsg.DescribeUserSCRAMCredentials, min: 0, max: 0, needs: rights{{toDescribe, onCluster}},
	refuse: refuseDescribeSCRAM, handle: handleDescribeSCRAM})

// handleDescribeSCRAM answers kafka-configs, which asks for the credentials of users together with
// their quotas. It tells mechanisms and iterations, and nothing of a password. A request that names
// nobody asks for all.
func handleDescribeSCRAM(_ context.Context, s *Server, r *request) reply {
	resp := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse()
	resp.ErrorMessage = new(string) // as Kafka: not null

	known := s.access().Users
	asked := r.Request.(*kmsg.DescribeUserSCRAMCredentialsRequest).Users
	if len(asked) == 0 {
		for _, name := range slices.Sorted(maps.Keys(known)) {
			resp.Results = append(resp.Results, credentialsOf(name, known[name]))
		}
		return answer(resp)
	}

	for u, n := range distinct(asked, func(u *kmsg.DescribeUserSCRAMCredentialsRequestUser) string { return u.Name }) {
		result := credentialsOf(u.Name, known[u.Name])
		var err *kafkaerr.Error
		switch {
		case n > 1:
			err = kafkaerr.New(kerr.DuplicateResource,
				"Cannot describe SCRAM credentials for the same user twice in a single request: %s", u.Name)
		case known[u.Name] == nil:
			err = kafkaerr.New(kerr.ResourceNotFound,
				"Attempt to describe a user credential that does not exist: %s", u.Name)
		}

		if err != nil {
			result.ErrorCode = err.Code.Code
			result.ErrorMessage = &err.Sentence
			result.CredentialInfos = nil
		}
		resp.Results = append(resp.Results, result)
	}
	return answer(resp)
}

// refuseDescribeSCRAM answers for the whole and for each user, as Kafka does.
func refuseDescribeSCRAM(req kmsg.Request, err *kafkaerr.Error) kmsg.Response {
	resp := refuseWhole(req, err).(*kmsg.DescribeUserSCRAMCredentialsResponse)
	for _, u := range req.(*kmsg.DescribeUserSCRAMCredentialsRequest).Users {
		result := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
		result.User = u.Name
		result.ErrorCode = err.Code.Code
		result.ErrorMessage = &err.Sentence
		resp.Results = append(resp.Results, result)
	}
	return resp
}

// credentialsOf lists a user's credentials by mechanism.
func credentialsOf(name string,
	has map[metadata.SCRAMMechanism]metadata.SCRAMCredential) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	result := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
	result.User = name
	for _, mechanism := range slices.Sorted(maps.Keys(has)) {
		info := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
		info.Mechanism = int8(mechanism)
		info.Iterations = has[mechanism].Iterations
		result.CredentialInfos = append(result.CredentialInfos, info)
	}
	return result
}
