package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestARequestGetsNeitherTheNodesCloudCredentialsNorItsFiles(t *testing.T) {
	home, mount := t.TempDir(), t.TempDir()
	for _, path := range []string{home + "/notes", home + "/.aws/credentials", mount + "/db", mount + "/token"} {
		expect.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		expect.NoError(t, os.WriteFile(path, []byte("key=hush"), 0o600))
	}

	expect.NoError(t, os.Symlink(home+"/notes", mount+"/link"))
	t.Setenv("HOME", home)
	t.Setenv("EXTRA_VOLUME_MOUNTS", "/mnt/other:"+mount)
	t.Setenv("AWS_WEB_IDENTITY_TOKEN_FILE", mount+"/token")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "hush")
	t.Setenv("SHOP_PASSWORD", "hush")

	const (
		password = "consumer.override.sasl.password="
		token    = "consumer.override.sasl.oauthbearer.token.endpoint.url=file://"
		ofNode   = "a credential of the node"
		outside  = "set config.providers.file.paths"
	)

	for _, c := range []struct{ property, refused string }{
		{password + "${env:SHOP_PASSWORD}", ""},
		{password + "${env:AWS_SECRET_ACCESS_KEY}", ofNode},
		{password + "${file:MOUNT/db:key}", ""},
		{password + "${file:HOME/notes:key}", outside},
		{password + "${directory:MOUNT:link}", outside},
		{password + "${file:HOME/.aws/credentials:key}", ofNode},
		{password + "${directory:MOUNT:token}", ofNode},
		{token + "MOUNT/db", ""},
		{token + "HOME/notes", outside},
		{token + "/run/secrets/kubernetes.io/serviceaccount/token", ofNode},
		{"lake.url=s3://other", ""},
		{"lake.url=s3://other?endpoint=https://own.test", ""},
		{"lake.url=s3://other?endpoint=https://listed.test", ""},
		{"lake.url=s3://other?endpoint=https://other.test", "access.credentials.hosts"},
		{"lake.url=azblob://other?domain=other.test", "access.credentials.hosts"},
	} {
		t.Run(c.property, func(t *testing.T) {
			key, value, _ := strings.Cut(strings.NewReplacer("HOME", home, "MOUNT", mount).Replace(c.property), "=")
			stored := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", key: value}
			moved := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", key: value}
			moved["consumer.override.bootstrap.servers"] = "other.test:9092"

			s := &settings.Settings{DataDir: t.TempDir(), LakeURL: "s3://lake?endpoint=https://own.test", CredentialHosts: []string{"listed.test"}}
			parse := func(props, current map[string]string, refused string) {
				t.Helper()
				d := config.Defaults{LakeURL: s.LakeURL, Current: current, Secrets: config.Secrets{Own: ownCredentials(s)}}
				if _, err := config.Parse(props, d); refused == "" {
					expect.NoError(t, err)
				} else {
					expect.Error(t, err, refused)
				}

				_, err := config.Parse(props, d.ForTasks())
				expect.NoError(t, err)
			}

			parse(stored, nil, "") // without access control
			s.Access.Tokens = filepath.Join(t.TempDir(), "tokens")
			parse(stored, nil, c.refused)
			parse(stored, stored, "") // A restore validates it like this.

			if c.refused == ofNode {
				parse(moved, stored, ofNode)
				return
			}
			parse(moved, stored, "")
			s.Mirror.Sinks = []map[string]string{stored}
			parse(stored, nil, "")
		})
	}
}
