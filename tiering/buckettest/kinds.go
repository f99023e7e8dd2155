package buckettest

import (
	"net/http"
	"strings"
)

// A Kind of store differs from Amazon's in what it says here.
type Kind struct {
	Name string
	// Region is what the URL must name; "": nothing.
	Region string
	// Refuse returns the store's refusal of a request, nil if it does what is asked.
	Refuse func(*http.Request) *Answer
	// Conditions is that if-none-match is heeded; a store that does not know it overwrites.
	Conditions bool
	// Checksums is what HEAD says of an object's CRC32C.
	Checksums checksums
	// Singly is that a request to delete several objects is refused.
	Singly bool
	// MissesDeleted is that deleting an absent object is an error.
	MissesDeleted bool
	// Versioning is the bucket's: "", "Enabled" or "Suspended".
	Versioning string
	// NoVersions is that the requests about versions are not implemented.
	NoVersions bool
	// Generations is that versions are listed in Google's format, which has no version ids.
	Generations bool
}

type checksums int

const (
	markedChecksums checksums = iota // that of an object in parts ends in "-" and their number
	bareChecksums                    // that of an object in parts looks like that of all its bytes
	noChecksums
)

// Kinds are the stores that people have, each by its documentation or source.
var Kinds = []Kind{Amazon, Google, R2, B2, Garage, Ceph, OldMinIO, AzureGateway}

// Amazon is Amazon S3 by its API reference: PutObject, CompleteMultipartUpload and DeleteObjects,
// which demands a checksum.
var Amazon = Kind{Name: "Amazon S3", Conditions: true, Refuse: func(r *http.Request) *Answer {
	if deletesMany(r) && r.Header.Get("Content-MD5") == "" && !hasChecksum(r) {
		return missingMD5
	}
	return nil
}}

// Google is Google Cloud Storage's XML API. By its reference, PUT knows Content-MD5 and
// x-goog-if-generation-match, and the deletion of an absent object answers 404. By the reports of
// its users (earth-mover/icechunk 2003, benbjohnson/litestream 1386) deletions of several objects
// are refused, and so is a signature over Accept-Encoding, which Google's front end rewrites.
var Google = Kind{Name: "Google Cloud Storage", Checksums: noChecksums, Singly: true, MissesDeleted: true,
	Generations: true,
	Refuse: func(r *http.Request) *Answer {
		if strings.Contains(r.Header.Get("Authorization"), "accept-encoding") {
			return &Answer{Status: 403, Code: "SignatureDoesNotMatch", Message: "Access denied."}
		}
		return nil
	}}

// R2 is Cloudflare R2 by the page "S3 API compatibility": the region is auto, which us-east-1
// stands for, and CRC32C is COMPOSITE.
var R2 = Kind{Name: "Cloudflare R2", Conditions: true, NoVersions: true, Refuse: func(r *http.Request) *Answer {
	if !signedFor(r, "auto") && !signedFor(r, "us-east-1") {
		return &Answer{Status: 400, Code: "InvalidRegionName",
			Message: "The region name is not valid. Must be one of: wnam, enam, weur, eeur, apac, oc, auto"}
	}
	return nil
}}

// B2 is Backblaze B2 by the reports of its users: if-none-match is not implemented
// (lance-format/lance 5614), unknown checksum headers are refused (grafana/mimir 7270), and every
// bucket has versions (Backblaze/terraform-provider-b2 85).
var B2 = Kind{Name: "Backblaze B2", Checksums: noChecksums, Versioning: "Enabled",
	Refuse: func(r *http.Request) *Answer {
		switch {
		case r.Header.Get("If-None-Match") != "":
			return notImplemented
		case hasChecksum(r):
			return &Answer{Status: 400, Code: "InvalidArgument",
				Message: "Unsupported header 'x-amz-checksum-algorithm' received for this API call."}
		}
		return nil
	}}

// Garage is Garage 1 and 2 by its source: src/api/common/signature/checksum.rs makes the checksum
// of parts without their number, src/api/s3/put.rs reads no condition, and the region is the one of
// its configuration, by default garage. By its page on S3 compatibility, ListObjectVersions is missing.
var Garage = Kind{Name: "Garage", Region: "garage", Checksums: bareChecksums, Refuse: func(r *http.Request) *Answer {
	if r.URL.Query().Has("versions") {
		return notImplemented
	}
	if !signedFor(r, "garage") {
		return &Answer{Status: 400, Code: "AuthorizationHeaderMalformed",
			Message: "Authorization header malformed, unexpected scope: us-east-1/s3/aws4_request"}
	}
	return nil
}}

// Ceph is Ceph's RADOS Gateway before Squid: if-none-match is its own extension of PUT
// (ceph/s3-tests 218), and S3's checksums are not known (ceph/ceph 49986).
var Ceph = Kind{Name: "Ceph RGW", Conditions: true, Checksums: noChecksums}

// OldMinIO is MinIO before 2023-04-20 by its source: DeleteMultipleObjectsHandler in
// cmd/bucket-handlers.go demands Content-MD5 (until 2025-01-20), the checksum of parts has no
// number (minio/minio 17035), and if-none-match of any object is not known (minio/minio 19681).
var OldMinIO = Kind{Name: "older MinIO", Checksums: bareChecksums, Refuse: func(r *http.Request) *Answer {
	if deletesMany(r) && r.Header.Get("Content-MD5") == "" {
		return missingMD5
	}
	return nil
}}

// AzureGateway is S3Proxy, the usual gateway to Azure Blob Storage, before the spring of 2026. By
// SUPPORTED_X_AMZ_HEADERS in its S3ProxyHandler.java it refuses S3's checksums, also of a HEAD;
// if-none-match of a PUT is ignored (gaul/s3proxy 627).
var AzureGateway = Kind{Name: "S3Proxy to Azure", Checksums: noChecksums, Refuse: func(r *http.Request) *Answer {
	if hasChecksum(r) {
		return notImplemented
	}
	return nil
}}

var (
	notImplemented = &Answer{Status: 501, Code: "NotImplemented",
		Message: "A header you provided implies functionality that is not implemented."}
	missingMD5 = &Answer{Status: 400, Code: "MissingContentMD5",
		Message: "Missing required header for this request: Content-Md5."}
)

func deletesMany(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.Query().Has("delete")
}

// hasChecksum reports whether a request has any header of S3's checksums.
func hasChecksum(r *http.Request) bool {
	for name := range r.Header {
		if strings.HasPrefix(strings.ToLower(name), "x-amz-checksum-") ||
			strings.EqualFold(name, "x-amz-sdk-checksum-algorithm") {
			return true
		}
	}
	return false
}

func signedFor(r *http.Request, region string) bool {
	return strings.Contains(r.Header.Get("Authorization"), "/"+region+"/s3/")
}
