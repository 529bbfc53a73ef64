package node

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

// ownCredentials returns the limits for the node's credentials. There are none if callers are not identified.
func ownCredentials(s *settings.Settings) *config.Own {
	if !asksCallers(s) {
		return nil
	}

	lakes := append([]string{s.LakeURL}, s.LakeAllowed...)
	for _, variable := range []string{"AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"} {
		lakes = append(lakes, "s3://?endpoint="+os.Getenv(variable))
	}

	// The chart lists its extraVolumeMounts in this variable. Setting config.providers.file.paths would also restrict stored connectors.
	mounts := filepath.SplitList(os.Getenv("EXTRA_VOLUME_MOUNTS"))
	return &config.Own{
		Kafka:         s.Kafka,
		Hosts:         s.CredentialHosts,
		Lakes:         lakes,
		IdentityFiles: identityFiles(),
		DefaultPaths:  append([]string{"/etc/sluice", "/run/secrets"}, mounts...),
		Declared:      slices.Concat(s.Mirror.Sources, s.Mirror.Sinks),
	}
}

// identityFiles returns the places where the packages, Kubernetes and the clients of the clouds keep the node's credentials.
func identityFiles() []string {
	files := []string{"/etc/sluice/sluice.env", "/etc/sluice/mirror.env"}
	for _, name := range []string{"kubernetes.io", "eks.amazonaws.com", "pods.eks.amazonaws.com", "azure"} {
		files = append(files, "/run/secrets/"+name, "/var/run/secrets/"+name)
	}
	if home, err := os.UserHomeDir(); err == nil {
		files = append(files, filepath.Join(home, ".aws"), filepath.Join(home, ".azure"), filepath.Join(home, ".config", "gcloud"))
	}

	for _, variable := range []string{"AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE", "AWS_WEB_IDENTITY_TOKEN_FILE",
		"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", "GOOGLE_APPLICATION_CREDENTIALS", "AZURE_FEDERATED_TOKEN_FILE",
		"AZURE_CLIENT_CERTIFICATE_PATH"} {
		if path := os.Getenv(variable); path != "" {
			files = append(files, path)
		}
	}
	return files
}

const strayKind = "credentials-sent-elsewhere"

// discovery is the coordinator's port to the topics of connectors. The leader asks it about each of them, again and again.
type discovery struct{ n *Node }

// Discover implements coordinator.Discovery.
func (d discovery) Discover(ctx context.Context, c cluster.Connector) ([]cluster.Topic, []cluster.Task, error) {
	d.n.noteStrays(c, d.n.connectors.Defaults.ForTasks())
	d.n.noteUnknownReferences(c)
	return d.n.connectors.Discover(ctx, c)
}

// noteStrays keeps the notices of a connector that sends the node's credentials to other addresses. Only one that was accepted
// under other rules can do so.
func (n *Node) noteStrays(c cluster.Connector, d config.Defaults) {
	var open []notice.Notice
	strays := n.strays.Get(c, func() ([]config.Stray, bool) { return config.Strays(c.Named().Config, d), true })
	for _, s := range strays {
		hosts := append(slices.Clone(n.o.Settings.CredentialHosts), cmp.Or(strings.Join(s.Hosts, ","), "HOST"))
		open = append(open, notice.Notice{
			Kind:           strayKind,
			Subject:        s.Key,
			EndsWithConfig: true,
			Repair:         fmt.Sprintf("access.credentials.hosts: %q", strings.Join(hosts, ",")),
			Text: fmt.Sprintf("%s sends %s to an address that is not in the node's settings. The connector keeps running, but its "+
				"configuration cannot be changed until you %s.", s.Key, s.What, s.WayOut()),
		})
	}

	notice.Sync(n.coord.Reporter(c.Name, c.Version), notice.OfKinds(strayKind), open...)
}
