package config

import (
	"strings"
	"testing"
)

func parseSettings(settings string) (*Sink, error) {
	props := map[string]string{"name": "c", "connector.class": LakehouseClass, "topics": "t,u", "lake.url": "mem://lake"}
	for setting := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(setting, "=")
		props[key] = value
	}
	return Parse(props, Defaults{})
}

func TestAppendRefusesSettingsWithoutEffect(t *testing.T) {
	t.Parallel()
	const appends = "cdc.format=append "
	for settings, want := range map[string]string{
		appends + "silver.scd.type=1 silver.delete.mode=hard silver.keys=id":                   "",
		"topic.override.t.cdc.format=append topic.override.t.silver.retention.ms=1":            "",
		appends + "silver.scd.type=2":                                                          "rows are never updated",
		appends + "silver.sequence.by=at":                                                      "rows are never updated",
		appends + "silver.delete.mode=soft":                                                    "events never delete rows",
		"silver.delete.mode=soft topic.override.t.cdc.format=append":                           "events never delete rows",
		appends + "cdc.absent=unchanged":                                                       "always NULL",
		appends + "transforms=k transforms.k.type=ValueToKey transforms.k.fields=id":           "remove ValueToKey",
		appends + "format.append.metadata=key,size":                                            "size is unknown",
		appends + "format.append.metadata=key:a,topic:A":                                       "listed twice",
		appends + "silver.retention.column=at":                                                 "also set silver.retention.ms",
		appends + "silver.retention.ms=1 silver.retention.column=at silver.columns.mask=at":    "from which silver.retention.ms counts",
		appends + "silver.retention.ms=1 silver.partition.by=day(a) silver.columns.exclude=a":  "from which silver.retention.ms counts",
		"topic.override.t.cdc.format=append format.append.split=array":                         "as topic.override.t.format.append.split",
		"silver.retention.ms=1000":                                                             "set cdc.format=append",
		appends + "format.append.split=data.batch":                                             "",
		appends + "format.append.split=$.lines":                                                "",
		appends + "format.append.split=Arrays":                                                 "write array, or $.Arrays",
		appends + "format.append.table.field=kind silver.path=${table}":                        "below a directory",
		appends + "format.append.split=ndjson":                                                 "write none, array or lines",
		appends + "format.append.split=batch[*]":                                               "the name of a field",
		appends + "format.append.table.field=kind silver.path=silver/${table}":                 "",
		appends + "format.append.table.field=kind":                                             "set silver.path=silver/${connector}/${table}",
		appends + "format.append.table.field=a.b silver.path=s/${table} silver.columns.mask=a": "would show the values",
		"format.append.table.field=kind silver.path=silver/${table}":                           "set cdc.format=append",
		"format.append.split=lines":                                                            "set cdc.format=append",
	} {
		_, err := parseSettings(settings)
		if (want == "" && err != nil) || (want != "" && (err == nil || !strings.Contains(err.Error(), want))) {
			t.Errorf("%s: %v, want %q", settings, err, want)
		}
	}
}
