package tiering_test

import (
	"errors"
	"io"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"varve/tiering"
)

// TestSilentBody: a store that falls silent in the middle of an object holds nobody for ever.
func TestSilentBody(t *testing.T) {
	t.Parallel()
	// By the real clock, a busy machine may delay the first half for longer than the limit.
	synctest.Test(t, func(t *testing.T) {
		body, store := io.Pipe()
		given := errors.New("given up")
		r := tiering.Lively(body, 10*time.Millisecond, func() { _ = store.CloseWithError(given) })
		defer r.Close()
		go func() { _, _ = store.Write([]byte("half")) }()
		if got, err := io.ReadAll(r); string(got) != "half" || !errors.Is(err, given) {
			t.Errorf("%q, %v", got, err)
		}
	})
}

// TestContentMD5: a store that knows only MD5 gets that of the right bytes, and then the bytes.
func TestContentMD5(t *testing.T) {
	t.Parallel()
	const text, crc = "123456789", 0xe3069283 // the check value of CRC-32C
	data := io.NewSectionReader(strings.NewReader(text), 0, int64(len(text)))
	if sum, err := tiering.ContentMD5(data, crc); err != nil || sum != "JfnnlDI7RTiF9RgfG2JNCw==" {
		t.Errorf("%s, %v", sum, err)
	}
	if again, err := io.ReadAll(data); err != nil || string(again) != text {
		t.Errorf("%q is left to send, %v", again, err)
	}

	other := io.NewSectionReader(strings.NewReader("12345678?"), 0, int64(len(text)))
	if _, err := tiering.ContentMD5(other, crc); !errors.Is(err, tiering.ErrChecksum) {
		t.Errorf("other bytes than the CRC is of: %v", err)
	}
}

// TestSecretsInURL: other products take credentials in the bucket's URL. Ours says where they go,
// and does not repeat them.
func TestSecretsInURL(t *testing.T) {
	t.Parallel()
	u, err := url.Parse("s3://AKIA:hidden@logs/p?AWS_SECRET_ACCESS_KEY=hidden")
	must(t, err)
	if err := tiering.CheckURL(u, "region"); err == nil || strings.Contains(err.Error(), "hidden") ||
		!strings.Contains(err.Error(), "s3://logs/p") || !strings.Contains(err.Error(), "environment") {
		t.Error(err)
	}
}
