package protocol

import (
	"encoding/base64"

	"github.com/google/uuid"
)

// ClusterIDHeader has the cluster id in the responses of the HTTP port and the schema registry, also without a login.
const ClusterIDHeader = "Varve-Cluster-Id"

// ClusterID returns id as Kafka clients see it, or "" for uuid.Nil.
func ClusterID(id uuid.UUID) string {
	if id == uuid.Nil {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(id[:])
}
