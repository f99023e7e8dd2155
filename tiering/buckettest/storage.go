package buckettest

import (
	"bytes"
	"io"
	"math"
	"net/http"
	"strings"
	"testing"

	"varve/internal/bucket/objstore"
	"varve/tiering"
)

const sseHeader = "X-Amz-Server-Side-Encryption"

// storageOf returns the headers of a request that name a storage class or encryption.
func storageOf(h http.Header) http.Header {
	found := http.Header{}
	for name, values := range h {
		if name == "X-Amz-Storage-Class" || strings.HasPrefix(name, sseHeader) {
			found[name] = values
		}
	}
	return found
}

// Content returns what a compressed .log object holds, and any other data as it is. Tests that search
// objects for records need it. Of a damaged object it returns what can be read, and then the object.
func Content(data []byte) []byte {
	log := tiering.Decompressed(bytes.NewReader(data))
	if log == nil {
		return data
	}
	content, err := io.ReadAll(io.NewSectionReader(log, 0, math.MaxInt64))
	if err != nil {
		return append(content, data...)
	}
	return content
}

// Storage tests that classes and encryption reach a mock with the requests that create objects, and
// with no others, where S3 refuses them.
func (d Driver) Storage(t *testing.T) {
	kind := Amazon
	kind.Refuse = func(r *http.Request) *Answer {
		creates := r.URL.Query().Has("uploads") || r.Method == http.MethodPut && !r.URL.Query().Has("uploadId")
		if !creates && len(storageOf(r.Header)) > 0 {
			return &Answer{Status: 400, Code: "InvalidArgument"}
		}
		return nil
	}
	s := kind.Start(t)

	const key = "arn:aws:kms:eu-west-1:111122223333:key/a"
	for parameters, want := range map[string]tiering.Encryption{
		"":             {},
		"&sse=AES256":  {Algorithm: "AES256"},
		"&sse=aws:kms": {Algorithm: "aws:kms"},
		"&sse=aws:kms&sse-bucket-key=true&sse-kms-key-id=" + key: {Algorithm: "aws:kms", KMSKey: key, BucketKey: true},
	} {
		b, err := d.openMock(t, s.Endpoint, parameters)
		if err != nil {
			t.Fatal(err)
		}
		storesAs(t, b, "GLACIER_IR", want)
	}
	for _, wrong := range []string{"sse=", "sse=kms", "sse-kms-key-id=a", "sse=AES256&sse-kms-key-id=a",
		"sse=aws:kms&sse-kms-key-id=", "sse=aws:kms&sse-bucket-key=yes", "sse=aws:kms;sse-kms-key-id=a"} {
		if _, err := d.openMock(t, s.Endpoint, "&"+wrong); err == nil || !strings.Contains(err.Error(), "want") {
			t.Errorf("%s: %v", wrong, err)
		}
	}
}

// ServedStorage tests classes and encryption with a real MinIO.
func (d Driver) ServedStorage(t *testing.T) {
	t.Setenv("MINIO_KMS_SECRET_KEY", "test:"+strings.Repeat("A", 43)+"=")
	s := d.Start(t)
	for parameters, want := range map[string]tiering.Encryption{
		"&sse=AES256":                      {Algorithm: "AES256"},
		"&sse=aws:kms&sse-kms-key-id=test": {Algorithm: "aws:kms", KMSKey: "arn:aws:kms:test"},
	} {
		b, err := d.OpenAt(t, "varve", s.Endpoint, parameters)
		if err != nil {
			t.Fatal(err)
		}
		storesAs(t, b, "REDUCED_REDUNDANCY", want)

		// MinIO answers before it has read a large body. Uploads do without the class only if that is heard.
		data := make([]byte, 32<<20)
		o := options(data)
		o.StorageClass = "GLACIER_IR"
		if err := b.Put(t.Context(), "refused", bytes.NewReader(data), o); !objstore.IsFinal(err) {
			t.Errorf("a class that the store lacks: %v", err)
		}
	}
}

// storesAs creates an object in each way that there is, and reads it.
func storesAs(t *testing.T, b tiering.Bucket, class string, want tiering.Encryption) {
	data := []byte("some records")
	for _, key := range []string{"whole", "parts", "copy"} {
		o := options(data)
		o.InParts, o.StorageClass = key == "parts", class
		var err error
		if store, ok := b.(tiering.Copier); ok && key == "copy" {
			err = store.Copy(t.Context(), "whole", key)
		} else {
			err = b.Put(t.Context(), key, bytes.NewReader(data), o)
		}
		if err != nil {
			t.Fatal(err)
		}

		info, err := b.Stat(t.Context(), key)
		if err != nil || info.Encryption != want || key != "copy" && info.StorageClass != class ||
			info.Size != o.Size || info.CRC32C != nil && *info.CRC32C != o.CRC32C {
			t.Errorf("%+v, %v; want %+v", info, err, want)
		}
		got := make([]byte, o.Size)
		_, err = (&objstore.ObjectBytes{Ctx: t.Context(), Bucket: b, Key: key, Size: o.Size}).ReadAt(got, 0)
		if err != nil || !bytes.Equal(got, data) {
			t.Errorf("%s: %q, %v", key, got, err)
		}
	}
}
