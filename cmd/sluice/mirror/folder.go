package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/sys/topdir"
	"sluice.io/sluice/worker"
)

// folder is the content of mirror.json. A mirror can only continue with the same values.
type folder struct {
	Version  int    `json:"version"`
	Kind     string `json:"kind"`     // of the database whose source has the mirror's name; empty if there is none
	Database string `json:"database"` // the name of that database
	Name     string `json:"name"`
	Embedded bool   `json:"embedded_broker"`
	Lake     string `json:"lake"` // empty: in the folder
	// Converting means that the sinks have read the embedded broker's backlog, and that the rest of a conversion has yet to be done.
	Converting bool `json:"converting,omitempty"`
}

// needsConversion reports whether the embedded broker may have the progress of sources.
func (f *folder) needsConversion() bool {
	return f.Embedded && (f.Version < directFolder || f.Converting)
}

// The versions of a folder. One of the first version is converted, unless its mirror uses a Kafka cluster.
const (
	brokerFolder = 1 // the sources write to a broker, which has their progress
	directFolder = 2 // the sources are direct, and the lake has their progress
)

// claimFolder marks Data as that of this mirror, or checks that it is.
func (m *Mirror) claimFolder(ctx context.Context, embedded bool) error {
	now := folder{Version: brokerFolder, Name: m.Name, Embedded: embedded}
	if d := m.database(m.Name); d != nil {
		now.Kind, now.Database = string(d.Source.Kind), d.Source.Database
	}
	lake, local := strings.CutPrefix(m.Settings.LakeURL, "file://")
	if lake != filepath.ToSlash(filepath.Join(m.Data, "lake")) {
		now.Lake, _, _ = strings.Cut(config.Hide("lake.url", m.Settings.LakeURL), "?")
	}

	path := filepath.Join(m.Data, "mirror.json")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if embedded {
			now.Version = directFolder
		}
		m.folder = now
		return m.newFolder(ctx, lake, local)
	}

	var was folder
	if err == nil {
		err = json.Unmarshal(text, &was)
	}

	m.folder = was
	const wayOut = "choose another directory with --data"
	switch _, lakeErr := os.Stat(lake); {
	case err != nil:
		return fmt.Errorf("%s cannot be read: %w; %s", path, err, wayOut)
	case was.Version > directFolder:
		return fmt.Errorf("%s was written by a newer release: use that release", path)
	case was.Name != now.Name && was.Kind == "":
		return fmt.Errorf("%s contains the mirror %s: set mirror.name to that name, %s", m.Data, was.Name, wayOut)
	case was.Name != now.Name, was.Kind != "" && now.Kind != "" && (was.Kind != now.Kind || was.Database != now.Database):
		return fmt.Errorf("%s contains the mirror %s of the %s database %s: %s", m.Data, was.Name, was.Kind, was.Database, wayOut)
	case was.Version == directFolder && !embedded:
		return fmt.Errorf("the mirror in %s runs without a broker, so its progress is not stored in Kafka: start it without "+
			"kafka.bootstrap.servers, or choose another directory with --data and another lake", m.Data)
	case was.Embedded != now.Embedded:
		return fmt.Errorf("the mirror in %s was created with a different broker, which stores its progress: %s", m.Data, wayOut)
	case was.Lake != now.Lake:
		return fmt.Errorf("the mirror in %s was created with a different lake, which stores its rows: %s", m.Data, wayOut)
	case local && errors.Is(lakeErr, fs.ErrNotExist):
		return fmt.Errorf("the lake %s of the mirror in %s no longer exists: %s", lake, m.Data, wayOut)
	}

	return nil
}

// newFolder writes mirror.json for a first run.
func (m *Mirror) newFolder(ctx context.Context, lake string, local bool) error {
	if _, err := os.Stat(m.Settings.DataDir); err == nil {
		return fmt.Errorf("%s contains the data of another node: choose another directory with --data", m.Data)
	}
	for _, d := range m.Databases {
		if err := m.checkSlotTakeable(ctx, d); err != nil {
			return err
		}
	}

	if local {
		if err := topdir.Create(lake); err != nil {
			return fmt.Errorf("prepare %s: %w", m.Data, err)
		}
	}
	return m.writeFolder()
}

// checkSlotTakeable returns an error if something reads a database's slot, unless that is a mirror which this one can take over from.
func (m *Mirror) checkSlotTakeable(ctx context.Context, d *Database) error {
	inUse := d.checkSlotFree()
	if inUse == nil || !m.folder.Embedded {
		return inUse
	}
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()

	lake, err := stores.Open(ctx, m.Settings.LakeURL)
	if err != nil {
		return errors.Join(inUse, err)
	}
	defer lake.Close()

	ours, err := worker.HasDirectProgress(ctx, lake, d.name())
	if err != nil || !ours {
		return errors.Join(inUse, err)
	}
	return nil
}

// writeFolder replaces mirror.json in one step.
func (m *Mirror) writeFolder() error {
	path := filepath.Join(m.Data, "mirror.json")
	text, _ := json.Marshal(m.folder) // texts and numbers cannot fail
	err := writeDurably(path+".new", string(text)+"\n")
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		return fmt.Errorf("prepare %s: %w", m.Data, err)
	}
	return nil
}
