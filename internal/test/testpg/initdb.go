package testpg

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"varve/internal/cli/pgserver"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/migrations"
)

// prepare fills o.Dir with a copy of the files of a server whose database has the schema, which spares
// initdb and the migrations. The originals are kept in the user's cache directory. Copies of one original
// have the same system identifier, by which brokers tell servers apart, so there are several, chosen by number.
func prepare(ctx context.Context, o *pgserver.Options, number int) error {
	var err error
	if o.Binaries, err = pgserver.Find(ctx, o.Binaries); err != nil {
		return err
	}
	program, err := os.Stat(filepath.Join(o.Binaries, "postgres"))
	if err != nil {
		return err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}

	schema, err := migrationsHash()
	if err != nil {
		return err
	}

	build := sha256.Sum256(fmt.Append(nil, o.Binaries, program.Size(), program.ModTime().Unix(), schema))
	original := filepath.Join(cache, "varve", "initdb", fmt.Sprintf("%x-%d", build[:6], number))
	if _, err := os.Stat(original); err != nil {
		if err := initdb(ctx, o.Binaries, original); err != nil {
			return err
		}
	}
	return copyServer(original, o.Dir)
}

var migrationsHash = sync.OnceValues(func() ([]byte, error) {
	files, err := migrations.Files.ReadDir(".")
	if err != nil {
		return nil, err
	}

	hash := sha256.New()
	for _, file := range files {
		text, err := migrations.Files.ReadFile(file.Name())
		if err != nil {
			return nil, err
		}
		hash.Write(text)
	}
	return hash.Sum(nil), nil
})

// initdb puts the files of a new, migrated server at path, unless another process is faster.
func initdb(ctx context.Context, binaries, path string) error {
	dir, err := os.MkdirTemp(testenv.Dir(), "initdb-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)

	s, err := pgserver.Start(ctx, pgserver.Options{Dir: dir, NoSync: true, Binaries: binaries})
	if err != nil {
		return err
	}
	err = setUp(ctx, s.URL())
	if err := errors.Join(err, s.Stop()); err != nil {
		return err
	}

	partial := path + "." + filepath.Base(dir)
	defer os.RemoveAll(partial)
	if err := copyServer(dir, partial); err != nil {
		return err
	}
	if err := os.Rename(partial, path); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}

// setUp does to a new server what all its copies need.
func setUp(ctx context.Context, address string) error {
	if err := cheapenLogin(ctx, address); err != nil {
		return err
	}
	if _, err := postgres.Migrate(ctx, address, "up", nil); err != nil {
		return err
	}

	// Each copy would otherwise write hint bits to the catalogs. Varve's own tables stay as they are: the planner
	// treats an empty table differently once it was vacuumed.
	var catalogs string
	err := TryScan(ctx, address,
		`SELECT string_agg(tablename, ', ') FROM pg_tables WHERE schemaname = 'pg_catalog'`, &catalogs)
	if err != nil {
		return err
	}
	return TryExec(ctx, address, "VACUUM (FULL, FREEZE) "+catalogs)
}

func copyServer(from, to string) error {
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	cp := exec.Command("cp", "-a", filepath.Join(from, "data"), filepath.Join(from, "password"), to)
	if out, err := cp.CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", from, err, out)
	}
	return nil
}

// cheapenLogin stores the user's password, which is random, with one iteration of SCRAM instead of
// 4,096: clients compute them for each connection.
func cheapenLogin(ctx context.Context, address string) error {
	u, err := url.Parse(address)
	if err != nil {
		return err
	}
	const salt = "the tests of varve"
	password, _ := u.User.Password()
	salted, err := pbkdf2.Key(sha256.New, password, []byte(salt), 1, sha256.Size)
	if err != nil {
		return err
	}

	key := func(name string) []byte {
		mac := hmac.New(sha256.New, salted)
		mac.Write([]byte(name))
		return mac.Sum(nil)
	}
	stored, text := sha256.Sum256(key("Client Key")), base64.StdEncoding.EncodeToString
	return TryExec(ctx, address, fmt.Sprintf(`ALTER ROLE CURRENT_USER PASSWORD 'SCRAM-SHA-256$1:%s$%s:%s'`,
		text([]byte(salt)), text(stored[:]), text(key("Server Key"))))
}

// reserved has the numbers of originals in use, by top-level test.
var reserved sync.Map

// reserve returns the number of an original that no other server of t's top-level test has. The
// shared server has 0.
func reserve(t testing.TB) int {
	test, _, _ := strings.Cut(t.Name(), "/")
	for number := 1; ; number++ {
		key := fmt.Sprint(test, "/", number)
		if _, taken := reserved.LoadOrStore(key, true); !taken {
			t.Cleanup(func() { reserved.Delete(key) })
			return number
		}
	}
}
