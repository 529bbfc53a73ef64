package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"time"

	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

const (
	manifestKey   = lakeformat.Backup + "manifest.json"
	journalPrefix = lakeformat.Backup + "journals/"
	lockPrefix    = lakeformat.Backup + "locks/"
)

// manifest describes the backup in a destination.
type manifest struct {
	Version int `json:"version"`
	// Lake is the URL from which the backup was taken.
	Lake string `json:"lake"`
	// Origin is set in the copy of a backup. It is the URL of the lake from which the first backup was taken.
	Origin string `json:"origin,omitempty"`
	// Time is when the versions were chosen. It is zero until the first run has copied everything.
	Time   time.Time               `json:"time,omitzero"`
	Tables map[string]tableVersion `json:"tables,omitempty"`
	// Objects contains the hashes of the small objects besides logs and data files, by key.
	Objects map[string]string `json:"objects,omitempty"`
	// Begun lists further tables of which an unfinished run may have copied data files.
	Begun []string `json:"begun,omitempty"`
	// Journals must be applied, one group after the other, before the destination matches this manifest.
	Journals [][]string `json:"journals,omitempty"`
	// Started means that a node has begun to use the destination as its lake.
	Started bool `json:"started,omitempty"`
}

func (m *manifest) origin() string { return cmp.Or(m.Origin, m.Lake) }

// tableVersion is the newest version of a table in a backup.
type tableVersion struct {
	ID      string `json:"id"`
	Version int64  `json:"version"`
	// Commit is the hash of the version's commit, which tells two continuations of one table apart.
	Commit string `json:"commit"`
}

func hashOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:16])
}

// readManifest returns the manifest of a bucket, or nil if it has none.
func readManifest(ctx context.Context, b objstore.Bucket) (*manifest, error) {
	return lakejson.Find[manifest](ctx, lakejson.Backup, b, manifestKey)
}

func (m *manifest) write(ctx context.Context, b objstore.Bucket) error {
	text, _ := json.MarshalIndent(m, "", "  ") // texts and numbers cannot fail
	return put(ctx, b, manifestKey, append(text, '\n'))
}

// checkTaken returns an error if no run has got as far as the commit point.
func (m *manifest) checkTaken(b objstore.Bucket) error {
	if !m.Time.IsZero() {
		return nil
	}
	return fmt.Errorf("the first backup of %s to %s was interrupted, so it contains no tables: run `sluice backup` again, or use another lake",
		m.Lake, b.URL())
}
