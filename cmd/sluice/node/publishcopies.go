package node

import (
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/commandversion"
	"sluice.io/sluice/internal/iceberg/publisher"
	"sluice.io/sluice/internal/rollback"
	"sluice.io/sluice/internal/sinkcatalog"
)

// copiesVersion is needed for entries with copies or of format version 3. Release 0.9 would call an erasure done while copies remain.
const copiesVersion = commandversion.Copies

var errCopiesAwaitUpgrade = errors.New("catalog.storage=catalog and Iceberg's format version 3 begin when all nodes run release 0.10: " +
	"upgrade the others, which `sluice cluster members` lists")

// entriesOf returns the kind of the new entries in the catalog that a sink names.
func (p *publishing) entriesOf(sink *config.Sink) sinkcatalog.Entries {
	if s := p.n.o.Settings; sink.Catalog.URL == s.Catalog.URL {
		return sink.Catalog.Entries.Or(s.CatalogEntries)
	}
	return sink.Catalog.Entries
}

// admit implements publisher.Options.Admit.
func (p *publishing) admit(ctx context.Context, t publisher.Target, copiesAt string) error {
	// A sink must not get past lake.allowed by naming a catalog that chooses another place.
	if s := p.n.o.Settings; copiesAt != "" && t.Destination.Catalog.URL != s.Catalog.URL {
		if refused, _ := lakeAllowed(s)(copiesAt); refused != "" {
			return fmt.Errorf("the catalog stores it in %s, but %s. Add the catalog's warehouse to that setting", copiesAt, refused)
		}
	}

	warning, err := requireCopies(ctx, p.n.coord)
	if warning != "" {
		p.n.loggers.Logger("catalog").Warn(warning, "table", t.Name.String())
	}
	return err
}

// requireCopies keeps out the nodes of release 0.9, unless one is a member. It returns a warning if that has ended the rollback.
func requireCopies(ctx context.Context, cluster versionGate) (warning string, _ error) {
	if !cluster.CanRequire(copiesVersion) {
		return "", errCopiesAwaitUpgrade
	}
	ctx, cancel := context.WithTimeout(ctx, requireTimeout)
	defer cancel()

	warning = copiesWarning(cluster)
	if err := cluster.Require(ctx, copiesVersion); err != nil {
		return "", fmt.Errorf("keep nodes of release 0.9 out of the cluster: %w", err)
	}
	return warning, nil
}

func copiesWarning(cluster versionGate) string {
	return rollback.WindowOf(cluster).Warning("catalog.storage=catalog or Iceberg's format version 3", copiesVersion)
}

// entriesWarning returns a warning if a node's settings will end the rollback with their first entry, and otherwise "".
func entriesWarning(entries sinkcatalog.Entries, cluster versionGate) string {
	if entries.IsDefault() {
		return ""
	}
	return copiesWarning(cluster)
}
