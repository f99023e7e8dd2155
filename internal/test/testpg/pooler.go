package testpg

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Pooled starts PgBouncer in front of the database at direct, with that pool_mode, and returns its
// URL there. The test is skipped where PgBouncer is not installed.
func Pooled(t testing.TB, direct, mode string) string {
	t.Helper()
	program, err := exec.LookPath("pgbouncer")
	if err != nil { // Debian has it where only root looks
		program, err = exec.LookPath("/usr/sbin/pgbouncer")
	}
	if err != nil {
		t.Skip("NOT TESTED: brokers behind PgBouncer. Install the package pgbouncer")
	}

	u, err := url.Parse(direct)
	if err != nil {
		t.Fatal(err)
	}
	addr := freeAddress(t)

	password, _ := u.User.Password()
	config := filepath.Join(t.TempDir(), "pgbouncer.ini")
	text := fmt.Sprintf("[databases]\n* = host=%s port=%s user=%s password='%s'\n"+
		"[pgbouncer]\nlisten_addr=127.0.0.1\nlisten_port=%d\nauth_type=any\npool_mode=%s\nunix_socket_dir=\n",
		u.Hostname(), u.Port(), u.User.Username(), strings.ReplaceAll(password, "'", "''"), addr.Port, mode)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	cmd := exec.Command(program, config)
	if os.Getuid() == 0 { // as which it refuses to run
		cmd = exec.Command(program, "-u", "nobody", config)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })

	awaitListener(t, addr)

	// With auth_type=any, PgBouncer takes any user without a password. It logs in to
	// Postgres as the user in its file.
	u.Host = addr.String()
	u.User = url.User("any")
	return u.String()
}

func freeAddress(t testing.TB) *net.TCPAddr {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	return listener.Addr().(*net.TCPAddr)
}

func awaitListener(t testing.TB, addr net.Addr) {
	t.Helper()
	for deadline := time.Now().Add(timeout); ; time.Sleep(5 * time.Millisecond) {
		conn, err := net.Dial("tcp", addr.String())
		if err == nil {
			_ = conn.Close()
			return
		}

		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}
