package s3

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// User is an access key and its secret.
type User struct{ Name, Secret string }

// Root may do everything.
var Root = User{user, secret}

// AddUser creates a user of MinIO whose policy allows only some actions, such as s3:GetObject.
func (s *Server) AddUser(tb testing.TB, name string, actions ...string) User {
	tb.Helper()
	program := os.Getenv("SLUICE_MINIO_CLIENT")
	if program == "" {
		tb.Skip("SKIPPED: SLUICE_MINIO_CLIENT names no program; .ci/run full installs MinIO's mc, and sets it")
	}

	dir := tb.TempDir()
	file := filepath.Join(dir, "policy.json")
	statement := map[string]any{"Effect": "Allow", "Action": actions, "Resource": "arn:aws:s3:::*"}
	policy := expect.Must(json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": []any{statement}}))
	expect.NoError(tb, os.WriteFile(file, policy, 0o600))

	added := User{name, name + "-secret"}
	for _, args := range [][]string{
		{"admin", "user", "add", "test", added.Name, added.Secret},
		{"admin", "policy", "create", "test", name, file},
		{"admin", "policy", "attach", "test", name, "--user", name},
	} {
		command := exec.CommandContext(tb.Context(), program, args...)
		command.Env = append(os.Environ(), "MC_CONFIG_DIR="+dir, "MC_UPDATE=off",
			"MC_HOST_test="+strings.Replace(s.Endpoint, "//", "//"+user+":"+secret+"@", 1))
		if out, err := command.CombinedOutput(); err != nil {
			tb.Fatalf("mc %s: %v\n%s", strings.Join(args, " "), err, out)
		}
	}

	return added
}
