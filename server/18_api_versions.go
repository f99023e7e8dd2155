package server

import (
	"context"
	"maps"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ApiVersions is asked before a client can show who it is, so it needs no right.
var apiVersions = register(api{key: kmsg.ApiVersions, min: 0, max: 4, needs: rights{}, handle: handleApiVersions})

// softwareName matches what client software may call itself and its version (KIP-511).
var softwareName = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

func handleApiVersions(_ context.Context, s *Server, r *request) reply {
	req := r.Request.(*kmsg.ApiVersionsRequest)
	resp := kmsg.NewPtrApiVersionsResponse()
	if req.Version >= 3 && !(softwareName.MatchString(req.ClientSoftwareName) &&
		softwareName.MatchString(req.ClientSoftwareVersion)) {
		resp.ErrorCode = kerr.InvalidRequest.Code
		return answer(resp)
	}

	for _, key := range slices.Sorted(maps.Keys(registry)) {
		a := registry[key]
		resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: key, MinVersion: a.min,
			MaxVersion: a.max})
	}

	// Newer clients choose by these how they speak, for example in transactions (KIP-890).
	for _, f := range features(s.cfg.Image()) {
		resp.SupportedFeatures = append(resp.SupportedFeatures,
			kmsg.ApiVersionsResponseSupportedFeature{Name: f.name, MinVersion: f.min, MaxVersion: f.max})
		if f.level == 0 {
			continue
		}
		resp.FinalizedFeatures = append(resp.FinalizedFeatures,
			kmsg.ApiVersionsResponseFinalizedFeature{Name: f.name, MinVersionLevel: f.level, MaxVersionLevel: f.level})
	}

	resp.FinalizedFeaturesEpoch = max(s.cfg.Image().Version, 0)
	return answer(resp)
}
