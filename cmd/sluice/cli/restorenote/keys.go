package restorenote

import (
	"context"
	"fmt"

	"sluice.io/sluice/connectors/eventmodel"
	"sluice.io/sluice/internal/lake/objstore"
)

// MissingKeys returns a warning for each event store of a lake that may have personal data.
func MissingKeys(ctx context.Context, lake objstore.Bucket) (warnings []string) {
	const text = "the backup does not contain the keys of the personal data in %s. Back up its key topic (by default events.%s.keys) " +
		"with Kafka's tools"

	connectors, err := savedConnectors(ctx, lake)
	if err != nil {
		return []string{fmt.Sprintf(text, "any event store", "NAME")}
	}

	for _, c := range connectors {
		source := c.Config["events.model"]
		if source == "" {
			continue
		}
		if model, err := eventmodel.Parse([]byte(source)); err == nil && len(model.Personal()) == 0 { // A reference cannot be parsed here.
			continue
		}
		warnings = append(warnings, fmt.Sprintf(text, "event store "+c.Name, c.Name))
	}

	return warnings
}
