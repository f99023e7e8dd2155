package objstore

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"sync/atomic"
)

// EncodeCRC32C is how S3 writes a checksum.
func EncodeCRC32C(crc uint32) string {
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc))
}

// ContentMD5 returns the Content-MD5 of data, which then stands at its beginning again. ErrChecksum
// says that crc is not the CRC-32C of data, which a store without S3's own checksums would not
// notice.
func ContentMD5(data *io.SectionReader, crc uint32) (string, error) {
	sum := md5.New()
	check := crc32.New(Castagnoli)
	if _, err := io.Copy(io.MultiWriter(sum, check), data); err != nil {
		return "", err
	}
	if check.Sum32() != crc {
		return "", ErrChecksum
	}

	_, err := data.Seek(0, io.SeekStart)
	return base64.StdEncoding.EncodeToString(sum.Sum(nil)), err
}

// WholeCRC32C reads the checksum that a store gives for an object, in base64, with the object's
// ETag. It is nil for an object in parts, whose checksum is that of the parts' checksums and says
// nothing of the bytes: some stores mark it by "-" and the number of parts, some only the ETag.
// large says that the driver stores objects of this size in parts, fullObject that the store calls
// the checksum that of all bytes.
func WholeCRC32C(text, etag string, large, fullObject bool) *uint32 {
	inParts := large || strings.Contains(etag, "-")
	raw, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(raw) != crc32.Size || inParts && !fullObject {
		return nil
	}

	crc := binary.BigEndian.Uint32(raw)
	return &crc
}

// Sums remembers which checksums an S3 store takes with what it is sent: S3's own, in
// x-amz-checksum headers, or Content-MD5, which all stores take. It is safe for concurrent use; the
// zero value knows nothing yet.
type Sums struct{ known atomic.Int32 }

// What Sums knows of a store.
const (
	_ int32 = iota
	ownSums
	onlyMD5
)

// TakesOwn says that the store takes S3's own checksums.
func (s *Sums) TakesOwn() { s.known.Store(ownSums) }

// TakesMD5 says that the store takes only Content-MD5.
func (s *Sums) TakesMD5() { s.known.Store(onlyMD5) }

// Send sends a request with S3's own checksums if the store takes them, else without. While that is
// not known, it finds out: a request that the store refuses as one refuses an unknown header is
// sent both ways. The errors of send wrap ErrUnsupported and *Refusal.
func (s *Sums) Send(send func(own bool) error) error {
	known := s.known.Load()
	if known == onlyMD5 {
		return send(false)
	}

	err := send(true)
	if err == nil {
		s.known.CompareAndSwap(0, ownSums)
	}
	if known == ownSums || !refusesHeader(err) {
		return err
	}

	// The store may have refused the request for another reason. Only a success without
	// the header shows that the header was it.
	if err = send(false); err == nil {
		s.known.CompareAndSwap(0, onlyMD5)
	}
	return err
}

// refusesHeader reports whether err may be a store's answer to a header that it does not know.
func refusesHeader(err error) bool {
	const badRequest = 400
	var answer *Refusal
	return errors.Is(err, ErrUnsupported) ||
		errors.As(err, &answer) && answer.Status == badRequest &&
			slices.Contains([]string{"InvalidArgument", "InvalidRequest", "BadRequest", "400 Bad Request"}, answer.Code)
}
