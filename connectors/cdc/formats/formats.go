// Package formats lists the change formats that Sluice reads. A new format is registered here and nowhere else.
package formats

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/canal"
	"sluice.io/sluice/connectors/cdc/cloudevents"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/cdc/dms"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/cdc/flat"
	"sluice.io/sluice/connectors/cdc/generic"
	"sluice.io/sluice/connectors/cdc/goldengate"
	"sluice.io/sluice/connectors/cdc/internal/appends"
	"sluice.io/sluice/connectors/cdc/maxwell"
	"sluice.io/sluice/connectors/cdc/mongodb"
	"sluice.io/sluice/connectors/cdc/outbox"
)

// Default returns a registry with all formats, and with "auto", which detects them.
func Default() *cdc.Registry {
	r := cdc.NewRegistry()
	all := []cdc.Format{
		debezium.Format(), flat.Format(), cloudevents.Format(), dms.Format(), goldengate.Format(), maxwell.Format(), canal.Format(),
		mongodb.Format(), outbox.Format(), generic.Format(), events.Format(), appends.Format(), appends.UpsertFormat(),
	}

	all = append(all, cdc.Format{
		Name: cdc.AutoName,
		New: func(o cdc.Options) (connectors.Decoder, error) {
			return cdc.NewAuto(r, debezium.Name, o)
		},
	})

	for _, f := range all {
		if err := r.Register(f); err != nil {
			panic(err) // two formats of this list have the same name
		}
	}

	return r
}
